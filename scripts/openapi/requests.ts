/** The request bodies and query strings of the HTTP API: the Worker's own validators, with a description of each field. */

import * as v from "valibot";
import {
  refundSchema,
  resetSchema,
  setCountSchema,
  topUpSchema,
} from "../../plugins/api/adjustment-schemas.ts";
import {
  blockEntrySchema,
  importSchema,
  listQuerySchema,
  overrideEntrySchema,
  pruneSchema,
} from "../../plugins/api/list-schemas.ts";
import {
  claimsQuerySchema,
  hashQuerySchema,
  historyQuerySchema,
  liveQuerySchema,
  periodQuerySchema,
  usageQuerySchema,
} from "../../plugins/api/query-schemas.ts";
import { DURATION_PATTERN } from "../../shared/rules/rule-schema.ts";
import {
  acquireRequestSchema,
  batchSchema,
  blockSchema,
  bulkChangeSchema,
  clientSchema,
  countedRequestSchema,
  forgetRequestSchema,
  keySchema,
  limitRequestSchema,
  multiRuleSchema,
  overrideSchema,
  ruleChangeSchema,
  settlementSchema,
  usageRecordSchema,
} from "../../worker/calls/request-schemas.ts";
import { describe, describeFields, type Schemas, toValibot } from "./json-schema.ts";

/** The validator of a list checks its length, and leaves the items to a second validator. This combines the two. */
const withItems = (list: typeof batchSchema.entries.requests, item: v.GenericSchema) =>
  toValibot({ ...list, pipe: [v.array(item), ...list.pipe.slice(1)] } as typeof list);

const rule = "The name of a rule.";
const key = "The client, such as an IP address or a user ID.";
const who = "Your name, for the audit log.";
const by = "Set it to `hash` if `key` holds the hash of a key instead of the key itself.";
const cost = "How many requests this one counts as. The default is 1. A fraction is rounded up.";
const plan = "The client's plan, for a rule with plans.";
const anchor =
  "The start of the client's subscription, as an ISO date or Unix time in milliseconds. With `2026-03-15`, a monthly quota resets on the 15th. The default is the value that you last passed for this client. Only for rules with a calendar window.";
const counted = { rule, key, cost, plan, anchor };

const LimitRequest = v.strictObject(
  describeFields(countedRequestSchema, {
    ...counted,
    cost: `${cost} It cannot be 0. A negative cost is a refund, and needs ADMIN_TOKEN.`,
    holdMs:
      "Reserves the cost until you call `settle`, for at most this many milliseconds. The cost must be positive.",
    drain:
      "If true, a request whose cost does not fit is rejected but still uses up the remaining quota. It cannot be combined with `holdMs`.",
  }),
);
const { holdMs: _, ...ruleFields } = limitRequestSchema.entries;
const RuleRequest = v.strictObject(describeFields({ entries: ruleFields }, counted));
const MultiRuleRequest = v.strictObject({
  all: describe(
    withItems(multiRuleSchema.entries.all, RuleRequest),
    "One entry for each rule. Either all rules allow the request, or none counts it.",
  ),
});
const buildBatch = (item: v.GenericSchema) =>
  v.strictObject({
    requests: describe(withItems(batchSchema.entries.requests, item), "Each request is decided on its own."),
  });
const LimitBatchItem = v.union([LimitRequest, MultiRuleRequest]);
const LimitBatch = buildBatch(LimitBatchItem);
const PeekBatchItem = v.union([RuleRequest, MultiRuleRequest]);
const PeekBatch = buildBatch(PeekBatchItem);

const client = describeFields(clientSchema, { rule, key, by, who });
const block = describeFields(blockSchema, {
  seconds: "How long the ban lasts. `forever` makes it permanent.",
});
const override = describeFields(overrideSchema, {
  limit: "The client's own limit. 0 rejects every request.",
  seconds: "How long the override lasts. `forever` makes it permanent.",
});
const OverrideRequest = v.strictObject({ ...client, ...override });
const OverrideRemoval = v.strictObject({ ...client, limit: describe(v.null(), "Removes the override.") });

