/** The operation `charge`, which counts work that is done. */

import type { ActionByKind } from "../../../shared/protocol/commands.ts";
import { quote } from "../../../shared/quote.ts";
import { BadRequest } from "../../engine/errors.ts";
import { forbidRepeat } from "../../engine/owners/command.ts";
import type { Call, Scope } from "../call.ts";
import type { Counter } from "../counter.ts";
import { type Candidates, listCandidates } from "../keys/candidates.ts";
import { findOtherWindow } from "../keys/other-windows.ts";
import {
  addWarning,
  buildOutcome,
  type CallOutcome,
  createUncountedVerdict,
  readAccount,
} from "../outcome.ts";
import { getReservationUsage } from "../reservation-usage.ts";
import { adjustOnce, pickAccount } from "./deposit.ts";
import { hashIdempotencyKey } from "./idempotency-key.ts";

/** A search calls an owner for each window. Without this pause, it could use up the calls of a batch job. */
const SEARCH_PAUSE_MS = 1_000;
let nextSearchAt = 0;

/** Counts the call's cost, even if the client is banned or over its limit. Throws if the owner has not confirmed that. */
export async function charge(scope: Scope, call: Call, idempotencyKey?: string): Promise<CallOutcome> {
  // A background job may not know the client's limit, and must not replace it with the default.
  const limit = call.limit ?? (call.plan === undefined ? undefined : "rule");
  const [first, ...others] = listCandidates(scope, call);
  const candidates: Candidates = [first.with({ limit }), ...others.map((other) => other.with({ limit }))];
  const { rule } = first;
  if (rule.atOnce === true) {
    throw new BadRequest(`rule ${quote(rule.name)} is a concurrency limit, so it has no quota to charge`);
  }
  if (first.treatment === "exempt" || first.treatment === "skipped") {
    return buildOutcome(rule, createUncountedVerdict(rule, true));
  }

  // An amount of 0 with an idempotency key would mean that another candidate has the charge.
  const id =
    idempotencyKey === undefined || first.cost === 0 ? undefined : hashIdempotencyKey(idempotencyKey);
  const buildAction = (counter: Counter): ActionByKind<"charge"> => ({
    kind: "charge",
    amount: counter.cost,
    id,
    usage: getReservationUsage(counter),
  });
  const sent = adjustOnce(scope, candidates, await pickAccount(scope, candidates), buildAction);
  const [counter, account] = await (idempotencyKey === undefined
    ? forbidRepeat(sent, "it has no idempotency key")
    : sent);

  const outcome = buildOutcome(rule, { ...readAccount(rule, account), admitted: true });
  const isFirstUse = account.claimedBy === "" && account.count <= counter.cost && !counter.hasCounted;
  if (!isFirstUse || Date.now() < nextSearchAt) {
    return outcome;
  }

  nextSearchAt = Date.now() + SEARCH_PAUSE_MS;
  return addWarning(outcome, await findOtherWindow(scope, candidates));
}
