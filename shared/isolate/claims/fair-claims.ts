/**
 * Divides an isolate's claim budget fairly among rules and networks. Each may take a token while its recent
 * use is below the number of tokens that remain (the dynamic thresholds of Choudhury and Hahne, 1998). A
 * flooding source can therefore use the whole refill rate while it is alone, and other sources get priority
 * as soon as they appear.
 */
import { Budget } from "../../budget.ts";
import { between, type DurationMs, durationMs, type EpochMs, NEVER } from "../../time.ts";

/**
 * The rate and burst of first claims per isolate, for keys that have their own Durable Object. Cloudflare
 * limits how fast an account can look up new objects, so a flood of keys must not create a flood of objects.
 * Beyond this budget, the isolate counts the client locally. Exact and fail-closed rules are exempt.
 */
export const CLAIMS_PER_SECOND = 50;
export const CLAIMS_BURST = 200;

export const createClaimBudget = (): Budget => new Budget(CLAIMS_BURST, CLAIMS_PER_SECOND);

/** One rule may take up to this multiple of the tokens that it leaves to the other rules. */
const RULE_SHARE = 4;
/** The number of counters in each of two hash rows that track use by network. */
const NETWORK_COUNTERS = 512;
/** Past use decays about as fast as the budget refills. */
const DECAY_MS: DurationMs = durationMs((1_000 * CLAIMS_BURST) / CLAIMS_PER_SECOND);

export class FairClaims {
  readonly #budget: Budget;
  /** Undefined if there is only one rule, which has no others to share with. */
  readonly #byRule: DecayingCounters | undefined;
  readonly #byNetwork = new DecayingCounters(2 * NETWORK_COUNTERS);
  readonly #seed: number;

  /**
   * @param seed this isolate's 32 random bits, so that an attacker cannot target another network's counters
   */
  constructor(ruleCount: number, seed: number, budget: Budget = createClaimBudget()) {
    this.#budget = budget;
    this.#byRule = ruleCount > 1 ? new DecayingCounters(ruleCount) : undefined;
    this.#seed = seed | 0;
  }

  /** Takes a token for work that can wait. Half of the budget stays for claims. */
  takeSpare(now: EpochMs): boolean {
    return this.#budget.available(now) > CLAIMS_BURST / 2 && this.#budget.take(now);
  }

  /**
   * Takes a token to claim a client of a rule. Returns false if none is available to it.
   * @param network a hash of the request's source network, or `undefined` if that is unknown
   */
  take(ruleIndex: number, network: number | undefined, now: EpochMs): boolean {
    const [available, seed] = [this.#budget.available(now), this.#seed];
    const counters =
      network === undefined
        ? []
        : [
            mix32(network ^ seed) % NETWORK_COUNTERS,
            NETWORK_COUNTERS + (mix32(network + seed) % NETWORK_COUNTERS),
          ];
    // A network that collides with a flooding one in one row still has its counter in the other row.
    if (counters.length > 0 && counters.every((index) => this.#byNetwork.sum(index, now) >= available)) {
      return false;
    }
    if (this.#byRule !== undefined && this.#byRule.sum(ruleIndex, now) >= RULE_SHARE * available) {
      return false;
    }
    if (!this.#budget.take(now)) {
      return false;
    }
    this.#byRule?.add(ruleIndex, now);
    for (const index of counters) {
      this.#byNetwork.add(index, now);
    }
    return true;
  }
}

/** An array of exponentially decaying counters. */
class DecayingCounters {
  readonly #sums: Float64Array;
  readonly #updatedAt: Float64Array;

  constructor(size: number) {
    this.#sums = new Float64Array(size);
    this.#updatedAt = new Float64Array(size).fill(NEVER);
  }

  sum(index: number, now: EpochMs): number {
    const elapsed = between(this.#updatedAt[index] as EpochMs, now);
    return (this.#sums[index] as number) * Math.exp(-Math.max(0, elapsed) / DECAY_MS);
  }

  add(index: number, now: EpochMs): void {
    this.#sums[index] = this.sum(index, now) + 1;
    this.#updatedAt[index] = now;
  }
}

/** Mixes 32 bits so that every input bit affects every output bit (the finalizer of MurmurHash3). */
function mix32(bits: number): number {
  let x = bits | 0;
  x = Math.imul(x ^ (x >>> 16), 0x85ebca6b);
  x = Math.imul(x ^ (x >>> 13), 0xc2b2ae35);
  return (x ^ (x >>> 16)) >>> 0;
}