const ruleChange = describeFields(ruleChangeSchema, {
  seconds:
    "How long the change lasts. To end the current change, pass 0 and omit `limit`, `block_for` and `mode`.",
  limit: "The new limit.",
  block_for: 'A ban duration from "1s" to "30d". It cannot be shorter than the rule\'s own `block_for`.',
  mode: "`shadow` counts requests but rejects none. `off` does not count them either.",
  plan: "Changes only this plan.",
  who,
  confirm: "The number from a 409 response, or `true` to proceed in any case.",
});

const adjustment = {
  ...{ rule, key, anchor, who },
  plan: "The client's plan. The default is the plan of its latest request.",
  idempotencyKey:
    "Identifies the call, for example by a payment's id. A repeated call with the same value changes nothing. You can also send it as the header `Idempotency-Key`.",
};

const usageQuery = {
  ...describeFields(usageQuerySchema, {
    rule: "The name of a rule with `usage = true`.",
    key: "Reports only this client.",
    format: "The format of the response. The default is `json`.",
    anchor:
      "The anchor that the requests of `key` have. The report then follows that client's billing periods.",
    at: "Any time in the one period to report. It cannot be combined with `from` or `to`.",
  }),
  ...describeFields(periodQuerySchema, {
    from: "The start, as ISO 8601, an HTTP date or Unix time in milliseconds. The default is the start of this month.",
    to: "The end, which is not included. The default is now.",
    by: "How much time each row covers: an `hour`, `day` or `month` in UTC, or one `period` of the rule's calendar window. With `anchor` or `at`, the default is `period`. Without them, it is `day`.",
  }),
};
const person = "A key such as `ip=203.0.113.9`, or only its value, such as `203.0.113.9`.";

const entry = {
  rule,
  plan: "Ignored.",
  key: "The client. Without it, the entry needs `hash` and `hashId`.",
  label: "The `label` of an exported entry.",
  hash: "The hash of an exported entry.",
  hashId:
    "The `hashId` of an exported entry. The hash is used only if KEY_SECRET and the rule's id are the same as in the export.",
  until: "The end: `forever`, Unix time in milliseconds, or a time in ISO 8601.",
  by: "What set the entry. The default is the start of your token's SHA-256 hash.",
  who: "The author of the entry.",
  at: "When the entry was set. The default is now.",
};
const ImportedBlock = v.strictObject(describeFields(blockEntrySchema, entry));
const ImportedOverride = v.strictObject(
  describeFields(overrideEntrySchema, {
    ...entry,
    limit: "The client's own limit. 0 rejects every request.",
  }),
);
const listEntries = (item: v.GenericSchema, description: string) =>
  describe(v.exactOptional(withItems(importSchema.entries.blocks.wrapped, item)), description);

