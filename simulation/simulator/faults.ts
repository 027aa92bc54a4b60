/** The faults that the simulator can inject, by their names on the command line. */

export const FAULTS = {
  loss: "a message is lost: a call fails or never returns, or a hub's frame is missing",
  duplicate: "a message arrives twice",
  reorder: "messages are reordered",
  delay: "a message is delayed by up to 3 s",
  cut: "a link is down for a while, in one or both directions",
  kill: "an owner crashes: before a lease request, before or after the write, or after the reply",
  sleep: "an idle owner is evicted from memory",
  stale: "a stale instance of an owner keeps running beside its successor",
  hub: "a hub crashes, or hibernates and loses its feed",
  isolate: "an isolate is evicted in the middle of a window, or a new one starts",
  idle: "an isolate never connects to its hub",
  skew: "a clock is up to 2 s off",
  drift: "a clock runs fast or slow",
  step: "a clock jumps back or forward by up to 2 s",
  broken: "all lease requests of an isolate or an owner fail, or a hub drops all announcements",
  overload: "an owner reports that it is overloaded",
  refuse: "an overloaded hub refuses a POP's connections for a while",
  evict: "a flood of new clients evicts other clients from a small table",
  rules: "a request reaches an isolate whose rules are invalid",
  command: "an operator resets, bans, unblocks or unbans a client, or overrides its limit",
} as const;

export type Fault = keyof typeof FAULTS;
export const FAULT_NAMES = Object.keys(FAULTS) as readonly Fault[];

/** These faults cost neither accuracy nor time. If a run has no others, it is also checked for false rejections. */
export const HARMLESS: readonly Fault[] = ["reorder", "sleep", "hub", "idle", "command"];

/** The failure modes that a run counts. */
export const ROWS = {
  retry: "a lease request was retried after a timeout or an error",
  overloaded: "an owner reported that it was overloaded",
  local: "deadline passed, on_failure = local",
  open: "deadline passed, on_failure = open",
  closed: "deadline passed, on_failure = closed",
  hub: "a hub was unreachable",
  owner: "an owner restarted from its row, with a higher epoch",
  stale: "a stale instance of an owner was detected",
  rules: "an isolate with invalid rules let a request pass",
  skew: "a request was decided by a clock that is up to 1 s off",
} as const;

export type Row = keyof typeof ROWS;

/** What the limit worlds draw (see `limits/trial.ts`). */
export const FEATURES = {
  plan: "a request came under a plan",
  number: "a request had a number from code as its limit",
  zero: "that number was 0",
  unknown: "a request's limit was unknown",
  switch: "a customer's plan or number changed",
  disagree: "an isolate used a customer's outdated plan or number",
  penalty: "a client got an automatic ban",
  escalation: "that ban was a later step of an escalating ban",
  pardon: "a higher limit or an enforced rule lifted an automatic ban",
  refund: "cost was refunded",
  "top-up": "a quota was topped up",
  "add-credits": "credits were bought",
  "remove-credits": "credits were taken back",
  "refund-charge": "a refund named its charge",
  "set-count": "a counter was set",
  repeated: "a top-up, a set count or a refund arrived again with its idempotency key",
  reused: "an idempotency key arrived with another amount",
  large: "a world had limits and costs of billions to trillions",
  anchor: "a world had a calendar window with an anchor, whose period ended during the run",
  forever: "a ban or an override was permanent",
  deploy: "a rule was edited and deployed",
  gradual: "the deploy was gradual, so that two versions were live",
  rollback: "a deploy was rolled back",
  limit: "an edit raised or lowered the limit",
  threshold: "an edit changed the threshold",
  lease: "an edit changed the lease",
  mode: "an edit switched between shadow and enforce",
  on_failure: "an edit changed on_failure",
  block_for: "an edit added, changed or removed block_for",
  central: "an edit removed or restored the local allowance and leases",
  limits: "an edit added a plan",
} as const;

export type Feature = keyof typeof FEATURES;

/** The statistics of a run, including how often each fault was injected and each failure mode was reached. */
export class Tally {
  readonly faults: Record<Fault, number> = zeros(FAULT_NAMES);
  readonly rows: Record<Row, number> = zeros(Object.keys(ROWS) as Row[]);
  readonly features: Record<Feature, number> = zeros(Object.keys(FEATURES) as Feature[]);
  steps = 0;
  requests = 0;
  admitted = 0;
  /**
   * Lease requests that owners handled, calls that carried them, rows written, announcements to hubs, and frames to
   * isolates.
   */
  asks = 0;
  calls = 0;
  rowsWritten = 0;
  announcements = 0;
  frames = 0;
  connections = 0;
  /** Worlds in which subscriptions to hubs are brief. */
  briefWorlds = 0;
  /** Worlds in which a hub shed load, a hub dropped a claim, an owner withheld one, and a region did not shed for that one. */
  sheddingWorlds = 0;
  droppingWorlds = 0;
  withholdingWorlds = 0;
  partlySheddingWorlds = 0;
  /** Requests that waited for an owner. */
  waited = 0;
  /** Temporary rule changes that were made. */
  changes = 0;

  add(other: Pick<Tally, Exclude<keyof Tally, "add">>): void {
    for (const [name, count] of Object.entries(other.faults)) {
      this.faults[name as Fault] += count;
    }
    for (const [name, count] of Object.entries(other.rows)) {
      this.rows[name as Row] += count;
    }
    for (const [name, count] of Object.entries(other.features)) {
      this.features[name as Feature] += count;
    }
    for (const name of COUNTS) {
      this[name] += other[name];
    }
  }
}

const COUNTS = [
  "steps",
  "requests",
  "admitted",
  "asks",
  "calls",
  "rowsWritten",
  "announcements",
  "frames",
  "connections",
  "briefWorlds",
  "sheddingWorlds",
  "droppingWorlds",
  "withholdingWorlds",
  "partlySheddingWorlds",
  "waited",
  "changes",
] as const;

const zeros = <Name extends string>(names: readonly Name[]): Record<Name, number> =>
  Object.fromEntries(names.map((name) => [name, 0])) as Record<Name, number>;
