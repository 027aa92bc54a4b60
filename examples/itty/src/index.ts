import { AutoRouter, type IRequest } from "itty-router";
import { rateLimit } from "onecount/itty";
import { accountOf } from "./accounts.js";

export { KeyOwner, RegionHub } from "onecount";

async function logIn(request: IRequest): Promise<void> {
  request.account = await accountOf(request);
}

const limit = rateLimit({ customerOf: ({ account }) => ({ key: account?.id, limit: account?.plan }) });
// The log-in comes first, or the limiter takes everybody for a stranger.
const router = AutoRouter({ before: [logIn, ...limit.before], finally: limit.finally });
router.get("/hello/:name", ({ name }) => ({ hello: name }));

export default router;