export const REQUEST_SCHEMAS = {
  LimitBody: v.union([LimitRequest, MultiRuleRequest, LimitBatch]),
  PeekBody: v.union([RuleRequest, MultiRuleRequest, PeekBatch]),
  ...{ LimitRequest, RuleRequest, MultiRuleRequest, LimitBatch, LimitBatchItem, PeekBatch, PeekBatchItem },
  AcquireRequest: v.strictObject(
    describeFields(acquireRequestSchema, {
      ...counted,
      holdMs:
        "If it is not settled, the reservation is charged in full after this many milliseconds. The default is 2 minutes.",
      waitMs: "The longest wait, in milliseconds. The default is 0.",
      ticket:
        "The ticket of an earlier decision, which keeps your position in the queue. You can also pass your own, of 16 random lowercase hex digits, to make the call safe to repeat.",
    }),
  ),
  SettleRequest: v.strictObject(
    describeFields(settlementSchema, {
      receipt: "The receipt of a decision.",
      cost: "The actual cost. The default is the reserved cost.",
    }),
  ),
  RecordRequest: v.strictObject(
    describeFields(usageRecordSchema, {
      rule,
      key,
      amount: "The usage to add. A fraction is rounded up.",
      anchor: "The anchor that the client's requests have.",
    }),
  ),
  TopUpRequest: v.strictObject(
    describeFields(topUpSchema, { ...adjustment, amount: "The quota to add until the current period ends." }),
  ),
  SetCountRequest: v.strictObject(
    describeFields(setCountSchema, { ...adjustment, count: "The quota that the client has used." }),
  ),
  RefundRequest: v.strictObject(
    describeFields(refundSchema, { ...adjustment, plan, cost: "The cost to give back. The default is 1." }),
  ),
  UsageRequest: v.object(usageQuery),
  ClientRequest: v.strictObject(client),
  ResetRequest: v.strictObject(
    describeFields(resetSchema, {
      rule,
      key,
      by,
      who,
      anchor:
        "The client's new anchor, as an ISO date or Unix time in milliseconds. It applies immediately. Without it, the client keeps its anchor.",
    }),
  ),
  BlockRequest: v.strictObject({ ...client, ...block }),
  OverrideBody: v.union([OverrideRequest, OverrideRemoval]),
  ...{ OverrideRequest, OverrideRemoval },
  BulkRequest: v.strictObject(
    describeFields(bulkChangeSchema, {
      ...{ rule, who },
      what: "The action.",
      keys: "The hashes of the clients' keys.",
      common: "What the clients have in common, for the audit log.",
      seconds: "How long the ban lasts. `block` requires it.",
    }),
  ),
  RuleChangeRequest: v.strictObject({
    ...ruleChange,
    // The validator parses the duration with a function.
    block_for: v.pipe(ruleChange.block_for as v.GenericSchema, v.metadata({ pattern: DURATION_PATTERN })),
  }),
  FindRequest: v.object(describeFields(keySchema, { key: person })),
  ForgetRequest: v.strictObject(describeFields(forgetRequestSchema, { key: person, who })),
  ImportRequest: v.strictObject({
    blocks: listEntries(ImportedBlock, "The bans. Both lists together can have up to 100 entries."),
    overrides: listEntries(ImportedOverride, "The overrides."),
    ...describeFields(
      { entries: { cursor: importSchema.entries.cursor, who: importSchema.entries.who } },
      {
        cursor: "Ignored, so that you can send a page of a list unchanged.",
        who: "Your name, for the audit log and for entries that have no author.",
      },
    ),
  }),
  ...{ ImportedBlock, ImportedOverride },
  PruneRequest: v.strictObject(
    describeFields(pruneSchema, { rule: "The rule name that the entries were set under.", who }),
  ),
  BlockTerms: v.strictObject(block),
  OverrideTerms: v.strictObject(override),
} satisfies Schemas;

const hashQuery = describeFields(hashQuerySchema, { by });
const oneRule = "Reports only this rule.";

export const QUERIES = {
  usage: usageQuery,
  hash: hashQuery,
  claims: describeFields(claimsQuerySchema, { rule: oneRule }),
  list: describeFields(listQuerySchema, {
    rule: oneRule,
    cursor: "The `cursor` of the previous page.",
    limit: "The maximum number of entries, from 1 to 1,000. The default is 100.",
    inactive:
      "With `true`, lists the inactive entries instead. An entry is inactive if its rule was removed, if an edit has reset the counters of its rule, or if KEY_SECRET has changed.",
  }),
  history: describeFields(historyQuerySchema, {
    from: "The start, as Unix time in milliseconds.",
    at: "Without `at`, the response has totals by minute and by hour. Pass the start time of one of them to get its counts for each POP and rule. If a minute and an hour both start then, you get the minute.",
    rule: oneRule,
  }),
  live: {
    ...describeFields(liveQuerySchema, { rule: "With `key`, selects a client to follow.", key }),
    ...hashQuery,
  },
  // The route only checks whether the parameter is present.
  rules: { details: describe(v.exactOptional(v.string()), "Any value adds `details` to the response.") },
} satisfies Record<string, Schemas>;

export const PATH_PARAMETERS: Schemas = describeFields(
  { entries: { rule: clientSchema.entries.rule, key: clientSchema.entries.key } },
  { rule, key },
);
