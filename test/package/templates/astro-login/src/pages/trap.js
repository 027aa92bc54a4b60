import { limiter } from "../lib/limiter";

export const GET = async ({ request }) => Response.json(await limiter.block("*", request, "1h"));
