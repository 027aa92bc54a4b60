/** Phase 2 of `pipeline.ts`: finds the bans that reject a request before it is counted. */

import type { Decision } from "../../../shared/isolate/decision.ts";
import { epochMs } from "../../../shared/time.ts";
import type { PipelineDeps, RequestToDecide } from "./request.ts";

/**
 * Returns the rejection for a site-wide ban or a banned network. Later phases check again, because such a ban may
 * begin while a request waits, and owners do not know it.
 */
export function findBan(deps: PipelineDeps, { set, parsedRequest }: RequestToDecide): Decision | undefined {
  return deps.limiter.findBan(set, parsedRequest, epochMs(Date.now()));
}

export function isNowBanned(deps: PipelineDeps, request: RequestToDecide): boolean {
  return findBan(deps, request) !== undefined;
}
