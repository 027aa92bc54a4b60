/**
 * What is noted of requests beside their decision, for others to look at: it changes none. The shell takes out what stands
 * here after each decision.
 */
import type { EpochMs } from "../time.ts";
import type { RulePart } from "./part.ts";
import type { Picked, Sampler } from "./sampler.ts";

/** What a rule made of a request of a client that is counted exactly. */
export interface Judged {
  readonly ruleIndex: number;
  /** The key's tag. */
  readonly hi: number;
  readonly lo: number;
  /** When it was decided. */
  readonly at: EpochMs;
  readonly cost: number;
  /** `unowned` was admitted by `on_failure`. A rule that denies nobody may have denied it all the same. */
  readonly outcome: "admitted" | "denied" | "unowned";
  /** True when the client has another limit than the rule's, may be barred by hand, or the rule is changed. */
  readonly byHand: boolean;
}

export class Notes {
  readonly picked: Picked[] = [];
  readonly judged: Judged[] = [];
  readonly #sampler: Sampler;

  constructor(sampler: Sampler) {
    this.#sampler = sampler;
  }

  /** A rule admitted a request, and no owner hears of it. */
  silent({ index, hi, lo, cost, settled }: RulePart): void {
    // While owners are out of reach it helps nobody to tell hubs of their clients.
    if (settled?.how === "degraded") return;
    const seen = this.#sampler.picks(index, cost);
    if (seen > 0) this.picked.push({ ruleIndex: index, hi, lo, seen });
  }

  /** A request of a client that is counted exactly was decided. What could never fit says nothing of a count. */
  judge(
    { index, allowance, hi, lo, cost, settled, client }: RulePart,
    isDenied: boolean,
    now: EpochMs,
  ): void {
    const { rule, capacity, change, codeLimit } = allowance;
    if (cost > capacity) return;
    const admitted = settled?.how === "degraded" ? "unowned" : "admitted";
    // A rule that bars clients itself does so in an exact count as well, but that knows nothing of blocks that grow.
    const isModelled = rule.blockFor !== undefined && rule.blockAgain === undefined;
    const isBarred = !isModelled && client !== undefined && client.credit.blocks.isBarred(now);
    const hasOwnLimit =
      codeLimit !== undefined ||
      rule.sharesId === true ||
      client?.credit.blocks.getOverride(now) !== undefined;
    this.judged.push({
      ...{ ruleIndex: index, hi, lo, at: now, cost },
      outcome: isDenied ? "denied" : admitted,
      byHand: isBarred || change !== undefined || hasOwnLimit,
    });
  }
}
