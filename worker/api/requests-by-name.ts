/**
 * Requests that a caller makes by name: it says under which rule, by which key and at which cost. Every call throws `BadRequest` for
 * what cannot be done, and `Unavailable` where the key's owner is out of reach.
 */
import type { Env } from "../../coordinator/env.ts";
import { type Decision, type Quota, uncounted } from "../../shared/isolate/decision.ts";
import { withLimit } from "../../shared/protocol/limit.ts";
import { capacity, type Rule } from "../../shared/rules/rule.ts";
import { type EpochMs, epochMs, secondsUntil } from "../../shared/time.ts";
import type { LimitDecision, RuleQuota, SettlementResult } from "./answers.ts";
import { command, forbidRepeat } from "./command.ts";
import {
  type LimitRequest,
  readCounted,
  readLimit,
  readSettlement,
  readTurn,
  type TurnRequest,
} from "./limit-request.ts";
import { keyOfHash, type NamedKey, type NamedKeys, type NamedRequest } from "./named-keys.ts";
import { refund } from "./refund.ts";
import type { RuleNames } from "./rule-names.ts";
import { acquire, newTicket } from "./turns.ts";

/** A request under the rule that its caller means. */
export interface PlacedRequest extends NamedRequest {
  readonly rule: Rule;
}

export class RequestsByName {
  readonly #env: Env;
  readonly #rules: RuleNames;
  readonly #keys: NamedKeys;

  constructor(env: Env, rules: RuleNames, keys: NamedKeys) {
    this.#env = env;
    this.#rules = rules;
    this.#keys = keys;
  }

