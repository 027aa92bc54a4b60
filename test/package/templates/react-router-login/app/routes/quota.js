import { limiter } from "../.server/limiter";

export const loader = async ({ request }) => Response.json(await limiter.peek("login-ip", request));
