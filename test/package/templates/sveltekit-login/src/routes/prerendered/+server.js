import { limiter } from "../../lib/server/limiter";

export const prerender = true;
export const GET = async () => Response.json(await limiter.limit("reports", "build"));
