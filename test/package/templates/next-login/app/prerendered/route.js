import { limiter } from "../../lib/limiter";

export const dynamic = "force-static";
export const GET = async () => Response.json(await limiter.limit("reports", "build"));
