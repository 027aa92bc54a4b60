/** Validates the option `allow` of `createLimiter`. */
import { parseSiteAllowList } from "../../../shared/rules/lists/site-allow-list.ts";
import type { SourceLimiter, SourceRules } from "../../source/types.ts";
import { VARS } from "./variables.ts";

/** Like a variable, the option belongs to no rule. */
export const ALLOW_OPTION = { rule: VARS, field: "allow" } as const;

export const findAllowOptionProblems = (limiters: readonly SourceLimiter[]): SourceRules["problems"] =>
  limiters
    .flatMap(({ allow }) => allow ?? [])
    .flatMap(({ value, location }) =>
      parseSiteAllowList(value).problems.map(({ found, allowed }) => ({
        ...ALLOW_OPTION,
        found,
        allowed,
        ...location,
      })),
    );
