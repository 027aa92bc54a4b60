/**
 * The response bodies of the HTTP API. The Worker does not validate its responses, so these schemas exist only for the document.
 * `defineObject` compares their fields with the Worker's types, and the tests compare them with real responses.
 */

import * as v from "valibot";
import type { HttpDecision, HttpQuota } from "../../plugins/api/decision-types.ts";
import { ERROR_STATUSES } from "../../plugins/api/error-codes.ts";
import type { Calendar } from "../../shared/calendar.ts";
import type {
  AttributedRuleChange,
  BulkChangeResult,
  DenialPeriodView,
  FoundClient,
  HistoryView,
} from "../../shared/protocol/dashboard-stream.ts";
import type {
  BlockEntry,
  BlockPage,
  ImportFailure,
  ImportResult,
  OverrideEntry,
  OverridePage,
  PruneResult,
} from "../../shared/protocol/list-entries.ts";
import type { DeploymentDetails, SecretRotation } from "../../shared/rules/counter-identity.ts";
import type { AccountState, Claim, RuleSummary, SettlementResult } from "../../worker/calls/results.ts";
import { describe, type Schemas } from "./json-schema.ts";

/** The type checker reports a field of `T` that is missing here. */
const defineObject = <T>(entries: Readonly<Record<keyof T & string, v.GenericSchema>>) => v.object(entries);
const optional = (schema: v.GenericSchema, description: string) =>
  describe(v.exactOptional(schema), description);
const list = (item: v.GenericSchema, description: string) => describe(v.array(item), description);

const text = v.string();
const flag = v.boolean();
const integer = v.pipe(v.number(), v.integer());
/** Without the format, some generators use 32 bits. */
const long = v.pipe(integer, v.metadata({ format: "int64" }));

const rule = describe(text, "The name of the rule.");
const plan = optional(text, "The plan, for a rule with plans.");
const key = describe(text, "The key, or its hash if KEY_DISPLAY hides it.");
const hash = describe(text, "The hash of the key.");
const limit = describe(long, "The limit that applies to the client.");
const reset = describe(long, "When the quota resets.");
const blockedUntil = describe(
  v.nullable(long),
  "When the client is allowed again. Null if it is neither banned nor over its limit.",
);
const bannedUntil = optional(
  v.nullable(long),
  "When the manual or automatic ban ends. Null if the client is not banned. A permanent ban ends in the year 9999.",
);
const remainingText = "The remaining quota, in units of cost.";

const Quota = defineObject<HttpQuota>({
  ...{ rule, limit, remaining: describe(long, remainingText), reset },
  resetAt: describe(long, "An older form of `reset`. Use `reset`."),
});

const Decision = defineObject<HttpDecision>({
  success: describe(flag, "Whether the request is allowed."),
  rule: describe(text, "The name of the rule. With several rules, the one that rejected the request."),
  limit,
  remaining: optional(
    long,
    `${remainingText} Absent in shadow mode. It can also be absent in a window over two minutes, until the isolate has contacted the owner.`,
  ),
  reset,
  retryAfter: describe(
    integer,
    "Seconds until a retry may succeed. It is 0 if the request is allowed, or if a retry cannot help.",
  ),
  reason: optional(
    v.picklist(["limit", "blocked", "denied", "too-large", "unavailable"]),
    "Why the request is rejected. `limit`: the quota is used up. `blocked`: the client is banned. `denied`: the client is on the `deny` list, or its limit is 0. `too-large`: the cost can never fit the limit. `unavailable`: the owner is unreachable, and the rule fails closed.",
  ),
  source: describe(
    v.picklist(["local", "owner", "fallback"]),
    "What made the decision: the isolate (`local`), the key's Durable Object (`owner`), or the rule's `on_failure` setting (`fallback`).",
  ),
  quotas: optional(v.array(Quota), "The quota under each rule. Only for a request with `all`."),
  receipt: optional(text, "Set if the cost was reserved. Pass it to `settle`."),
  ticket: optional(text, "Pass it to `acquire` within a minute to keep the position in the queue."),
  admitted: describe(flag, "The same as `success`."),
  how: describe(
    v.picklist(["credit", "owner", "blocked", "degraded"]),
    "A more detailed form of `source`. The isolate allowed the request (`credit`) or rejected it (`blocked`), the owner decided (`owner`), or `on_failure` decided (`degraded`).",
  ),
  resetAt: optional(long, "An older form of `reset`, which can be absent. Use `reset`."),
  retryAfterSeconds: optional(integer, "The same as `retryAfter`, but absent instead of 0."),
});

