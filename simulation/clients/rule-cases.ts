/** The parts of rules that the scenarios share. */
import type { Rule } from "../../shared/rules/rule.ts";
import type { Random } from "../tools/random.ts";
import type { RequestOptions } from "./world.ts";

/** Rules for any limit, and requests that suit them. */
export interface RuleCase {
  readonly name: string;
  readonly rules: (limit: number) => readonly object[];
  /** Draws each request. By default, a request costs 1 and matches all rules. */
  readonly draw?: (random: Random) => RequestOptions;
}

/** These are the defaults. They are explicit so that the scenarios stay the same if the defaults change. */
export const WITH_LEASES = { lease: "auto", grace: "auto" } as const;
/** Every request of a claimed client waits for the owner. */
export const WITHOUT_LEASES = { lease: 0, grace: 0 } as const;

/** The cost that an isolate may allow in one window without a lease: T − 1 + N. */
export const getLocalAllowance = ({ threshold, grace }: Rule): number => threshold - 1 + grace;
