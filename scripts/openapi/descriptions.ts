/** The texts and examples of the operations that `plugins/api/operations.ts` declares. */
import type { OPERATIONS, OperationName } from "../../plugins/api/operations.ts";
import {
  ACCOUNT,
  ALLOWED,
  buildQuota,
  CHANGE,
  CLIENT,
  HASH,
  NOW,
  RECEIPT,
  REJECTED,
  REQUEST,
  RULE,
} from "./examples.ts";
import type { JsonSchema, Schemas } from "./json-schema.ts";
import { adjustment, anchor, by, key, person, QUERIES, type REQUEST_SCHEMAS, rule, who } from "./requests.ts";
import type { RESPONSE_SCHEMAS } from "./responses.ts";

export interface Content<Name extends string = string> {
  /** The name of a schema, or a schema. The default is the result that the operation declares. */
  readonly schema?: Name | JsonSchema;
  /** The default is `application/json`. */
  readonly type?: string;
  /** Examples by name. */
  readonly examples?: Readonly<Record<string, unknown>>;
}

/** Describes a body whose schema the operation declares. */
export interface DeclaredBody<Field extends PropertyKey = string> extends Content {
  /** The name that the schema gets in the document. */
  readonly schema: string;
  readonly fields: Readonly<Record<Field, string>>;
}

export interface Description<Body = Content | DeclaredBody> {
  readonly summary: string;
  readonly description?: string;
  readonly query?: Schemas;
  readonly body?: Body;
  readonly result: readonly Content<keyof typeof RESPONSE_SCHEMAS>[];
  /** The error statuses other than those that follow from the operation's declaration. */
  readonly errors?: readonly (409 | 501)[];
}

type SharedBody = Content<keyof typeof REQUEST_SCHEMAS>;

/** The type checker reports a field of a declared body that has no description. */
type Descriptions = {
  readonly [Name in OperationName]?: (typeof OPERATIONS)[Name] extends { body: { entries: infer Entries } }
    ? Description<DeclaredBody<keyof Entries>>
    : Description<SharedBody>;
};

const json = <const Name extends string>(schema: Name, example: unknown) => ({
  schema,
  examples: { example },
});
const showResult = (example: unknown): readonly Content<never>[] => [{ examples: { example } }];
const text = (type: string, example: string): Content<never> => ({
  type,
  schema: { type: "string" },
  examples: { example },
});
const STATUS = {
  state: "allowed",
  used: ACCOUNT.count,
  limit: ACCOUNT.limit,
  hasQuota: true,
  bans: [],
  isEnforced: true,
  isExact: true,
};

function showAccount(fields: object = {}, found?: true) {
  const account = { ...ACCOUNT, ...fields, found };
  const { rule, limit, count, blockedUntil } = account;
  const quota = buildQuota(rule, limit, blockedUntil ? 0 : limit - count);
  const decision = blockedUntil
    ? { ...REJECTED, ...quota, reason: "blocked", retryAfter: 3_600 }
    : { ...ALLOWED, ...quota, source: "owner" };
  const ban = blockedUntil && {
    state: "banned",
    hasQuota: false,
    bans: [{ scope: "client", until: blockedUntil }],
  };
  const statuses = [{ ...STATUS, used: count, limit, ...(ban || {}) }];
  return [json("ClientResult", { rule, found, decision, accounts: [account], statuses })];
}