  /** Counts a request and decides it: under one rule, or under several, all or nothing. */
  async limit(input: unknown): Promise<LimitDecision> {
    const requests = readCounted(input);
    const [held] = requests;
    if (held?.holdMs !== undefined) return this.#acquire(held);
    const asked = this.#inOrder(requests);
    const [first, ...others] = asked;
    if (first !== undefined && first.cost < 0) return refund(this.#env, this.#keys, first);
    const decide = () => this.#keys.decide(asked);
    let decision = await decide();
    if (held?.drain === true && !decision.admitted && (await this.#drain(asked as [PlacedRequest])))
      decision = await decide();
    if (first !== undefined && others.length === 0) return decisionOf(decision, first.rule);
    return { ...decisionOf(decision, decision.rule), quotas: decision.quotas.map(ruleQuotaOf) };
  }

  /** Uses up what a client has left, however little. False if that was nothing. */
  async #drain([asked]: readonly [PlacedRequest]): Promise<boolean> {
    const { remaining: cost = 0 } = await this.#peek({ ...asked, cost: 1 });
    if (cost > 0) await this.#keys.decide([{ ...asked, cost }]);
    return cost > 0;
  }

  /** Waits for a turn, which the caller holds until `settle`. */
  async acquire(input: unknown): Promise<LimitDecision> {
    return this.#acquire(readTurn(input));
  }

  #acquire(turn: TurnRequest): Promise<LimitDecision> {
    const acquired = this.#waitForTurn({ ...turn, ticket: turn.ticket ?? newTicket() }, epochMs(Date.now()));
    // The owner recognizes a repeat by its ticket, and the caller never learns a generated one.
    return turn.ticket === undefined ? forbidRepeat(acquired, "the cost could be charged twice") : acquired;
  }

  /** Starts over, with the same ticket, whenever a temporary change of the rule begins or ends. */
  async #waitForTurn(turn: TurnRequest, since: EpochMs): Promise<LimitDecision> {
    const { index, rule } = this.#rules.of(turn);
    for (;;) {
      const named = this.#keys.find(index, turn.key, true) as NamedKey;
      const admits = this.#keys.admitsUnasked(index, turn.key);
      if (admits !== undefined)
        return {
          ...decisionOf(uncounted(rule, admits), rule),
          ...(admits && { receipt: `${rule.version}.${named.hash}.${NOTHING_HELD}` }),
        };
      const isOutdated = (): boolean => this.#keys.changeOf(index)?.id !== named.change?.id;
      const asked = { ...turn, cost: rule.cost * (turn.cost ?? 1), since, isOutdated };
      const decision = await acquire(this.#env, rule, named, asked);
      if (decision.ticket === undefined || !isOutdated()) return decision;
    }
  }

  /** Settles a request that holds its cost. A second call changes nothing. */
  async settle(input: unknown): Promise<SettlementResult> {
    const { receipt, cost } = readSettlement(input);
    const [version = "", hash = "", ticket = ""] = receipt.split(".");
    if (ticket === NOTHING_HELD) return { found: true };
    const rule = this.#rules.ofVersion(version);
    // A rule that was changed since has new counts.
    if (rule === undefined) return { found: false };
    const said = { kind: "settle", ticket, ...(cost !== undefined && { cost: rule.cost * cost }) } as const;
    const { turn } = await command(this.#env, rule, keyOfHash(hash), said);
    return { found: turn?.state === "settled" };
  }

  /** Says what `limit` would. Asks the key's owner, and charges nothing. */
  async peek(input: unknown): Promise<LimitDecision> {
    const decisions = await Promise.all(this.#inOrder(readLimit(input)).map((asked) => this.#peek(asked)));
    const [first] = decisions as [LimitDecision];
    if (decisions.length === 1) return first;
    const quotas = decisions.flatMap(({ rule, limit, remaining, resetAt = 0 }) =>
      remaining === undefined ? [] : [{ rule, limit, remaining, resetAt }],
    );
    return { ...(decisions.find(({ admitted }) => !admitted) ?? first), quotas };
  }

  async #peek({ index, rule, key, cost }: PlacedRequest): Promise<LimitDecision> {
    const admits = this.#keys.admitsUnasked(index, key);
    if (admits !== undefined) return decisionOf(uncounted(rule, admits), rule);
    const named = this.#keys.find(index, key, true) as NamedKey;
    const account = await command(this.#env, rule, named, { kind: "peek", cost });
    const now = epochMs(Date.now());
    const { remaining, retryAt } = account;
    const admitted = retryAt === null;
    const tooLarge = cost > Math.max(capacity(rule), capacity(withLimit(rule, account.limit, rule.window)));
    return {
      admitted,
      how: "owner",
      rule: rule.name,
      limit: account.limit,
      ...(remaining !== undefined && { remaining }),
      resetAt: account.resetAt,
      ...(!admitted && !tooLarge && { retryAfterSeconds: Math.max(1, secondsUntil(retryAt ?? now, now)) }),
    };
  }

  /** Requests under their rules, in the order of those. */
  #inOrder(requests: readonly LimitRequest[]): readonly PlacedRequest[] {
    const asked = requests.map((request) => {
      const { index, rule } = this.#rules.of(request);
      return { index, rule, key: request.key, cost: rule.cost * (request.cost ?? 1) };
    });
    return asked.toSorted((a, b) => a.index - b.index);
  }
}

const ruleQuotaOf = ({ rule, limit, remaining, resetAt }: Quota): RuleQuota => ({
  ...{ rule: rule.name, limit, remaining, resetAt },
});

/** The ticket of a turn that no owner knows, as the rule does not count the key. */
const NOTHING_HELD = "0".repeat(16);

function decisionOf(decision: Decision, rule: Rule): LimitDecision {
  const quota = decision.quotas.find((told) => told.rule === rule);
  const now = epochMs(Date.now());
  return {
    admitted: decision.admitted,
    how: decision.how,
    rule: rule.name,
    limit: quota?.limit ?? rule.limit,
    ...(quota !== undefined && { remaining: quota.remaining, resetAt: quota.resetAt }),
    ...(!decision.admitted &&
      decision.refused !== true &&
      decision.tooLarge !== true && { retryAfterSeconds: Math.max(1, secondsUntil(decision.retryAt, now)) }),
  };
}
