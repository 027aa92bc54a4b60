import { limiter } from "../../lib/limiter";

export const dynamic = "force-dynamic";
export const GET = async () => Response.json(await limiter.limit("reports", "ann"));
