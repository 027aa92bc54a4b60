/**
 * Returns the limit of a plan while its whole rule has a temporary limit. Raising a rule lowers no plan, and lowering a
 * rule raises no plan.
 * @param ruleLimit the rule's deployed limit
 * @param planLimit the plan's deployed limit
 */
export const getPlanLimit = (newLimit: number, ruleLimit: number, planLimit: number): number =>
  newLimit > ruleLimit ? Math.max(newLimit, planLimit) : Math.min(newLimit, planLimit);
