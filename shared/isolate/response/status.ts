/** The status of responses that the limiter sends in place of the origin. */
import type { Decision } from "../decision.ts";
import { getRejectionStatus } from "./rejection.ts";

/**
 * Returns the status for a rejected request. 503 means that the owner was unreachable and the rule fails
 * closed.
 */
export function getDenialStatus({ unavailable, isDenyListed, rule }: Decision): number {
  const status = rule.action.kind === "deny" ? rule.action.status : undefined;
  return getRejectionStatus(Boolean(unavailable), isDenyListed === true, status);
}

/**
 * Returns the status to send while the rules are invalid. By default it is `undefined` and the limiter fails
 * open, because a mistake in the rules must not cause an outage. Operators can choose to fail closed instead.
 */
export const getBadConfigStatus = (failClosed: boolean): 503 | undefined => (failClosed ? 503 : undefined);
