/** Lets each IP address use at most five different accounts per day, each any number of times. Route only /login to this Worker. */
import { createLimiter, type LimitResult, toResponse } from "onecount";

export { KeyOwner } from "onecount";

const limiter = createLimiter({
  rules: {
    accounts: { limit: 5, window: "1d" },
    // This rule acts as a set. A key that has no quota left has been seen.
    seen: { limit: 1, window: "1d" },
  },
});

/** Returns the rejection, or `undefined` if the IP address may use the account. */
async function checkAccount(request: Request, account: string): Promise<LimitResult | undefined> {
  const pair = [request, account] as const;
  const seen = await limiter.peek("seen", pair);
  // A banned IP address has no quota either, so check the reason.
  if (!seen.success) return seen.reason === "limit" ? undefined : seen;

  const added = await limiter.limit("accounts", request);
  if (!added.success) return added;

  // If a parallel request has added the same account, count it only once.
  if (!(await limiter.limit("seen", pair)).success) await limiter.refund("accounts", request);
  return undefined;
}

/** Replace this with the code that your login uses to read and normalize the account's name. */
const getAccount = ({ headers }: Request): string => (headers.get("x-account") ?? "").trim().toLowerCase();

export default {
  async fetch(request: Request): Promise<Response> {
    // A CORS preflight names no account, so it must not add one to the set.
    if (request.method === "OPTIONS") return new Response(null, { status: 204 });
    const rejection = await checkAccount(request, getAccount(request));
    return rejection ? toResponse(rejection) : fetch(request);
  },
};
