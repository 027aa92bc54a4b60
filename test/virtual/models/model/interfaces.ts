/** How each interface takes an operation, and how it presents the model's outcome. */

import { callApi } from "../../support/requests.ts";
import { Accepted, anyOfType, between, either, oneOf } from "./compare.ts";
import type { ModelIsolate } from "./deployment.ts";
import { type Account, type Decision, FOREVER, type Operation, type Outcome } from "./model.ts";
import { HOLD_MS, HOUR, MODEL_RULES, type Plan, type RuleName } from "./rules.ts";

export type Interface = "library" | "middleware" | "binding" | "http";

/**
 * The only differences between the interfaces, as `worker/operations/front-ends.ts` lists them. The first two affect the
 * calls of this test. The others concern input that it does not send, such as the option `limit`.
 */
export const DIFFERENCES = {
  code: {
    costOfZero: "peek",
    waitsForBan: true,
    keepsLastLimit: false,
    keepsQueuePosition: false,
    isOperator: false,
    toleratesConcurrencyLimit: false,
  },
  api: {
    costOfZero: "invalid",
    waitsForBan: false,
    keepsLastLimit: true,
    keepsQueuePosition: true,
    isOperator: true,
    toleratesConcurrencyLimit: false,
  },
} as const;

/** The service binding accepts the values that the limiter's methods accept. */
const getDifferences = (via: Interface) =>
  via === "binding"
    ? { ...DIFFERENCES.api, costOfZero: DIFFERENCES.code.costOfZero }
    : DIFFERENCES[via === "http" ? "api" : "code"];

export interface Call {
  readonly via: Interface;
  readonly isolate: number;
  readonly rule: RuleName;
  readonly key: string;
  readonly operation: Operation;
  /** For `settle`. */
  readonly receipt?: string | undefined;
}

/** Returns the operation that a call stands for, or `undefined` if its interface refuses it. */
export function interpret({ via, rule, operation }: Call): Operation | undefined {
  const { costOfZero } = getDifferences(via);
  if (operation.kind !== "limit" || via === "middleware") {
    return operation;
  }
  const { cost, plan } = operation;
  // Only a middleware knows when the work ends, and can release the slot.
  if (MODEL_RULES[rule].kind === "concurrent") {
    return undefined;
  }
  if (cost === 0) {
    return costOfZero === "peek" ? { kind: "peek", cost: 1, plan } : undefined;
  }
  return cost > 0 ? operation : undefined;
}

const AMOUNT_FIELDS = { refund: "cost", topUp: "amount", setCount: "count" } as const;
const ROUTES: Readonly<Record<string, string>> = { topUp: "top-up", setCount: "set-count" };

/** Returns the method and its arguments. */
function toLibraryCall({ rule, key, operation, receipt }: Call): readonly [string, ...unknown[]] {
  switch (operation.kind) {
    case "limit":
    case "peek":
      return [operation.kind, rule, key, { cost: operation.cost, plan: operation.plan }];
    case "reserve":
      return ["reserve", rule, key, { cost: operation.cost, plan: operation.plan, hold: HOLD_MS / 1_000 }];
    case "settle":
      return operation.cost === undefined ? ["settle", receipt] : ["settle", receipt, operation.cost];
    case "refund":
    case "topUp":
    case "setCount": {
      const { kind, amount, plan, idempotencyKey } = operation;
      const options = { plan, idempotencyKey };
      return kind === "refund"
        ? [kind, rule, key, { ...options, cost: amount }]
        : [kind, rule, key, amount, options];
    }
    case "block":
      return ["block", rule, key, operation.seconds, { replace: operation.replace }];
    case "override":
      return ["override", rule, key, operation.limit, operation.seconds];
    default:
      return [operation.kind, rule, key];
  }
}

