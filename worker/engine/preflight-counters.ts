/**
 * Counts a CORS preflight under the rules that count preflights. It must stop no request that has quota, and imitations
 * must get at most twice the client's limit. So a client has two counters for preflights, each with the client's own limit:
 *
 *    first    keeps pace with the client's own counter, because each request that is counted follows one preflight
 *    second   counts while a rule rejects the client, so that the first does not get ahead. It also takes the
 *             preflights that the first rejects although the client has quota, as after a refund.
 */

import { ALGORITHMS } from "../../shared/algorithms/table.ts";
import type { ClientStore } from "../../shared/isolate/clients/clients.ts";
import type { LocalLimits } from "../../shared/isolate/clients/local-limits.ts";
import type { Decision } from "../../shared/isolate/decision.ts";
import { isClientExhausted } from "../../shared/isolate/view.ts";
import type { KeyHasher } from "../../shared/keys/key.ts";
import type { KeyHash } from "../../shared/protocol/policy.ts";
import { isOnlyForPreflights } from "../../shared/rules/keys/preflight-rules.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { epochMs } from "../../shared/time.ts";
import type { HubConnection } from "./hub/connection.ts";
import type { WaitUntilContext } from "./owners/wait-until.ts";
import type { RequestToDecide } from "./phases/request.ts";
import type { PendingDecision } from "./pipeline.ts";
import type { PreflightClients } from "./preflight-clients.ts";

/** The part of a limiter that counts preflights. */
export interface PreflightCounterHost {
  readonly rules: readonly Rule[];
  readonly clients: ClientStore;
  readonly preflightClients: PreflightClients;
  readonly hub: HubConnection;
  catchUp(ctx: WaitUntilContext): Promise<void> | undefined;
  runPipeline(request: RequestToDecide): PendingDecision;
  reportDecision(request: RequestToDecide, decision: Decision): Decision;
}

/** The preflight's client under one rule. */
interface RuleClient {
  readonly index: number;
  readonly rule: Rule;
  readonly hash: KeyHash;
  /** True if the preflight uses the second counter, because the first one is ahead of the client's. */
  isAhead?: true;
}

/** Returns the hash of the client's own counter. */
export const hashClient = (
  { clients }: Pick<PreflightCounterHost, "clients">,
  { parsedRequest }: RequestToDecide,
  index: number,
): KeyHash => (clients.hashers[index] as KeyHasher).hash(parsedRequest.getClientKey(index));

/** True if each key has its own windows, so that the client's quota may return before that of its preflights. */
const hasWindowsByKey = (rule: Rule): boolean =>
  ALGORITHMS[rule.algorithm].hasFixedWindows && !rule.calendar && rule.align !== "clock";

/** @param request its rules all count the preflight */
export async function countPreflight(
  limiter: PreflightCounterHost,
  request: RequestToDecide,
): Promise<Decision | undefined> {
  const { rules, clients, preflightClients } = limiter;
  const { set, parsedRequest, ctx } = request;
  const all = set.indexes.map(
    (index): RuleClient => ({ index, rule: rules[index] as Rule, hash: hashClient(limiter, request, index) }),
  );
  const enforced = all.filter(({ rule }) => set.enforced.includes(rule));
  const refresh = (some: readonly RuleClient[]): Promise<unknown> =>
    Promise.all(
      some.map(({ index, hash }) =>
        preflightClients.refresh(clients.localLimits[index] as LocalLimits, hash, ctx),
      ),
    );
  const isBlocked = ({ hash }: RuleClient): boolean =>
    (preflightClients.get(hash)?.blockedUntil ?? 0) > Date.now();
  const seemsBlocked = (client: RuleClient): boolean =>
    isBlocked(client) || isClientExhausted(clients, client.index, parsedRequest, epochMs(Date.now()));

  // Counters that have rejected the preflight are not asked again under the same limits.
  const decisions = new Map<string, PendingDecision>();
  const attempt = (usesSecond: (client: RuleClient) => boolean): PendingDecision => {
    const isRejected = enforced.some(usesSecond);
    const id = all
      .map((client) => {
        const isSecond = isRejected || client.isAhead || usesSecond(client);
        const limit = preflightClients.get(client.hash)?.limit;
        parsedRequest.selectPreflightCounter(client.index, isSecond, limit);
        return [isSecond, limit];
      })
      .join();
    if (!decisions.has(id)) {
      const arrivedAt = epochMs(Date.now());
      decisions.set(id, limiter.runPipeline({ ...request, arrivedAt, defersRejection: true }));
    }
    return decisions.get(id);
  };

  // The hub lists the clients that have a ban, an override or credits. What an owner has said earlier may have ended.
  const needsOwner = (client: RuleClient): boolean =>
    clients.listed.has(client.hash) ||
    isBlocked(client) ||
    preflightClients.get(client.hash)?.limit !== undefined;
  await waitForList(limiter, request, enforced);
  await refresh(all.filter(needsOwner));
  let decision = await attempt(seemsBlocked);

  // Only the owners know of top-ups, and of requests at other isolates.
  if (isRejectedByCounter(decision)) {
    await refresh(enforced);
    decision = await attempt(isBlocked);
  }

  while (isRejectedByCounter(decision)) {
    const { name } = decision.rule;
    const client = enforced.find(({ rule, isAhead }) => rule.name === name && !isAhead);
    if (client === undefined || isOnlyForPreflights(client.rule)) {
      break;
    }
    // A client that has sent only preflights has no request that could be stopped.
    if (!preflightClients.get(client.hash)?.isKnown && !hasWindowsByKey(client.rule)) {
      break;
    }
    client.isAhead = true;
    decision = await attempt(isBlocked);
  }

  if (decision?.admitted === false) {
    return limiter.reportDecision(request, decision);
  }
  return decision?.reservedCharges === undefined ? decision : { ...decision, isPreflight: true };
}

/** A new isolate waits for the hub's list. So does an idle one under an exact rule, where each preflight matters. */
function waitForList(
  limiter: PreflightCounterHost,
  { set, ctx }: RequestToDecide,
  enforced: readonly RuleClient[],
): Promise<void> | undefined {
  const { clients, hub } = limiter;
  return enforced.some(({ index }) => clients.localLimits[index]?.mustAskOwner)
    ? limiter.catchUp(ctx)
    : hub.waitForFirstFrame(hub.firstFrame.join(set.enforced, epochMs(Date.now())), ctx);
}

const isRejectedByCounter = (decision: Decision | undefined): decision is Decision & { admitted: false } =>
  decision?.admitted === false && !decision.bannedNetwork && !decision.unavailable && !decision.isDropped;