const ErrorCode = v.picklist(Object.keys(ERROR_STATUSES));
const repeatable = optional(flag, "False if repeating the call could apply it twice.");
const CallError = v.object({
  code: ErrorCode,
  message: describe(text, "An explanation for people."),
  repeatable,
});
const BatchError = v.object({ error: CallError });
const BatchItem = v.union([Decision, BatchError]);
const DecisionResult = v.object({ decision: Decision });
const BatchResult = v.object({
  decisions: list(BatchItem, "A decision or an error for each request, in order."),
});

const Override = v.object({
  limit,
  until: describe(long, "When the override ends. A permanent override ends in the year 9999."),
});

// The omitted fields belong to commands that these routes do not send.
const Account = defineObject<Omit<AccountState, "none" | "duplicate" | "remaining" | "retryAt" | "turn">>({
  ...{ rule, key, plan },
  count: describe(long, "The cost that counts against the limit now."),
  limit,
  topUp: optional(
    long,
    "The total of the top-ups in the current period. `limit` includes it, unless `limit` is 0.",
  ),
  resetAt: reset,
  periodStart: optional(long, "When the current period started. Set if the client has an anchor."),
  blockedUntil,
  bannedUntil,
  override: describe(v.nullable(Override), "The client's own limit."),
  found: optional(flag, "Whether there was anything to reset, unblock or remove."),
  everywhereBy: optional(
    long,
    "After `reset` or `unblock`, the time from which all isolates allow the client again.",
  ),
  claimed: describe(
    flag,
    "Despite its name, this is true even before the client is claimed: as soon as one isolate has reported the client, or if it has an override.",
  ),
  claimedBy: describe(text, "The POP that contacted the owner first."),
  lent: optional(long, "The quota that isolates hold as leases. It is not included in `count`."),
  sources: describe(integer, "How many isolates have recently reported the client."),
  busy: optional(flag, "Whether the owner is under high load."),
  window: describe(long, "The index of the current window, counted from 1970. For debugging."),
  epoch: describe(
    long,
    "A number that increases each time the owner loads its record of the key. It is 0 if the owner has no record.",
  ),
  reserved: optional(integer, "Always 0. Only older releases use this field."),
});
const accounts = list(
  Account,
  "The owner's records of the key. There is one, unless the rule's plans have separate counters: then there is one for each plan.",
);

const CalendarWindow = defineObject<Calendar>({
  unit: describe(text, "`hour`, `day`, `week`, `month` or `year`."),
  timeZone: describe(text, "An IANA time zone."),
});

const setting = (field: string): string => `The rule's \`${field}\`.`;
const Rule = defineObject<RuleSummary>({
  name: rule,
  plan,
  limit: describe(long, setting("limit")),
  windowMs: describe(long, "The length of the window, in milliseconds."),
  calendar: optional(CalendarWindow, "Set for a calendar window."),
  algorithm: describe(text, setting("algorithm")),
  mode: describe(text, setting("mode")),
  onFailure: describe(text, setting("on_failure")),
  threshold: describe(
    long,
    "The rule's threshold. If the threshold is automatic, this is its highest value.",
  ),
  excessMax: optional(v.number(), setting("excess_max")),
  lease: optional(v.union([text, v.number()]), setting("lease")),
  grace: optional(v.number(), setting("grace")),
  strict: optional(v.number(), "Present if the rule sets `strict`. Ignore the number."),
  spread: optional(text, setting("spread")),
  usage: optional(flag, setting("usage")),
  maxOverride: optional(
    long,
    "The highest limit that an override can have. Set only if a token bucket's `burst` lowers that maximum.",
  ),
  guarantee: describe(text, "A description of the maximum overshoot."),
  version: describe(text, "The rule's id, under which its counters are stored."),
  variantId: optional(
    text,
    "An id that tells this plan from the rule's other plans, which have the same `version`.",
  ),
});

const RuleChange = defineObject<AttributedRuleChange>({
  ...{ rule, plan },
  limit: optional(long, "The new limit."),
  blockForMs: optional(long, "The new ban duration, in milliseconds."),
  mode: optional(text, "`shadow` or `off`."),
  until: describe(long, "When the change ends."),
  who: optional(text, "The name that the operator gave."),
  by: describe(text, "The start of the SHA-256 hash of the token that made the change."),
  id: describe(long, "A later change has a higher id."),
  ruleVersion: describe(
    text,
    "Identifies what was changed: the `variantId` of the plan if it has one, and otherwise the `version` of the rule.",
  ),
  keptUntil: describe(
    long,
    "When hubs delete their record of the change. That is later than `until` if the change replaced a longer one.",
  ),
});

const Rotation = defineObject<SecretRotation>({
  at: describe(long, "When the new secret was first used."),
  previous: describe(text, "The state of KEY_SECRET_PREVIOUS: `correct`, `missing` or `wrong`."),
});