/** Returns the binding's method, the route's body, and the binding's arguments unless it takes that body. */
function toApiCall({ rule, key, operation, receipt }: Call): readonly [string, object, unknown[]?] {
  switch (operation.kind) {
    case "limit":
    case "peek":
      return [operation.kind, { rule, key, cost: operation.cost, plan: operation.plan }];
    case "reserve":
      return ["acquire", { rule, key, cost: operation.cost, plan: operation.plan, holdMs: HOLD_MS }];
    case "settle":
      return ["settle", { receipt, cost: operation.cost }];
    case "refund":
    case "topUp":
    case "setCount": {
      const { kind, amount, plan, idempotencyKey } = operation;
      return [kind, { rule, key, [AMOUNT_FIELDS[kind]]: amount, plan, idempotencyKey }];
    }
    case "block": {
      const { seconds, replace } = operation;
      return ["block", { rule, key, seconds, replace }, [rule, key, seconds, { replace }]];
    }
    case "override": {
      const { limit, seconds } = operation;
      return ["override", { rule, key, limit, seconds }, [rule, key, { limit, seconds }]];
    }
    case "removeOverride":
      return ["override", { rule, key, limit: null }, [rule, key, null]];
    default:
      return [operation.kind, { rule, key }, [rule, key]];
  }
}

export interface Reply {
  readonly status: number;
  readonly retryAfter: string | null;
  readonly body: unknown;
}

/** Presents the result of a method as an HTTP response would. */
const callMethod = (target: object, method: string, args: unknown[]): Promise<Reply> =>
  Reflect.get(
    target,
    method,
  )(...args).then(
    (result: unknown) => ({ status: 200, retryAfter: null, body: JSON.parse(JSON.stringify(result)) }),
    ({ code, message }: Error & { code: string }) => ({
      status: 400,
      retryAfter: null,
      body: { code, message },
    }),
  );

export async function send(isolate: ModelIsolate, call: Call): Promise<Reply> {
  const { via, rule, key, operation } = call;
  if (via === "middleware") {
    const { cost, plan } = operation as { cost: number; plan: Plan };
    const headers = { "x-api-key": key, "x-cost": `${cost}`, ...(plan && { "x-plan": plan }) };
    const response = await isolate.fetch(`/${rule}`, { headers });
    return {
      status: response.status,
      retryAfter: response.headers.get("Retry-After"),
      body: await response.json(),
    };
  }
  if (via === "library") {
    const [method, ...args] = toLibraryCall(call);
    return callMethod(isolate.limiter, method, args);
  }
  const [method, fields, args = [fields]] = toApiCall(call);
  if (via === "binding") {
    return callMethod(isolate.service, method, args);
  }
  const { status, headers, body } = await callApi(isolate, `/v1/${ROUTES[method] ?? method}`, fields);
  return { status, retryAfter: headers.get("Retry-After"), body };
}

/** What the model cannot know about a call. The model's clock stands still between two moves, and the Workers' does not. */
export interface Observed {
  readonly sentAt: number;
  readonly receivedAt: number;
  /** How much later than the model's time a reported time can be. */
  readonly lagMs: number;
  /** True if the reply says that the isolate has decided by itself. */
  readonly isLocal: boolean;
  /** The reply's field `retryAfter`, which its other forms must equal. */
  readonly retryAfter: number | undefined;
}

/** A period ends on the full hour, and is reported exactly. No other time of this test is a full hour. */
function getTimeRange(
  time: number,
  { rule, operation }: Call,
  success: boolean,
  { lagMs }: Observed,
): [number, number] {
  // A permanent end is any time in the year 9999.
  if (time === FOREVER) {
    return [time - lagMs, Date.UTC(10_000, 0)];
  }
  // An isolate computes the time of a rejection from a duration in the owner's reply.
  if (operation.kind === "limit" && !success) {
    return [time - lagMs, time + lagMs];
  }
  const isPeriodEnd = time % HOUR === 0 && MODEL_RULES[rule].kind !== "concurrent";
  return [time, isPeriodEnd ? time : time + lagMs];
}

