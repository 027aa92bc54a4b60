import { limiter } from "../../lib/server/limiter";

export const GET = async () => Response.json(await limiter.limit("reports", "ann"));
