/** Which mutants the model checker can find, by name. A mutant that is not listed is checked in every world. */

/** The mutants that each world exposes. That world is checked first. */
export const FOUND_IN: Readonly<Record<string, readonly string[]>> = {
  retry: [
    "a spent grant is refunded",
    "a grant counts from before its request has arrived",
    "an owner counts reported usage again",
    "a grant is sent without being stored",
    "the simulated owner replies before its write is durable",
    "owners never delete their accounts",
    "the local allowance is one request too large",
    "an exact rule has a local allowance",
    "request contexts wake each other forever instead of sending",
    "an owner grants one more than the limit",
    "Retry-After is too short",
    "a manual ban is not announced",
    "a manual ban is applied but not stored",
    "a command is acknowledged without being stored",
  ],
  ban: ["an isolate keeps the epoch of a deleted account"],
  "day-costs": ["the local allowance resets before a calendar day ends"],
  "old-usage": ["usage counts from the time of its report"],
  "second-claim": ["an isolate does not report its usage after a claim"],
  costs: [
    "the fast path ignores the client's lease and block state",
    "the fast path does not count a request",
    "the first lease request omits the usage of the local allowance",
    "the local allowance is added to the lease",
    "a lease request omits the quota that the isolate may spend until the reply",
    "requests that on_failure allowed are never reported",
    "a banned client may spend a lease",
  ],
  kinds: [
    "a bucket fills at four times its rate",
    "every rejection extends an automatic ban",
    "the next rejection extends a manual ban with an automatic one",
  ],
  copy: [
    "a late duplicate of an old lease request is treated as new",
    "a repeated lease request gets a second grant",
  ],
  unreachable: ["the local fallback allows unlimited requests"],
  "lost-leases": ["an owner keeps revoking the lease of an evicted isolate"],
  "two-rules": [
    "a request is charged only to its first rule",
    "a reservation is not released when another rule rejects the request",
  ],
  leases: [
    "isolates ignore revocations",
    "a lease never expires",
    "an owner treats an expired lease without a report as unspent",
    "an owner leases more than the remaining quota",
    "a cost is granted in part",
    "an owner does not count unused leases",
    "a lease that is too small for the waiting requests is not returned",
  ],
  midway: ["an isolate is counted twice after the owner has evicted its record"],
};

/** The mutants that need a feature which no world has, by that feature. */
export const MISSING_FEATURES: Readonly<Record<string, readonly string[]>> = {
  "other clients": [
    "a client that was evicted from the table reuses its old source ID",
    "the usage of a counter that was evicted from the table is lost",
    "an announcement for one client is applied to all clients of its rule",
    "the claim budget is never refilled",
  ],
  "a slow reply that is not a fault": [
    "a deadline leaves no time to revoke the leases of other isolates",
    "a deadline starts when the request arrives",
  ],
  "a third request under two rules": ["a released grant is not refunded"],
  "a spent lease that expires without a report": ["an owner stops counting a lease as soon as it expires"],
  "five allowed requests at different times": ["merged usage entries keep the earlier time"],
};