const COUNTING: Descriptions = {
  limit: {
    summary: "Count a request",
    description:
      "Counts a request, and returns the decision whether to allow it. A rejection also has status 200, so read `decision.success`. The body is one request, one request under several rules (`all`), or a batch of independent requests (`requests`). In the response to a batch, each item is a decision or an error.",
    body: {
      schema: "LimitBody",
      examples: {
        single: REQUEST,
        all: { all: [REQUEST, { rule: "team", key: "acme", cost: 5 }] },
        batch: { requests: [REQUEST, { rule: "mial", key: "user-7" }] },
      },
    },
    result: [
      {
        examples: {
          allowed: { decision: ALLOWED },
          rejected: { decision: REJECTED },
          batch: {
            decisions: [
              ALLOWED,
              { error: { code: "unknown-rule", message: 'unknown rule "mial"; the rules are mail, team' } },
            ],
          },
        },
      },
    ],
  },
  peek: {
    summary: "Check a request without counting it",
    description: "Returns the decision that `POST /v1/limit` would make now.",
    body: json("PeekBody", REQUEST),
    result: showResult({ decision: REJECTED }),
  },
  acquire: {
    summary: "Wait for quota and reserve it",
    description:
      "Waits up to `waitMs` until the client has enough quota, and then sets the cost aside as a reservation. Waiting callers are served in order of arrival, worldwide. An allowed decision has a `receipt`. When your work is done, pass that receipt to `POST /v1/settle`.",
    body: json("AcquireBody", { ...REQUEST, waitMs: 5_000 }),
    result: showResult({ decision: { ...ALLOWED, source: "owner", receipt: RECEIPT } }),
  },
  settle: {
    summary: "Report the actual cost of reserved work",
    description:
      "Ends a reservation that `POST /v1/acquire` made, or that `POST /v1/limit` made with `holdMs`. The client is charged the actual cost instead of the reserved cost. A second call with the same receipt changes nothing.",
    body: json("SettleBody", { receipt: RECEIPT, cost: 3 }),
    result: [json("SettleResult", { found: true })],
  },
  record: {
    summary: "Record usage",
    description:
      "Adds an amount to the client's usage report, without counting it against the limit. Use it for work that no rule has counted. A settled reservation is in the report already.",
    body: {
      ...json("RecordRequest", { ...REQUEST, amount: 250 }),
      fields: {
        rule,
        key,
        amount: "The usage to add. A fraction is rounded up.",
        anchor:
          "The date from which the client's billing periods are counted. Pass the same anchor as in the client's requests.",
      },
    },
    result: [json("RecordResult", { recorded: true })],
    errors: [501],
  },
};

const CUSTOMER = { ...REQUEST, rule: "monthly" };
const showQuota = (limit: number, remaining: number) =>
  showResult({
    decision: { ...ALLOWED, ...buildQuota(CUSTOMER.rule, limit, remaining), source: "owner" },
    duplicate: false,
  });

const ADJUSTMENTS: Descriptions = {
  charge: {
    summary: "Charge for work that is done",
    description:
      "Adds `cost` to the client's counter and to its usage report, even if the client is over its limit or banned. The period's quota pays first, and then the client's top-ups and credits. The rest is no debt of the next period.",
    body: {
      ...json("ChargeRequest", { ...CUSTOMER, cost: 250, idempotencyKey: "job-52" }),
      fields: {
        rule,
        key,
        cost: "The cost of the work. A fraction is rounded up.",
        plan: adjustment.plan,
        anchor,
        idempotencyKey: adjustment.idempotencyKey,
      },
    },
    result: showQuota(1_000, 750),
    errors: [501],
  },
  topUp: {
    summary: "Give a client extra quota",
    description:
      "A top-up adds `amount` to the client's limit until its quota next resets. With `carryOver`, it adds credits, which last until they are spent. The rule must have a calendar window, such as `month`, or the algorithm `fixed-window`.",
    body: {
      ...json("TopUpRequest", { ...CUSTOMER, amount: 500, idempotencyKey: "payment-8113" }),
      fields: {
        ...adjustment,
        by,
        amount: "The extra quota, at least 1. With `carryOver`, a negative amount takes credits back.",
        carryOver: "If true, the amount is added to the client's credits.",
        expiresAt:
          "With `carryOver`: when the credits expire, as Unix time in milliseconds or an ISO date. By default, they never expire.",
      },
    },
    result: showQuota(1_500, 500),
  },
  setCount: {
    summary: "Set a client's counter",
    description:
      "Sets how much of its quota the client has used, for example when you migrate from another rate limiter. The call does not change the usage report, and does not trigger a quota warning.",
    body: {
      ...json("SetCountRequest", { ...CUSTOMER, count: 640, idempotencyKey: "migration" }),
      fields: { ...adjustment, count: "The quota that the client has used." },
    },
    result: showQuota(1_000, 360),
  },
  refund: {
    summary: "Refund a cost",
    description:
      "Subtracts `cost` from the client's counter, but not below 0. The usage report shows it as `refunded`.",
    body: {
      ...json("RefundRequest", { ...CUSTOMER, cost: 5, idempotencyKey: "job-52" }),
      fields: {
        ...adjustment,
        cost: "The cost to give back. The default is 1.",
        chargedAt:
          "When the cost was charged, as Unix time in milliseconds or an ISO date. The refund then applies to the period of that charge. By default, it applies to the current period.",
      },
    },
    result: showQuota(1_000, 365),
  },
};

