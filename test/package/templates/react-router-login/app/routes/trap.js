import { limiter } from "../.server/limiter";

export const loader = async ({ request }) => Response.json(await limiter.block("*", request, "1h"));
