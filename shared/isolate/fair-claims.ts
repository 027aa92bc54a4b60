/**
 * An isolate's first claims, shared by those who want them. Whoever took many lately has to leave more: each may take one
 * while what it took lately is less than what is left (the dynamic thresholds of Choudhury and Hahne, 1998). So whoever
 * floods has all of it while nobody else comes, and others go first as soon as they do.
 */
import { Budget } from "../budget.ts";
import { between, type DurationMs, durationMs, type EpochMs, NEVER } from "../time.ts";

/**
 * First claims of keys with an object of their own, per second and at once, in one isolate. An account may look
 * up new objects only so fast; a flood of keys must not become a flood of objects. What exceeds it is decided
 * by `on_failure`.
 */
export const CLAIMS_PER_SECOND = 50;
export const CLAIMS_BURST = 200;

export const claimBudget = (): Budget => new Budget(CLAIMS_BURST, CLAIMS_PER_SECOND);

/** One rule may take so many times what it has to leave to the others. */
const RULE_SHARE = 4;
/** Networks are told apart by so many counters, twice. */
const NETWORKS = 512;
/** What was taken is forgotten about as fast as the budget fills. */
const LATELY: DurationMs = durationMs((1_000 * CLAIMS_BURST) / CLAIMS_PER_SECOND);

export class FairClaims {
  readonly #budget: Budget = claimBudget();
  /** Nobody but one rule is there to leave anything to. */
  readonly #byRule: Lately | undefined;
  readonly #byNetwork = new Lately(2 * NETWORKS);
  readonly #seed: number;

  /** @param seed 32 random bits of this isolate: nobody outside can aim at another's counters */
  constructor(rules: number, seed: number) {
    this.#byRule = rules > 1 ? new Lately(rules) : undefined;
    this.#seed = seed | 0;
  }

  /**
   * Takes a claim for a client of a rule.
   * @param network a hash of where its request came from; undefined if that is not known
   */
  take(ruleIndex: number, network: number | undefined, now: EpochMs): boolean {
    const [left, seed] = [this.#budget.left(now), this.#seed];
    const counters =
      network === undefined
        ? []
        : [mixed(network ^ seed) % NETWORKS, NETWORKS + (mixed(network + seed) % NETWORKS)];
    // Whoever shares one counter with a flood has another.
    if (counters.length > 0 && counters.every((at) => this.#byNetwork.sum(at, now) >= left)) return false;
    if (this.#byRule !== undefined && this.#byRule.sum(ruleIndex, now) >= RULE_SHARE * left) return false;
    if (!this.#budget.take(now)) return false;
    this.#byRule?.add(ruleIndex, now);
    for (const at of counters) this.#byNetwork.add(at, now);
    return true;
  }
}

/** How much each of several took lately. */
class Lately {
  readonly #sums: Float64Array;
  readonly #at: Float64Array;

  constructor(size: number) {
    this.#sums = new Float64Array(size);
    this.#at = new Float64Array(size).fill(NEVER);
  }

  sum(index: number, now: EpochMs): number {
    const passed = between(this.#at[index] as EpochMs, now);
    return (this.#sums[index] as number) * Math.exp(-Math.max(0, passed) / LATELY);
  }

  add(index: number, now: EpochMs): void {
    this.#sums[index] = this.sum(index, now) + 1;
    this.#at[index] = now;
  }
}

/** A hash of 32 bits, in which each of them matters for all (the finalizer of MurmurHash3). */
function mixed(bits: number): number {
  let x = bits | 0;
  x = Math.imul(x ^ (x >>> 16), 0x85ebca6b);
  x = Math.imul(x ^ (x >>> 13), 0xc2b2ae35);
  return (x ^ (x >>> 16)) >>> 0;
}
