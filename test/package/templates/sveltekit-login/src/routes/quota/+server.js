import { limiter } from "../../lib/server/limiter";

export const GET = async ({ request }) => Response.json(await limiter.peek("login-ip", request));