const CLIENTS: Descriptions = {
  inspect: {
    summary: "Inspect a client",
    description:
      "Returns the client's global counter. If the client has a ban or an override, the response shows that too.",
    body: json("ClientRequest", CLIENT),
    result: showAccount(),
  },
  find: {
    summary: "Find a client under all rules",
    description: "Does the same as `POST /v1/inspect`, under every rule for which `key` is a valid key.",
    body: json("FindRequest", { key: CLIENT.key }),
    result: [
      json("FindResult", {
        found: [
          { rule: "login", hash: HASH, key: `ip=${CLIENT.key}`, accounts: [ACCOUNT], statuses: [STATUS] },
        ],
      }),
    ],
  },
  getStatus: {
    summary: "Get the status of several clients",
    description:
      "Says what the next request of each client gets. It usually takes one call to a Durable Object for each client, whereas `POST /v1/inspect` takes ten.",
    body: json("StatusRequest", { clients: [CLIENT] }),
    result: [json("StatusResult", { statuses: [STATUS] })],
  },
  listClaims: {
    summary: "List busy and rejected clients",
    description:
      "Lists the clients that are over their limit, banned or claimed. It also lists up to 256 clients per region that were rejected in the last minute, or in the last five minutes if they still have to wait.",
    query: QUERIES.claims,
    result: [
      json("ClaimsResult", {
        claims: [{ rule: "login", key: HASH, claimedUntil: NOW, blockedUntil: null, bannedUntil: null }],
      }),
    ],
    errors: [501],
  },
  block: {
    summary: "Ban a client",
    description:
      "Rejects all of the client's requests under this rule until the ban ends. A longer ban stays unless you pass `replace`. If it stays, the response has `keptLongerBan`. The key may be a network such as `198.51.100.0/24`. Under the rule `*`, it bans an IP address or a network on the whole site. At most 11,000 networks and site-wide bans can be in force at a time, besides those from code.",
    body: json("BlockRequest", { ...CLIENT, seconds: 3_600, who: "Anna" }),
    result: showAccount({ blockedUntil: NOW + 3_600_000, bannedUntil: NOW + 3_600_000 }),
  },
  unban: {
    summary: "Lift a client's ban",
    description:
      "Lifts a manual or automatic ban, and keeps the counter. A client that is over its limit is still rejected, but its earlier requests cannot earn another ban.",
    body: json("ClientRequest", CLIENT),
    result: showAccount({}, true),
  },
  unblock: {
    summary: "Unblock a client",
    description: "Lifts any ban, and resets the counter. To keep the counter, use `POST /v1/unban`.",
    body: json("ClientRequest", CLIENT),
    result: showAccount({ count: 0 }, true),
  },
  reset: {
    summary: "Reset a client's counter",
    description:
      "Sets the counter to 0, and lifts an automatic ban. The client keeps a manual ban, its override, its top-ups and its credits.",
    body: {
      ...json("ResetRequest", CLIENT),
      fields: {
        rule,
        key,
        by,
        who,
        anchor:
          "A new anchor for the client's billing periods, as an ISO date or Unix time in milliseconds. It applies immediately.",
      },
    },
    result: showAccount({ count: 0 }, true),
  },
  override: {
    summary: "Give a client its own limit",
    description: "Sets or removes an override, which replaces the rule's limit for this client.",
    body: {
      schema: "OverrideBody",
      examples: { set: { ...CLIENT, limit: 100, seconds: 3_600 }, remove: { ...CLIENT, limit: null } },
    },
    result: showAccount({ limit: 100, override: { limit: 100, until: NOW + 3_600_000 } }),
  },
  changeClients: {
    summary: "Ban, unban or reset several clients",
    body: {
      ...json("BulkRequest", {
        what: "block",
        rule: "login",
        keys: [HASH],
        common: { path: "POST /login" },
        seconds: 3_600,
      }),
      fields: {
        rule,
        who,
        what: "`block` bans the clients. `unban` lifts their bans. `reset` resets their counters, and `unblock` does both.",
        keys: "The hashes of the clients' keys.",
        common: "What the clients have in common, for the audit log.",
        seconds: "How long the bans last. Required if `what` is `block`.",
        replace:
          "Replaces the current bans, even those that would last longer. Only allowed if `what` is `block`.",
        reason:
          "Why the clients are banned. A long reason is shortened to 200 characters. Only allowed if `what` is `block`.",
      },
    },
    result: [json("BulkResult", { reached: 1, failed: 0 })],
  },
  forget: {
    summary: "Erase a person's data",
    description:
      "Erases what Onecount stores about one client, under one rule or under all. For all rules, the call fails and erases nothing if the key has credits under any of them. If `complete` is false in the response, some data may remain.",
    body: {
      ...json("ForgetRequest", { rule: CLIENT.rule, key: CLIENT.key }),
      fields: {
        key: person,
        rule: 'The rule under which the client is erased, including its credits. `"*"` erases the key under all rules, even where it stands for another client, such as team 42 beside user 42.',
        who,
      },
    },
    result: [
      json("ForgetResult", {
        found: { rules: ["login"], history: 2, usage: 0, accuracy: 0 },
        complete: true,
        unreached: [],
      }),
    ],
    errors: [501],
  },
};