const MAY_WARN = new Accepted(
  "no warning, or that of an unused key",
  (value) => value === undefined || `${value}`.startsWith("no usage is known"),
);

const NOTHING_REFUNDED = new Accepted("the warning of a refund without effect", (value) =>
  `${value}`.startsWith("nothing was refunded"),
);

const TOP_UP_WAITS = new Accepted("the warning of a top-up under a limit of 0", (value) =>
  `${value}`.includes("limit is 0"),
);

/** Returns the whole reply that a call must get. */
export function buildExpectation(call: Call, plan: Plan, outcome: Outcome, observed: Observed): object {
  const { via, rule, operation } = call;
  const { decision, account, found, duplicate, keptLongerBan } = outcome;
  const createReply = (body: unknown) => ({ status: 200, retryAfter: null, body });
  if (outcome.isInvalid) {
    return { status: 400, retryAfter: null, body: describeError(via) };
  }
  if (decision === undefined) {
    return createReply(via === "library" ? found : { found });
  }

  const result = describeResult(call, decision, observed);
  if (via === "middleware") {
    const header = decision.retryAt === undefined ? null : `${observed.retryAfter}`;
    return { status: decision.success ? 200 : 429, retryAfter: header, body: result };
  }
  const named = {
    ...result,
    ...(outcome.isIneffective && { warning: NOTHING_REFUNDED }),
    ...(operation.kind === "topUp" && decision.limit === 0 && { warning: TOP_UP_WAITS }),
  };
  const isUnban = operation.kind === "unban";
  const extra = operation.kind === "limit" ? {} : { duplicate, keptLongerBan };
  const state = account && describeAccount(call, plan, decision, account, found, observed);
  // An operator is warned about a ban if no request is known to have used the counter.
  const warning = operation.kind === "block" && account?.count === 0 ? MAY_WARN : undefined;
  if (via === "http") {
    return createReply({
      decision: named,
      warning,
      ...extra,
      ...(state && { rule, found, accounts: [state] }),
      ...(account && { statuses: [describeStatus(call, decision, account, observed)] }),
    });
  }
  if (via === "binding" && state !== undefined && !isUnban) {
    return createReply([{ ...state, ...result, warning, keptLongerBan, quotas: named.quotas }]);
  }
  return createReply({ ...named, ...extra, ...(isUnban && { found }) });
}

function describeError(via: Interface): unknown {
  const message = anyOfType("string");
  if (via === "http") {
    return new Accepted("a bad request", (body) => JSON.stringify(body).includes('"bad-request"'));
  }
  return { code: via === "library" ? "invalid-argument" : "bad-request", message };
}

function describeResult(call: Call, decision: Decision, observed: Observed) {
  const { rule, operation } = call;
  const { success, limit, remaining, used, retryAt, reason } = decision;
  const { kind, longestPeriodMs } = MODEL_RULES[rule];
  const getRange = (time: number): [number, number] => {
    const [from, to] = getTimeRange(time, call, success, observed);
    // An isolate knows whether a cost fits when a ban ends. If it does not, the isolate can only estimate the time.
    const banEnd = observed.isLocal ? decision.earlierBanEnd : undefined;
    return banEnd === undefined
      ? [from, to]
      : [Math.min(from, banEnd - observed.lagMs), Math.max(to, banEnd + observed.lagMs) + longestPeriodMs];
  };
  const resets = decision.resets.map((time) => {
    const [from, to] = getRange(time);
    // A slot can be released at any time, and an isolate may not know the usage of a client whose cost can never fit.
    const mayBeSooner = kind === "concurrent" || (observed.isLocal && reason === "too-large");
    return between(mayBeSooner ? observed.sentAt : from, to);
  });
  // The manual calls the remaining quota in a local result an estimate. Any other must be exact.
  const isEstimate = observed.isLocal && !success && (reason === "limit" || reason === "too-large");
  const quota = {
    rule,
    limit,
    remaining: isEstimate ? between(0, limit) : remaining,
    used: observed.isLocal ? undefined : used,
    reset: either(resets),
  };
  const [earliest, latest] = getRange(retryAt ?? 0);
  const getWait = (from: number, to: number): number => Math.max(1, Math.ceil((to - from) / 1_000));
  // An isolate may repeat the owner's rejection, and may refund a cost that only it knows of.
  const mayBeLocal =
    operation.kind === "refund" || (operation.kind === "limit" && (!success || operation.cost < 0));
  return {
    success,
    ...quota,
    retryAfter:
      retryAt === undefined
        ? 0
        : between(getWait(observed.receivedAt, earliest), getWait(observed.sentAt, latest)),
    reason,
    source: mayBeLocal ? oneOf("owner", "local") : "owner",
    quotas: [quota],
    // Whether they are sent depends on the remaining quota. `to-response.test.ts` compares them with a middleware's.
    headers: new Accepted("no headers, or a policy with the client's limit", (value) => {
      const policy = (value as Record<string, string> | undefined)?.["RateLimit-Policy"];
      return policy === undefined || policy.startsWith(`"${rule}";q=${limit};`);
    }),
    receipt: operation.kind === "reserve" && success ? anyOfType("string") : undefined,
  };
}

