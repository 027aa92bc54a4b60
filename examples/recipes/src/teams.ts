/** Limits a user, the user's team and the user's organization together. */
import { createLimiter, toResponse } from "onecount";

export { KeyOwner } from "onecount";

const limiter = createLimiter({
  rules: {
    user: { match: false, limit: 20, window: "1h" },
    team: { match: false, limit: 50, window: "1h" },
    organization: { match: false, limit: 80, window: "1h" },
  },
});

interface User {
  readonly id: string;
  readonly teamId: string | undefined;
  readonly organizationId: string;
}

/** Replace this with your own authentication. It trusts the client's headers. */
const authenticate = ({ headers }: Request): User => ({
  id: headers.get("x-user") ?? "",
  teamId: headers.get("x-team") ?? undefined,
  organizationId: headers.get("x-organization") ?? "",
});

export default {
  async fetch(request: Request): Promise<Response> {
    const user = authenticate(request);
    const keys = { user: user.id, team: user.teamId, organization: user.organizationId };
    const result = await limiter.limitAll(keys, { request });
    return result.success ? fetch(request) : toResponse(result);
  },
};
