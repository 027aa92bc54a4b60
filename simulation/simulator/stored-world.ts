/**
 * Stores the world of a regression seed as one line of JSON, so that later changes of the generator do not replace it.
 *
 * The line holds the plan: the rules as they are written, places, clients, faults and settings. The seed still draws the requests and the times of faults
 * within that plan. The line therefore also holds a hash of the requests, which shows if the seed starts to draw other ones.
 */
import { createHash } from "node:crypto";
import { parseRuleIds } from "../../shared/rules/ids/rule-ids.ts";
import { epochMs } from "../../shared/time.ts";
import { readRules } from "../tools/read-rules.ts";
import type { Violation } from "./checks/checker.ts";
import type { Fault } from "./faults.ts";
import { parseVersion, type Version } from "./limits/plan.ts";
import { Observer } from "./observer.ts";
import type { Plan, PlanSettings, RuleDefinition } from "./plan.ts";
import type { Request } from "./request.ts";
import { runTrial } from "./trial.ts";
import type { TrialOptions } from "./trial-types.ts";

export interface StoredWorld extends Required<Pick<TrialOptions, "seed" | "limits" | "brief">> {
  readonly requestHash: string;
  readonly plan: Omit<Plan & PlanSettings, "faults" | "rules"> &
    StoredRules & { readonly faults: readonly Fault[] };
}

/** The rules of a main world, or the versions of a limit world. */
type StoredRules =
  | {
      readonly definitions: readonly RuleDefinition[];
      /** The variable RULE_IDS. A rule's id decides where its clients' windows start, and which owners they share. */
      readonly ruleIds?: Readonly<Record<string, string>>;
    }
  | { readonly versions: readonly Omit<Version, "rules">[] };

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
  const world = {
    seed,
    limits,
    brief: tally.briefWorlds > 0 ? "all" : "none",
    requestHash: observer.hash,
    plan: { ...plan, faults: [...plan.faults] },
  };
  return JSON.stringify(world, (field, value) => (field === "rules" ? undefined : value));
}

function parseStoredRules(
  stored: StoredRules,
): Pick<Plan, "rules"> & { readonly versions?: readonly Version[] } {
  if ("definitions" in stored) {
    return { rules: readRules(stored.definitions, parseRuleIds(stored.ruleIds, epochMs(0)).ids) };
  }

  const versions = stored.versions.map(parseVersion);
  return { versions, rules: versions[0]?.rules ?? [] };
}

export function runStoredWorld({ plan, ...options }: StoredWorld): {
  readonly violation: Violation | undefined;
  readonly requestHash: string;
} {
  const observer = new RequestHasher();
  const restored = { ...plan, ...parseStoredRules(plan), faults: new Set(plan.faults) };
  const { violation } = runTrial({ ...options, faults: plan.faults, plan: restored, observer });
  return { violation, requestHash: observer.hash };
}