function describeAccount(
  call: Call,
  plan: Plan,
  { limit }: Decision,
  { count, topUp, resetAt, blockedUntil, bannedUntil, override }: Account,
  found: Outcome["found"],
  observed: Observed,
): object {
  const { rule, operation } = call;
  const toTime = (time: number | null) => time && between(...getTimeRange(time, call, true, observed));
  return {
    rule,
    plan,
    count,
    limit,
    topUp: topUp || undefined,
    resetAt: toTime(resetAt),
    blockedUntil: toTime(blockedUntil),
    bannedUntil: toTime(bannedUntil),
    override: override && { limit: override.limit, until: toTime(override.until) },
    found,
    lent: 0,
    // These describe the protocol and the machine's load, and are meant for debugging.
    everywhereBy: operation.kind === "reset" || operation.kind === "unban" ? anyOfType("number") : undefined,
    key: anyOfType("string"),
    claimed: anyOfType("boolean"),
    claimedBy: anyOfType("string"),
    sources: anyOfType("number"),
    busy: anyOfType("boolean"),
    window: anyOfType("number"),
    epoch: anyOfType("number"),
  };
}

/** The status must agree with the decision that the client's next request gets. */
function describeStatus(
  call: Call,
  { success, limit }: Decision,
  { count, resetAt, blockedUntil, bannedUntil, override }: Account,
  observed: Observed,
): object {
  const getRange = (time: number) => getTimeRange(time, call, true, observed);
  const allowedState = count / limit >= 0.8 ? "near" : "allowed";

  // A status is valid until something ends, and at most for half of the time until the usage has expired.
  const ends = [blockedUntil, bannedUntil, override?.until].flatMap((time) =>
    time && time !== FOREVER ? [getRange(time)] : [],
  );
  if (count > 0) {
    const [from, to] = getRange(resetAt);
    const getMiddle = (now: number, end: number): number =>
      now + Math.max(5_000, Math.floor((end - now) / 2));
    ends.push([getMiddle(observed.sentAt, from), getMiddle(observed.receivedAt, to)]);
  }

  return {
    state: bannedUntil ? "banned" : success ? allowedState : "at-limit",
    used: count,
    limit,
    hasQuota: success,
    retryAt: blockedUntil ? between(...getRange(blockedUntil)) : undefined,
    bans: bannedUntil ? [{ scope: "client", until: between(...getRange(bannedUntil)) }] : [],
    isEnforced: true,
    isExact: false,
    changesAt:
      ends.length > 0
        ? between(Math.min(...ends.map(([from]) => from)), Math.min(...ends.map(([, to]) => to)))
        : undefined,
  };
}
