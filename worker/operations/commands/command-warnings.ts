import type { NetworkTarget } from "../bans/network-commands.ts";
import { Counter } from "../counter.ts";
import { type Candidates, warnIneffective } from "../keys/candidates.ts";
import { warnIfUnmatched } from "../keys/unmatched-keys.ts";
import type { ClientOutcome } from "./command-results.ts";
import type { ResolvedCommand } from "./command-targets.ts";
import { findBypass, findPartialBan, findPartialOverlap } from "./ineffective-commands.ts";

/** Returns the outcome's warning. If it has none, this warns about a key that looks like a mistake. */
export async function checkKey(
  { scope, order, targets }: ResolvedCommand,
  { counters, warning }: ClientOutcome,
): Promise<string | undefined> {
  const [[first]] = targets;
  if (warning !== undefined || !(first instanceof Counter)) {
    return warning;
  }

  const accounts = counters.map(({ account }) => account);
  return warnIfUnmatched(scope, targets.flat() as readonly unknown[] as Candidates, order.kind, accounts);
}

/** Returns a warning if a change does not have its whole effect on requests. */
export function findIneffectiveChange(resolved: ResolvedCommand, outcome: ClientOutcome): string | undefined {
  const { call, order, targets } = resolved;
  const [[first]] = targets;
  const warn = (reason: string | undefined) => reason && warnIneffective(first.rule, reason);

  const bypasses = listCandidateTargets(resolved).map((target) =>
    findBypass(target, order.kind, "seconds" in order),
  );
  const isBanByKey = order.kind === "block" && !call.byHash && first instanceof Counter;
  return (
    warn(bypasses.find(Boolean)) ?? outcome.warning ?? (isBanByKey ? warn(findPartialBan(first)) : undefined)
  );
}

/** Returns a warning if an allow list exempts some of the IP addresses of a ban. */
export function findOverlap(resolved: ResolvedCommand): string | undefined {
  return resolved.order.kind === "block"
    ? listCandidateTargets(resolved).map(findPartialOverlap).find(Boolean)
    : undefined;
}

/** Returns one target for each candidate of a client's key. For a hash or a network, it returns only the first. */
function listCandidateTargets({ call, targets }: ResolvedCommand): readonly (Counter | NetworkTarget)[] {
  const [[first]] = targets;
  const isByKey = !call.byHash && first instanceof Counter;
  return isByKey ? targets.map(([target]) => target) : [first];
}

export const joinWarnings = (warnings: readonly (string | undefined)[]): string | undefined =>
  warnings.filter(Boolean).join(". Also, ") || undefined;
