/**
 * What decided a request: a lease or the local allowance (`credit`), the owner (`owner`), a local rejection
 * (`blocked`), or `on_failure` (`degraded`). The runtime layer reports `unlimited` if no rule matches.
 */
export type DecisionSource = "credit" | "owner" | "blocked" | "degraded";
