/**
 * Stores the world of a regression seed as one line of JSON, so that later changes of the generator do not replace it.
 *
 * The line holds the plan: rules, places, clients, faults and settings. The seed still draws the requests and the times of faults
 * within that plan. The line therefore also holds a hash of the requests, which shows if the seed starts to draw other ones.
 */
import { createHash } from "node:crypto";
import type { Violation } from "./checks/checker.ts";
import type { Fault } from "./faults.ts";
import type { LimitPlan } from "./limits/plan.ts";
import { Observer } from "./observer.ts";
import type { Plan, PlanSettings } from "./plan.ts";
import type { Request } from "./request.ts";
import { runTrial } from "./trial.ts";
import type { TrialOptions } from "./trial-types.ts";

export interface StoredWorld extends Required<Pick<TrialOptions, "seed" | "limits" | "brief">> {
  readonly requestHash: string;
  /** A limit world has no `rules`, because they are those of its first version. */
  readonly plan: Omit<Plan & PlanSettings, "faults" | "rules"> &
    Partial<Pick<LimitPlan, "rules" | "versions">> & { readonly faults: readonly Fault[] };
}

/** Later requests may be dropped by faults, whose course depends on the code under test. */
const HASHED_REQUESTS = 5;

class RequestHasher extends Observer {
  readonly #requests: string[] = [];

  override onArrival({ at, client, cost }: Request): void {
    if (this.#requests.length < HASHED_REQUESTS) {
      this.#requests.push(`${at} ${client} ${cost}`);
    }
  }

  get hash(): string {
    return createHash("sha256").update(this.#requests.join()).digest("hex").slice(0, 12);
  }
}

/** Runs one world of a seed, and returns it as a line of JSON. */
export function storeWorld(options: TrialOptions): string {
  const { seed, limits = "none" } = options;
  const observer = new RequestHasher();
  const { plan, tally } = runTrial({ ...options, limits, observer });
  return JSON.stringify({
    seed,
    limits,
    brief: tally.briefWorlds > 0 ? "all" : "none",
    requestHash: observer.hash,
    plan: { ...plan, faults: [...plan.faults], ...("versions" in plan && { rules: undefined }) },
  });
}

export function runStoredWorld({ plan, ...options }: StoredWorld): {
  readonly violation: Violation | undefined;
  readonly requestHash: string;
} {
  const observer = new RequestHasher();
  const rules = plan.rules ?? plan.versions?.[0].rules ?? [];
  const restored = { ...plan, rules, faults: new Set(plan.faults) };
  const { violation } = runTrial({ ...options, faults: plan.faults, plan: restored, observer });
  return { violation, requestHash: observer.hash };
}