const LISTED_CLIENT = {
  rule: "login",
  key: null,
  label: null,
  hash: HASH,
  hashId: "7be35a68c1e04d7f",
  by: "3f9a61c2",
  who: "Anna",
  at: NOW,
};
const ENTRY = { ...LISTED_CLIENT, until: "forever" };

const LISTS: Descriptions = {
  listBlocks: {
    summary: "List manual bans",
    description:
      "Returns one page of the current bans that an operator or your code has set. Automatic bans, which a rule sets with `block_for`, are not listed.",
    query: QUERIES.list,
    result: [json("BlockPage", { blocks: [ENTRY], cursor: null })],
  },
  listOverrides: {
    summary: "List overrides",
    description: "Returns one page of the current overrides.",
    query: QUERIES.list,
    result: [json("OverridePage", { overrides: [{ ...ENTRY, limit: 100 }], cursor: null })],
  },
  listCredits: {
    summary: "List credits",
    description:
      "Returns one page of the clients that have or owe credits. A page has at most 50 entries, and can be empty although more pages follow.",
    query: QUERIES.list,
    result: [
      json("CreditPage", {
        credits: [{ ...LISTED_CLIENT, lots: [{ amount: 500, until: "forever" }], owed: 0 }],
        cursor: null,
      }),
    ],
  },
  importEntries: {
    summary: "Import bans and overrides",
    description:
      "Sets up to 100 bans, overrides and balances of credits in one call. You can send a response of `GET /v1/blocks`, `GET /v1/overrides` or `GET /v1/credits` unchanged. If one entry fails, the others are still imported, so check `failed` in the response. An import never shortens a ban. It moves the current balance of an inactive counter to the active one, and lists the balances that it skips or restores in `skipped` and `warnings`. It is safe to repeat.",
    body: json("ImportRequest", {
      blocks: [{ ...CLIENT, until: "forever" }],
      overrides: [{ ...REQUEST, limit: 100, until: "forever" }],
    }),
    result: [json("ImportResult", { imported: 2, expired: 0, failed: [] })],
  },
  listPreviousHashes: {
    summary: "Hash keys with the earlier secrets",
    description:
      "Returns the hashes that keys had under `KEY_SECRET_PREVIOUS` and the other earlier secrets, so that you can fill in the keys of inactive entries.",
    body: {
      ...json("PreviousHashesRequest", { rule: "login", keys: ["203.0.113.9"] }),
      fields: {
        rule: "The rule of the entries, or `*` for site-wide bans. A rule that no longer exists has no hashes.",
        keys: "The clients' keys, such as IP addresses or user ids.",
      },
    },
    result: [
      json("PreviousHashesResult", {
        hashes: [{ key: "ip=203.0.113.9", hash: "5f1c0e7a9b3d4c26a8e1f07d2b6c9a43" }],
      }),
    ],
  },
  getDerivedSecret: {
    summary: "Get the derived secret",
    description:
      "Returns the secret that a Worker without `KEY_SECRET` derives from its Durable Object namespace. Save it with your exports. To import them into a new namespace, set `KEY_SECRET` to it there. Anyone who has the secret can find the key of a hash by trying candidates.",
    result: [json("DerivedSecret", { secret: null })],
  },
  prune: {
    summary: "Delete inactive bans and overrides",
    description:
      "Deletes up to 50 inactive bans and 50 inactive overrides, as `GET /v1/blocks` defines them.",
    body: {
      ...json("PruneRequest", { rule: "login" }),
      fields: {
        rule: "The name that the rule had when the bans and overrides were set.",
        who,
      },
    },
    result: [json("PruneResult", { removed: 12, complete: true })],
  },
};

