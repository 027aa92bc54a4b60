/** Forgets an account's failed logins after a successful one. Route only /login to this Worker. */
import { createLimiter, toResponse } from "onecount";

export { KeyOwner } from "onecount";

const limiter = createLimiter({
  rules: {
    account: { limit: 5, window: "15m", count: "failures" },
    ip: { limit: 50, window: "15m", count: "failures" },
  },
});

/** Replace this with the code that your login uses to read and normalize the account's name. */
const getAccount = ({ headers }: Request): string => (headers.get("x-account") ?? "").trim().toLowerCase();

export default {
  async fetch(request: Request, _env: unknown, ctx: ExecutionContext): Promise<Response> {
    // Other routes must not reach the reset below, because they succeed without a password.
    if (request.method !== "POST" || new URL(request.url).pathname !== "/login")
      return new Response("Not found", { status: 404 });
    const account = getAccount(request);
    const { value: response, rejection } = await limiter.attempt(
      { account, ip: request },
      () => fetch(request),
      {
        failed: (response) => !response.ok,
      },
    );
    if (rejection) return toResponse(rejection);

    if (response.ok) ctx.waitUntil(limiter.reset("account", account));
    return response;
  },
};
