/** Constants that the POPs and the core service must agree on. POPs of version 0.12.0, which upgrade tests run, use the same values. */

/** The error message for a call to an overloaded owner. The POP turns it into the platform's error. */
export const OVERLOADED = "the owner is overloaded";

/** Tells the link which hub a connection is for. */
export const REGION_HEADER = "x-cluster-region";
