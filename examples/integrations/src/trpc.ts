import { initTRPC, TRPCError } from "@trpc/server";
import { fetchRequestHandler } from "@trpc/server/adapters/fetch";
import { createLimiter, type RuleName } from "onecount";

export { KeyOwner } from "onecount";

const limiter = createLimiter({
  rules: {
    search: { match: false, limit: 100, window: "1m" },
    invites: { match: false, limit: 5, window: "1h" },
  },
});

const t = initTRPC.context<{ request: Request }>().create();

const limitedProcedure = (rule: RuleName<typeof limiter>) =>
  t.procedure.use(async ({ ctx, next }) => {
    const { success, retryAfter } = await limiter.limit(rule, ctx.request);
    if (success) return next();
    const message = retryAfter > 0 ? `Try again in ${retryAfter} seconds.` : "Rate limit exceeded.";
    throw new TRPCError({ code: "TOO_MANY_REQUESTS", message });
  });

const router = t.router({
  search: limitedProcedure("search").query(() => []),
  sendInvite: limitedProcedure("invites").mutation(() => "Sent"),
});

export default {
  fetch: (request: Request) =>
    fetchRequestHandler({ endpoint: "/trpc", req: request, router, createContext: () => ({ request }) }),
};
