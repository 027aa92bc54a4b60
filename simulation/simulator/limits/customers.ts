/** The Worker's code in a limit world. It gives each customer a plan or a number, which changes, and which isolates may have cached. */
import type { RequestLimit } from "../../../shared/protocol/limit.ts";
import { drawBelow, type Random } from "../../tools/random.ts";
import type { Isolate } from "../isolate.ts";
import { pick } from "../plan.ts";
import type { World } from "../world.ts";
import { drawLimit, type LimitPlan, PLAN_NAMES } from "./plan.ts";

/** An isolate sees a customer's new limit at most this late. */
const CACHE_MS = 4_000;

/** A plan's name, a number, or `null` for the rule's limit. */
type Entitlement = string | number | null;

interface Period {
  readonly from: number;
  readonly entitlement: Entitlement;
}

/** The variant of the rule and the limit that the code chooses for a request. */
export interface Choice {
  readonly index: number;
  readonly limit: RequestLimit;
}

export class Customers {
  readonly #world: World;
  readonly #random: Random;
  /** By client, oldest first. */
  readonly #periods: ReadonlyMap<string, readonly Period[]>;
  readonly #cacheMs = new Map<Isolate, number>();
  readonly #cacheMsMax: number;
  /** True if each request reads from another replica, so that even the requests of one isolate disagree. */
  readonly #hasReplicas: boolean;
  /** How often the code fails. */
  readonly #failureRate: number;

  constructor(world: World, plan: LimitPlan, from: number, random: Random) {
    this.#world = world;
    this.#random = random;
    this.#cacheMsMax = random() < 0.6 ? CACHE_MS : 0;
    this.#hasReplicas = random() < 0.4;
    this.#failureRate = plan.hasNumbers ? pick(random, [0, 0.05, 0.3]) : 0;
    const hasPlans = plan.versions.some(({ rules }) => rules.length > 1);
    const drawEntitlement = (): Entitlement => {
      if (plan.hasNumbers && random() < 0.7) {
        return random() < 0.1 ? 0 : plan.unit * drawLimit(random);
      }
      return hasPlans && random() < 0.8 ? pick(random, PLAN_NAMES) : null;
    };
    const drawPeriods = (): Period[] => {
      const switches = Array.from({ length: drawBelow(random, 5) }, () => from + random() * plan.lengthMs);
      const periods = [0, ...switches.sort((a, b) => a - b)].map((at) => ({
        from: at,
        entitlement: drawEntitlement(),
      }));
      const distinct = periods.filter((one, at) => one.entitlement !== periods[at - 1]?.entitlement);
      world.tally.features.switch += distinct.length - 1;
      return distinct;
    };
    this.#periods = new Map(plan.clients.map((client) => [client, drawPeriods()]));
  }

  /** Chooses as `worker/http/middleware/apply-callbacks.ts` does. A plan that the isolate's version does not have gets the rule's limit. */
  choose(isolate: Isolate, client: string): Choice {
    if (this.#random() < this.#failureRate) {
      return { index: 0, limit: "unknown" };
    }
    const { scheduler, tally } = this.#world;
    const cacheMs = this.#cacheMs.get(isolate) ?? this.#random() * this.#cacheMsMax;
    if (!this.#hasReplicas) {
      this.#cacheMs.set(isolate, cacheMs);
    }
    const entitlement = this.#getEntitlement(client, scheduler.now - cacheMs);
    if (entitlement !== this.#getEntitlement(client, scheduler.now)) {
      tally.features.disagree += 1;
    }
    if (typeof entitlement === "number") {
      return { index: 0, limit: entitlement };
    }
    const index = isolate.clients.rules.findIndex(({ plan }) => plan?.name === entitlement);
    return { index: Math.max(0, index), limit: "rule" };
  }

  #getEntitlement(client: string, at: number): Entitlement {
    return this.#periods.get(client)?.findLast(({ from }) => from <= at)?.entitlement ?? null;
  }
}
