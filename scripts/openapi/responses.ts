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
import type { DeploymentDetails } from "../../shared/rules/counter-identity.ts";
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
const limit = describe(integer, "The limit that applies to the client.");
const reset = describe(long, "When the quota resets.");
const blockedUntil = describe(
  v.nullable(long),
  "When the client is allowed again. Null if it is not blocked.",
);
const remainingText = "The remaining quota, in units of cost.";

const Quota = defineObject<HttpQuota>({
  ...{ rule, limit, remaining: describe(integer, remainingText), reset },
  resetAt: describe(long, "Like `reset`."),
});

const Decision = defineObject<HttpDecision>({
  success: describe(flag, "Whether the request is allowed."),
  rule: describe(text, "The name of the rule. With several rules, the one that rejected the request."),
  limit,
  remaining: optional(
    integer,
    `${remainingText} Absent if it is unknown: in shadow mode, and below the threshold of a long window.`,
  ),
  reset,
  retryAfter: describe(
    integer,
    "Seconds until a retry may succeed. 0 on success, and if a retry cannot help.",
  ),
  reason: optional(
    v.picklist(["limit", "blocked", "denied", "too-large", "unavailable"]),
    "Why the request is rejected: over the limit, banned, on the `deny` list, a cost that can never fit, or failing closed.",
  ),
  source: describe(
    v.picklist(["local", "owner", "fallback"]),
    "What decided: the isolate, the key's Durable Object, or the rule's `on_failure`.",
  ),
  quotas: optional(v.array(Quota), "The quota under each rule. Only for a request with `all`."),
  receipt: optional(text, "Set if the cost was reserved. Pass it to `settle`."),
  ticket: optional(text, "Pass it to `acquire` within a minute to keep the position in the queue."),
  admitted: describe(flag, "The same as `success`."),
  how: describe(
    v.picklist(["credit", "owner", "blocked", "degraded"]),
    "Like `source`. `credit` and `blocked` are local, and `degraded` is the fallback.",
  ),
  resetAt: optional(
    long,
    "Like `reset`, but absent if `remaining` is, and not the end of the period for an unused calendar quota.",
  ),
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

const Override = v.object({ limit, until: describe(long, "When the override ends.") });

// The omitted fields belong to commands that these routes do not send.
const Account = defineObject<Omit<AccountState, "none" | "remaining" | "retryAt" | "turn">>({
  ...{ rule, key, plan },
  count: describe(integer, "The cost that counts against the limit now."),
  limit,
  resetAt: reset,
  blockedUntil,
  override: describe(v.nullable(Override), "The client's own limit."),
  found: optional(flag, "Whether there was anything to reset, unblock or remove."),
  everywhereBy: optional(long, "When all isolates allow the client again."),
  claimed: describe(flag, "Whether the owner counts the key."),
  claimedBy: describe(text, "The POP that contacted the owner first."),
  lent: optional(integer, "The quota leased to isolates, in addition to `count`."),
  sources: describe(integer, "The number of isolates that the owner tracks."),
  busy: optional(flag, "Whether the owner is under high load."),
  window: describe(long, "The number of the current window."),
  epoch: describe(long, "Increases each time the owner loads the account. 0 without an account."),
  reserved: optional(integer, "Always 0."),
});
const accounts = list(Account, "One account, or one for each plan that has its own counter.");

const CalendarWindow = defineObject<Calendar>({
  unit: describe(text, "`day` or `month`."),
  timeZone: describe(text, "An IANA time zone."),
});

const setting = "As in the rule.";
const Rule = defineObject<RuleSummary>({
  name: rule,
  plan,
  limit: describe(integer, setting),
  windowMs: describe(long, "The length of the window, in milliseconds."),
  calendar: optional(CalendarWindow, "Set for a calendar window."),
  algorithm: describe(text, setting),
  mode: describe(text, setting),
  onFailure: describe(text, setting),
  threshold: describe(integer, "The threshold. For an automatic one, its highest value."),
  excessMax: optional(v.number(), setting),
  lease: optional(v.union([text, v.number()]), setting),
  grace: optional(v.number(), setting),
  strict: optional(v.number(), setting),
  spread: optional(text, setting),
  usage: optional(flag, setting),
  guarantee: describe(text, "A description of the maximum overshoot."),
  version: describe(text, "The id of the rule's counters."),
  variantId: optional(text, "The id of a plan that shares the rule's counters."),
});

const RuleChange = defineObject<AttributedRuleChange>({
  ...{ rule, plan },
  limit: optional(integer, "The new limit."),
  blockForMs: optional(long, "The new ban duration, in milliseconds."),
  mode: optional(text, "`shadow` or `off`."),
  until: describe(long, "When the change ends."),
  who: optional(text, "The name that the operator gave."),
  by: describe(text, "The start of the token's SHA-256 hash."),
  id: describe(long, "A later change has a higher id."),
  ruleVersion: describe(text, "The `variantId` or `version` of the rule."),
  keptUntil: describe(long, "When hubs delete the change."),
});

const Deployment = defineObject<DeploymentDetails>({
  limiters: list(
    v.record(text, v.unknown()),
    "The counter ids of each limiter, for `onecount check` and `onecount ids`.",
  ),
  jurisdiction: optional(text, "The variable JURISDICTION."),
  missingSecrets: list(text, "The secrets that the Worker needs and lacks."),
  problems: list(text, "The problems of the configuration."),
});

const ClaimedClient = defineObject<Claim>({
  ...{ rule, plan, key },
  claimedUntil: describe(v.nullable(long), "When the claim ends."),
  blockedUntil,
});

const Match = defineObject<FoundClient>({
  rule,
  hash,
  key: optional(text, "The key as the rule reads it."),
  accounts: list(Account, "Empty if the owner is unreachable."),
});

const ErasedData = v.object({
  rules: list(text, "The rules under which the client had an account."),
  history: describe(integer, "The number of entries in the history."),
  usage: describe(integer, "The number of days with usage."),
  accuracy: describe(integer, "The number of accuracy samples."),
});
const UnreachedRule = v.object({
  rule,
  key: list(text, "The parts of the rule's key. Repeat the call with a value for each."),
});

const ClientUsage = v.object({
  key,
  from: describe(text, "The start of the period, as ISO 8601."),
  admitted: describe(long, "The cost of the allowed requests."),
  denied: describe(long, "The number of rejected requests."),
});

const DenialPeriod = defineObject<DenialPeriodView>({
  name: rule,
  rule: describe(text, "The `version` of the rule."),
  ...{ key, hash },
  others: list(v.array(text), "The same client under other rules, as pairs of version and hash."),
  limit: optional(integer, "The client's limit, if it differs from the rule's."),
  since: describe(long, "The first rejection."),
  last: describe(long, "The last rejection."),
  denied: describe(long, "The number of rejected requests."),
  perSecond: describe(v.number(), "The current rate of rejections."),
  pops: describe(v.record(text, long), "The rejections by POP."),
  about: describe(
    v.nullable(v.record(text, text)),
    "`path`, `country` and `agent` of one request, with DENIED_DETAILS.",
  ),
  letInAt: optional(long, "When an operator unblocked the client."),
});
const spans = (unit: string) =>
  list(v.array(long), `The start, the requests and the rejections of each ${unit}.`);
const RegionHistory = defineObject<HistoryView>({
  minutes: spans("minute"),
  hours: spans("hour"),
  episodes: list(DenialPeriod, "The periods in which a client was rejected."),
  rule: optional(text, "The requested rule."),
});
const RegionDecisions = list(
  v.array(v.unknown()),
  "With `at`: rows of POP, rule version, the number of decisions for each `how`, and the rejections.",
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
    found: describe(flag, "False if the reservation was already settled or has expired."),
  }),
  RecordResult: v.object({ recorded: describe(flag, "Always true.") }),
  UsageResult: v.object({
    rule,
    by: describe(text, "`hour`, `day` or `month`."),
    from: describe(text, "The start of the report, as ISO 8601."),
    to: describe(text, "The end of the report, which is not included."),
    differs: describe(
      v.nullable(v.array(text)),
      "The periods on which the two collectors disagree. Null if one is unreachable.",
    ),
    usage: list(ClientUsage, "One entry for each client and period."),
  }),
  ClientUsage,
  ClientResult: v.object({ rule, found: optional(flag, "True if it is true for any account."), accounts }),
  ...{ Account, Override },
  BulkResult: defineObject<BulkChangeResult>({
    reached: describe(integer, "The number of clients that were changed."),
    failed: describe(integer, "The number of clients whose owner did not reply."),
  }),
  FindResult: v.object({ found: list(Match, "One entry for each rule that can have the key.") }),
  Match,
  ForgetResult: v.object({
    found: ErasedData,
    complete: describe(flag, "False if some rules may still have data of the client."),
    unreached: list(UnreachedRule, "The rules whose keys could not be derived from the value."),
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
