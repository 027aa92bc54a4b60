/** Sends a change of credits or a charge to one account, even if the key can stand for several counters. */

import type { ActionByKind, CommandResult } from "../../../shared/protocol/commands.ts";
import { quote } from "../../../shared/quote.ts";
import { CUSTOM_PREFIX } from "../../../shared/rules/keys/request-key.ts";
import { BadRequest } from "../../engine/errors.ts";
import { RefusedCommand } from "../../engine/owners/command.ts";
import { type Scope, sendToOwner } from "../call.ts";
import { type Counter, lookUp } from "../counter.ts";
import { type Candidates, pickInUse, rankUse } from "../keys/candidates.ts";

/**
 * Throws if code has passed a result's `account`, such as `key=bob`, as the key. The top-up would go to a client of
 * that name. It cannot go to bob instead, because a user can choose the name `key=bob`.
 */
export async function refuseAccountName(scope: Scope, candidates: readonly Counter[]): Promise<void> {
  const { handle, key } = candidates[0] as Counter;
  const named = key.startsWith(CUSTOM_PREFIX) ? lookUp(handle, key) : undefined;
  if (named === undefined) {
    return;
  }

  const [isNamedInUse, ...areOwnInUse] = await Promise.all(
    [named, ...candidates].map(async (counter) => {
      const account = await sendToOwner(scope, counter, { kind: "peek" });
      return counter.hasCounted || rankUse(account) > 0;
    }),
  );
  if (isNamedInUse && !areOwnInUse.includes(true)) {
    throw new BadRequest(`key: expected the key that you pass to limit, without "key=", got ${quote(key)}`);
  }
}

/**
 * Returns the candidate that is in use, or else the one that requests are expected to use.
 * @param isRemoval true to prefer any candidate that has credits
 */
export async function pickAccount(scope: Scope, candidates: Candidates, isRemoval = false): Promise<Counter> {
  const [first, ...others] = candidates;
  if (others.length === 0) {
    return first;
  }
  // A key function names its clients `key=…`. Of the values of the rule's own key, the bearer token comes last.
  // A list is expected as it was passed.
  const hasFunction = first.handle.hasKeyFunction;
  const expected = others.filter(
    ({ key }) => (hasFunction ? key.startsWith("key=") : !key.startsWith("ip=")) && !key.includes('"ip='),
  );
  const peeked = await Promise.all(
    [...new Set([...expected.reverse(), ...candidates])].map(async (request) => ({
      request,
      account: await sendToOwner(scope, request, { kind: "peek" }),
    })),
  );
  const used = peeked.filter(({ account }) => account.claimedBy !== "" && account.count > 0);
  // The spellings of a header share their credits, but the first candidate is the key from code.
  if (used.length > 1 && used.some(({ request }) => request === first)) {
    first.handle.limiter.unusedCredits.reportTwoCounters(first.rule);
  }
  const funded = peeked.filter(({ account }) => isRemoval && account.credits !== undefined);
  const positive = funded.filter(({ account }) => (account.credits ?? 0) > 0);
  return pickInUse([positive, funded].find(({ length }) => length > 0) ?? peeked, ({ account }) =>
    rankUse(account),
  ).request;
}

/**
 * Sends an adjustment to `picked`, unless another candidate has had it. A repeat may pick another candidate. So each
 * call visits the candidates in the same order, and leaves its idempotency key with an amount of 0 at those that it
 * passes. The first candidate without such a mark has the adjustment, even if calls overlap or are interrupted.
 */
export async function adjustOnce(
  scope: Scope,
  candidates: Candidates,
  picked: Counter,
  buildAction: (request: Counter) => ActionByKind<"adjust" | "charge">,
): Promise<readonly [Counter, CommandResult]> {
  if (buildAction(picked).id === undefined) {
    return [picked, await sendToOwner(scope, picked, buildAction(picked))];
  }
  /** Returns `undefined` if the candidate has only the mark. */
  const visit = async (request: Counter, prefersMark: boolean) => {
    const action = buildAction(request);
    const send = async (isMark: boolean) => {
      const account = await sendToOwner(scope, request, isMark ? { ...action, amount: 0 } : action);
      return isMark ? undefined : ([request, account] as const);
    };
    return send(prefersMark).catch((error: unknown) => {
      if (!(error instanceof RefusedCommand && error.refusal === "key-reused")) {
        throw error;
      }
      return send(!prefersMark);
    });
  };
  for (const [index, request] of candidates.slice(0, -1).entries()) {
    const isPassed = index < candidates.indexOf(picked);
    const found = await visit(request, isPassed);
    // Version 0.3.0 stored an adjustment in every candidate, so the reply describes the one in use if it has it too.
    if (found) {
      return (isPassed && (await visit(picked, true))) || found;
    }
  }
  const last = candidates.at(-1) as Counter;
  return [last, await sendToOwner(scope, last, buildAction(last))];
}