const Deployment = defineObject<DeploymentDetails>({
  limiters: list(
    v.record(text, v.unknown()),
    "The rule ids of each limiter, for `onecount check` and `onecount ids`.",
  ),
  jurisdiction: optional(text, "The variable JURISDICTION."),
  missingSecrets: list(text, "The secrets that the Worker needs and lacks."),
  problems: list(text, "The problems of the configuration."),
  rotation: optional(Rotation, "The latest change of KEY_SECRET, if there was one."),
});

const ClaimedClient = defineObject<Claim>({
  ...{ rule, plan, key },
  claimedUntil: describe(v.nullable(long), "When the claim ends."),
  blockedUntil,
  bannedUntil,
});

const nullableText = (description: string) => describe(v.nullable(text), description);
const entry = {
  rule,
  plan: optional(text, "The plan, if it has its own counter."),
  key: nullableText('The whole key. Null unless the entry was set under `KEY_DISPLAY = "plain"`.'),
  label: nullableText(
    'The key for display. Under `KEY_DISPLAY = "masked"`, its end is replaced by `*`. Null under `KEY_DISPLAY = "hash"`.',
  ),
  hash: describe(text, 'The hash of the key. Pass it with `"by": "hash"` to remove the entry.'),
  hashId: nullableText("Identifies the KEY_SECRET and the rule id that the hash was computed with."),
  until: describe(v.union([long, v.literal("forever")]), "When the entry ends."),
  by: nullableText(
    "What set the entry: `code`, `service-binding` or the start of an API token's SHA-256 hash. Null if version 0.1.0 set it.",
  ),
  who: nullableText("The name that the author gave."),
  at: describe(v.nullable(long), "When the entry was set."),
};
const ListedBlock = defineObject<BlockEntry>(entry);
const ListedOverride = defineObject<OverrideEntry>({ ...entry, limit });
const cursor = nullableText("Pass it to get the next page. Null on the last page.");
const FailedEntry = defineObject<ImportFailure>({
  list: describe(text, "`blocks` or `overrides`."),
  index: describe(integer, "The position of the entry in that list, from 0."),
  code: ErrorCode,
  message: describe(text, "An explanation for people."),
});

const Match = defineObject<FoundClient>({
  rule,
  hash,
  key: optional(text, "The key in the form that this rule uses, such as `ip=203.0.113.9`."),
  accounts: list(Account, "The owner's records of the key. Empty if the owner is unreachable."),
});

const ErasedData = v.object({
  rules: list(text, "The rules under which an owner had a record of the client."),
  history: describe(integer, "The number of entries in the history."),
  usage: describe(integer, "The number of days with usage, added up over the rules."),
  accuracy: describe(integer, "The number of records that were kept to measure the limiter's accuracy."),
});
const UnreachedRule = v.object({
  rule,
  key: list(text, "The parts of the rule's key. Repeat the call with a value for each."),
});

const ClientUsage = v.object({
  key,
  from: describe(text, "The start of the period, as ISO 8601."),
  admitted: describe(long, "The cost of the allowed requests."),
  denied: describe(long, "The cost of the rejected requests."),
});

const DenialPeriod = defineObject<DenialPeriodView>({
  name: rule,
  rule: describe(text, "The `version` of the rule."),
  ...{ key, hash },
  others: list(
    v.array(text),
    "The same client under other rules. Each entry is a pair: the `version` of a rule, and the hash of the client's key under it.",
  ),
  limit: optional(long, "The client's limit, if it differs from the rule's."),
  since: describe(long, "The time of the first rejection."),
  last: describe(long, "The time of the last rejection."),
  denied: describe(long, "The number of rejected requests."),
  perSecond: describe(v.number(), "The current number of rejections per second."),
  pops: describe(v.record(text, long), "The number of rejections at each POP."),
  about: describe(
    v.nullable(v.record(text, text)),
    "The `path`, `country` and `agent` of one rejected request, if the variable DENIED_DETAILS is on.",
  ),
  letInAt: optional(long, "When an operator unblocked the client."),
});
const spans = (unit: string) =>
  list(
    v.array(long),
    `One entry for each ${unit}: its start time, the number of requests, and the number of rejections.`,
  );
const RegionHistory = defineObject<HistoryView>({
  minutes: spans("minute"),
  hours: spans("hour"),
  episodes: list(DenialPeriod, "One entry for each period during which a client was being rejected."),
  rule: optional(text, "The requested rule."),
});
const RegionDecisions = list(
  v.array(v.unknown()),
  "Returned if the call has the parameter `at`. Each row is `[pop, rule, credit, owner, blocked, degraded, rejected]`. The first four numbers count the decisions with that value of `how`, and the last counts all rejections.",
);