const RULES: Descriptions = {
  listRules: {
    summary: "List the rules",
    query: QUERIES.rules,
    result: [json("RulesResult", { rules: [RULE], changes: [] })],
  },
  changeRule: {
    summary: "Change a rule temporarily",
    description:
      "Changes a rule's limit, ban duration or mode for `seconds`, without a deployment. The change applies to all clients, and they keep their counters. It replaces any earlier temporary change of the rule. A limit above 0 does not apply to plans with another window, unless `plan` names one.",
    body: {
      schema: "RuleChangeRequest",
      examples: { change: { limit: 10, seconds: 3_600, who: "Anna" }, end: { seconds: 0, who: "Anna" } },
    },
    result: [json("RuleChangeResult", { changes: [CHANGE], replaced: [] })],
    errors: [409],
  },
};

const [from, to] = ["2026-12-01T00:00:00Z", "2026-12-23T17:00:00Z"];
const USAGE_HASH = "5d1c0a7e93b4f286";
const usageResult = [
  json("UsageResult", {
    rule: "mail",
    by: "month",
    from,
    to,
    differs: [],
    usage: [
      {
        key: "key=user-42",
        hash: USAGE_HASH,
        from,
        allowed: 48_210,
        rejected: 12,
        refunded: 10,
        prepaid: 200,
        overage: 0,
        billable: 48_000,
      },
    ],
  }),
  text(
    "text/csv",
    `key,from,admitted,denied,pending,differs,hash,refunded,prepaid,overage,billable,incomplete\r\nkey=user-42,${from},48210,12,0,false,${USAGE_HASH},10,200,0,48000,false\r\n`,
  ),
];
const liveResult = [text("text/event-stream", `data: {"kind":"beat","at":${NOW}}\n\n`)];

const MONITORING: Descriptions = {
  getUsage: {
    summary: "Report usage",
    query: QUERIES.usage,
    result: usageResult,
    errors: [501],
  },
  queryUsage: {
    summary: "Report usage, with the key in the body",
    body: json("UsageRequest", { ...REQUEST, by: "month" }),
    result: usageResult,
    errors: [501],
  },
  getHistory: {
    summary: "Report past requests and rejections",
    query: QUERIES.history,
    result: [
      json("HistoryResult", {
        regions: { weur: { minutes: [[NOW - 40_000, 1_200, 35]], hours: [], episodes: [] } },
      }),
    ],
    errors: [501],
  },
  streamEvents: {
    summary: "Stream events",
    description:
      "Streams the Server-Sent Events that the dashboard displays, for up to 10 minutes. The sample shows a keep-alive event.",
    query: QUERIES.live,
    result: liveResult,
    errors: [501],
  },
  streamClient: {
    summary: "Stream events, and follow one client",
    body: json("LiveRequest", CLIENT),
    result: liveResult,
    errors: [501],
  },
  getMetrics: {
    summary: "Scrape metrics",
    result: [text("application/openmetrics-text", 'onecount_hub_up{region="weur"} 1\n# EOF\n')],
    errors: [501],
  },
  getHealth: {
    summary: "Check the token and the configuration",
    result: [json("HealthResult", { ok: true, pop: "LHR", rules: 3 })],
  },
  getOpenApi: {
    summary: "Get the OpenAPI document",
    result: [{ schema: { type: "object" } }],
  },
};

/** The descriptions by tag, in the order of the document. */
export const DESCRIPTIONS: Readonly<Record<string, Descriptions>> = {
  counting: COUNTING,
  clients: { ...CLIENTS, ...ADJUSTMENTS },
  lists: LISTS,
  rules: RULES,
  monitoring: MONITORING,
};
