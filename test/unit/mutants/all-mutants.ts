import type { Mutant } from "./mutant.ts";
import { MERGING_CONTROL, MUTANTS } from "./mutants.ts";
import { BILLING_MUTANTS } from "./mutants-billing.ts";
import { CHANGE_MUTANTS } from "./mutants-change.ts";
import { CREDIT_MUTANTS } from "./mutants-credits.ts";
import { ISOLATE_MUTANTS } from "./mutants-isolate.ts";
import { LIMIT_MUTANTS } from "./mutants-limit.ts";
import { EVICTION_CONTROL, OWNER_MUTANTS } from "./mutants-owner.ts";
import { PERIOD_MUTANTS } from "./mutants-periods.ts";
import { SETTLE_MUTANTS } from "./mutants-settle.ts";
import { SHEDDING_MUTANTS } from "./mutants-shedding.ts";

/** The mutants that the simulator must catch. */
export const ALL_MUTANTS: readonly Mutant[] = [
  ...MUTANTS,
  ...ISOLATE_MUTANTS,
  ...OWNER_MUTANTS,
  ...SETTLE_MUTANTS,
  ...CHANGE_MUTANTS,
  ...LIMIT_MUTANTS,
  ...BILLING_MUTANTS,
  ...CREDIT_MUTANTS,
  ...PERIOD_MUTANTS,
  ...SHEDDING_MUTANTS,
];

/** Edits that break no invariant, so no checker may report them. */
export const CONTROLS: readonly Mutant[] = [MERGING_CONTROL, EVICTION_CONTROL];