const problem = {
  status: describe(integer, "The HTTP status."),
  code: optional(ErrorCode, "The kind of error. Absent in the 404 for a wrong token."),
  detail: describe(text, "An explanation for people. Its wording may change."),
  title: describe(text, "The name of the status."),
  type: describe(text, "Always `about:blank`."),
};

/** No name ends in `Response`, because oapi-codegen uses such names for its own types. */
export const RESPONSE_SCHEMAS = {
  LimitResult: v.union([DecisionResult, BatchResult]),
  ...{ DecisionResult, BatchResult, Decision, Quota, BatchItem, BatchError, CallError },
  SettleResult: defineObject<SettlementResult>({
    found: describe(
      flag,
      "False if the call changed nothing, for example because the reservation was already settled.",
    ),
  }),
  AdjustmentResult: v.object({
    decision: Decision,
    duplicate: describe(
      flag,
      "True if the idempotency key was used before, so that this call changed nothing.",
    ),
  }),
  RecordResult: v.object({ recorded: describe(flag, "Always true.") }),
  UsageResult: v.object({
    rule,
    by: describe(text, "`hour`, `day`, `month` or `period`."),
    from: describe(text, "The start of the report, as ISO 8601."),
    to: describe(text, "The end of the report, which is not included."),
    differs: describe(
      v.nullable(v.array(text)),
      "The periods on which the collectors disagree. The collectors are two Durable Objects that record the same usage. Null if one of them is unreachable.",
    ),
    usage: list(ClientUsage, "One entry for each client and period."),
  }),
  ClientUsage,
  ClientResult: v.object({
    rule,
    found: optional(
      flag,
      "Whether there was anything to reset, unblock or remove in at least one of `accounts`.",
    ),
    accounts,
  }),
  ...{ Account, Override },
  BulkResult: defineObject<BulkChangeResult>({
    reached: describe(integer, "The number of clients that were changed."),
    failed: describe(integer, "The number of clients whose owner did not reply."),
  }),
  BlockPage: defineObject<BlockPage>({ blocks: list(ListedBlock, "The bans."), cursor }),
  OverridePage: defineObject<OverridePage>({ overrides: list(ListedOverride, "The overrides."), cursor }),
  ImportResult: defineObject<ImportResult>({
    imported: describe(integer, "The number of entries that are in force."),
    expired: describe(integer, "The number of entries that were skipped, because they have ended."),
    failed: list(FailedEntry, "The other entries. Import those with the code `unavailable` again."),
  }),
  PruneResult: defineObject<PruneResult>({
    removed: describe(integer, "The number of entries that were deleted."),
    complete: describe(flag, "False if the rule has more inactive entries. Call the route again."),
  }),
  ...{ ListedBlock, ListedOverride, FailedEntry, Rotation },
  FindResult: v.object({
    found: list(Match, "One entry for each rule under which the value is a valid key."),
  }),
  Match,
  ForgetResult: v.object({
    found: ErasedData,
    complete: describe(flag, "False if some rules may still have data of the client."),
    unreached: list(
      UnreachedRule,
      "The rules under which data may remain, because the `key` that you passed is not a complete key for them.",
    ),
  }),
  ...{ ErasedData, UnreachedRule },
  ClaimsResult: v.object({ claims: list(ClaimedClient, "At most 1,000 clients, newest first.") }),
  ClaimedClient,
  RulesResult: v.object({
    rules: list(Rule, "One entry for each rule and plan."),
    changes: describe(
      v.nullable(v.array(RuleChange)),
      "The temporary changes. Null if the hub is unreachable.",
    ),
    details: optional(Deployment, "Only with the parameter `details`."),
  }),
  ...{ Rule, CalendarWindow, Deployment },
  RuleChangeResult: v.object({
    changes: list(RuleChange, "The changes that apply now."),
    replaced: list(RuleChange, "The changes that applied before."),
  }),
  RuleChange,
  HistoryResult: v.object({
    regions: describe(
      v.record(text, v.union([RegionHistory, RegionDecisions])),
      "The history of each region whose hub replied.",
    ),
  }),
  ...{ RegionHistory, RegionDecisions, DenialPeriod },
  HealthResult: v.object({
    ok: describe(flag, "Always true."),
    pop: describe(text, "The POP that served the call."),
    rules: describe(integer, "The number of rules and plans."),
  }),
  Problem: v.object({ ...problem, repeatable }),
  ConfirmationProblem: v.object({
    ...problem,
    confirm: describe(long, "Repeat the call with this number to proceed."),
    clients: describe(integer, "At least this many clients would be rejected immediately."),
    changes: list(RuleChange, "The changes that would be replaced."),
  }),
  ErrorCode,
} satisfies Schemas;
