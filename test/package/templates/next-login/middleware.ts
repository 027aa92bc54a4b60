import { limiter } from "./lib/limiter";

export const config = { matcher: "/guarded" };

export async function middleware(request: Request) {
  const { success } = await limiter.limit("reports", request);
  return new Response(null, { status: success ? 200 : 429 });
}
