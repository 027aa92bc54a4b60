/** Counts each rule's decisions as they are made, in bounded memory. */
import type { Decision, Quota } from "../../../shared/isolate/decision.ts";
import type { DecisionSource } from "../../../shared/isolate/decision-source.ts";
import { getCapacity } from "../../../shared/rules/bounds/capacity.ts";
import type { CountedRequest } from "../../../shared/rules/keys/request-key.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { EpochMs } from "../../../shared/time.ts";
import { SparseBitSet } from "./collections/bit-set.ts";
import { DistinctCounter } from "./collections/distinct-counter.ts";
import { TopCounter } from "./collections/top-counter.ts";
import { type TimeAxis, Timeline } from "./report/timeline.ts";
import type { Trial } from "./simulation/trials.ts";

/** A client that used less than this fraction of a limit is not listed as close to it. */
const NEAR_LIMIT_FRACTION = 0.5;

/**
 * The maximum number of clients that all rules together remember, even in an attack with ever new clients.
 * They take about 150 MB.
 */
const CLIENTS_MAX = 400_000;

/** The fields of a request that the tally needs. */
export interface NumberedRequest {
  /** The request's index in chronological order. */
  readonly number: number;
  readonly at: EpochMs;
}

/** The fields of a decision that the tally needs. */
export interface TalliedDecision extends Pick<Decision, "admitted" | "how" | "rule" | "isDenyListed"> {
  readonly quotas: readonly Pick<Quota, "rule" | "remaining">[];
}

export class RuleTally {
  requests = 0;
  denied = 0;
  deniedByOthers = 0;
  /** Requests that an owner had to decide. */
  waited = 0;
  /** The distinct pairs of client and window in which an owner decided a request. */
  readonly claims: DistinctCounter;
  /** The highest usage of any client, as a fraction of the limit. */
  peak = 0;
  readonly timeline: Timeline;
  /** The numbers of the requests that this rule rejected. */
  readonly marks = new SparseBitSet();
  /** The number of rejections per client. */
  readonly clients: TopCounter;
  readonly clientCount: DistinctCounter;
  /** The peak usage of clients without a rejection, as a fraction of the limit. */
  readonly nearest: TopCounter;

  /** @param memoryShare the fraction of CLIENTS_MAX that this tally may use */
  constructor(axis: TimeAxis, memoryShare: number) {
    this.timeline = new Timeline(axis);
    this.clients = new TopCounter(Math.ceil(memoryShare * CLIENTS_MAX));
    this.nearest = new TopCounter(Math.ceil(memoryShare * CLIENTS_MAX));
    this.clientCount = new DistinctCounter(Math.ceil(memoryShare * CLIENTS_MAX));
    this.claims = new DistinctCounter(Math.ceil(memoryShare * CLIENTS_MAX));
  }

  recordDenial({ number, at }: NumberedRequest, client: string): void {
    this.denied += 1;
    this.peak = 1;
    this.marks.add(number);
    this.timeline.add(at, true);
    if (!this.clients.has(client)) {
      this.clientCount.add(client);
      this.nearest.delete(client);
    }
    this.clients.add(client);
  }

  /** Records that an owner decided one of the client's requests. */
  recordOwnerDecision({ at }: NumberedRequest, { window }: Rule, client: string): void {
    this.waited += 1;
    this.claims.add(`${Math.floor(at / window)} ${client}`);
  }

  /** @param fraction how much of the limit the client has used */
  recordUsage(fraction: number, getClient: () => string): void {
    if (fraction > this.peak) {
      this.peak = fraction;
    }
    if (fraction < NEAR_LIMIT_FRACTION) {
      return;
    }
    const client = getClient();
    if (!this.clients.has(client)) {
      this.nearest.raise(client, fraction);
    }
  }
}

/** The tallies of one trial, by the names of the reported rules. */
export class TrialTally {
  readonly byName: ReadonlyMap<string, RuleTally>;
  /** By rule index. A rule with plans has several indexes. */
  readonly #byIndex: readonly (RuleTally | undefined)[];
  readonly #rules: readonly Rule[];
  /** The numbers of the requests that any rule rejected. */
  readonly denied = new SparseBitSet();
  readonly decisions = new Map<DecisionSource, number>();

  constructor({ rules, tried }: Trial, axis: TimeAxis, memoryShare = 1) {
    this.byName = new Map(tried.map(({ name }) => [name, new RuleTally(axis, memoryShare)]));
    this.#byIndex = rules.map(({ name }) => this.byName.get(name));
    this.#rules = rules;
  }

  add(
    request: NumberedRequest,
    decision: TalliedDecision,
    indexes: readonly number[],
    keys: Pick<CountedRequest, "getKeyText">,
  ): void {
    const { admitted, how, quotas } = decision;
    this.decisions.set(how, (this.decisions.get(how) ?? 0) + 1);
    if (!admitted) {
      this.denied.add(request.number);
    }
    for (const index of indexes) {
      const tally = this.#byIndex[index];
      if (tally === undefined) {
        continue;
      }
      const rule = this.#rules[index] as Rule;
      tally.requests += 1;
      if (how === "owner" || how === "degraded") {
        tally.recordOwnerDecision(request, rule, keys.getKeyText(index));
      }
      if (admitted) {
        tally.timeline.add(request.at, false);
        const quota = quotas.find((candidate) => candidate.rule === rule);
        if (quota !== undefined) {
          tally.recordUsage(1 - quota.remaining / getCapacity(rule), () => keys.getKeyText(index));
        }
      } else if (rule !== decision.rule) {
        tally.deniedByOthers += 1;
      } else {
        tally.recordDenial(request, keys.getKeyText(index));
      }
    }
    // A rule that rejects a client through its deny list may be missing from `indexes`.
    if (decision.isDenyListed === true && !indexes.some((index) => this.#rules[index] === decision.rule)) {
      this.#recordDenyListHit(request, decision.rule, keys);
    }
  }

  #recordDenyListHit(request: NumberedRequest, rule: Rule, keys: Pick<CountedRequest, "getKeyText">): void {
    const index = this.#rules.indexOf(rule);
    const tally = this.#byIndex[index];
    if (tally === undefined) {
      return;
    }
    tally.requests += 1;
    tally.recordDenial(request, keys.getKeyText(index));
  }
}
