/** The methods of a limiter that name a rule and a key. They validate their arguments, and call the operations in `calls/`. */

import type { Env } from "../../platform/env.ts";
import { sleep } from "../../platform/timer.ts";
import { FOREVER } from "../../shared/forever.ts";
import type { Client } from "../../shared/isolate/client.ts";
import { parseTag } from "../../shared/keys/key.ts";
import {
  type Adjustment,
  type CommandAction,
  IDEMPOTENCY_KEY_LENGTH_MAX,
} from "../../shared/protocol/commands.ts";
import type { BlockPage, ListName, ListOptions, OverridePage } from "../../shared/protocol/list-entries.ts";
import { quote } from "../../shared/quote.ts";
import type { KeyExtractor } from "../../shared/rules/request-key.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { BLOCK_FOR_MAX, BLOCK_FOR_MIN, isTable, LIMIT_MAX } from "../../shared/rules/rule-schema.ts";
import { type ResolvedKey, resolveSuppliedKey } from "../../shared/rules/supplied-key.ts";
import { after, durationMs, type EpochMs, epochMs } from "../../shared/time.ts";
import { Unavailable } from "../calls/errors.ts";
import { fetchPage } from "../calls/lists.ts";
import type { NamedKey } from "../calls/named-key.ts";
import { parseKeyHash } from "../calls/named-key.ts";
import type { ResolvedRequest } from "../calls/named-keys.ts";
import { Operations } from "../calls/operations.ts";
import { HOLD_MS_MAX, OVERRIDE_SECONDS_MAX, WAIT_MS_MAX, WHO_MAX } from "../calls/request-schemas.ts";
import { type ConnectionMessage, decideMessage } from "../calls/session.ts";
import { type CallSession, checkOptions, parseCost, parseLength, resolveRequest } from "./arguments.ts";
import type { CallTarget, Engine } from "./engine.ts";
import { createArgumentError, LimiterError } from "./error.ts";
import type { AdjustmentResult, LimitReservation, LimitResult } from "./result-types.ts";
import { estimateLocalQuota, fromAccount, fromDecision, fromFailure, fromLimitDecision } from "./results.ts";
import type {
  AdjustmentOptions,
  AnchorOption,
  BlockOptions,
  ConnectionOptions,
  Key,
  KeyOptions,
  LimitOptions,
  OverrideOptions,
  PeekOptions,
  RefundOptions,
  RemoveOptions,
  ReserveOptions,
  WindowOption,
} from "./types.ts";
import type { UsageOptions, UsageResult } from "./usage-types.ts";

const COUNT_FIELDS = ["cost", "plan", "limit", "anchor"];
const PEEK_FIELDS = [...COUNT_FIELDS, "window"];
const REFUND_FIELDS = [...PEEK_FIELDS, "idempotencyKey"];
const ADJUSTMENT_FIELDS = REFUND_FIELDS.filter((field) => field !== "cost");
const CONNECTION_FIELDS = ["request", "connection"];
const LIMIT_FIELDS = [...PEEK_FIELDS, ...CONNECTION_FIELDS];

/** A rule's version, a key's hash, and a ticket. */
const RECEIPT = /^[0-9a-f]{16}\.[0-9a-f]{32}\.[0-9a-f]{16}$/;

/** `block` waits this long for the ban's announcement, so that this isolate's next call does not use its local allowance. */
const ANNOUNCEMENT_WAIT_MS = 3_000;
const ANNOUNCEMENT_POLL_MS = 10;

type UncheckedKeys = Readonly<Record<string, Key | KeyOptions | undefined>>;

/** The methods without the generics of `OnecountLimiter`. */
export interface Methods {
  limit(rule: string, key: Key, options?: LimitOptions): Promise<LimitResult>;
  limitAll(keys: UncheckedKeys, options?: ConnectionOptions): Promise<LimitResult>;
  peek(rule: string, key: Key, options?: PeekOptions): Promise<LimitResult>;
  refund(rule: string, key: Key, options?: RefundOptions): Promise<AdjustmentResult>;
  topUp(rule: string, key: Key, amount: number, options?: AdjustmentOptions): Promise<AdjustmentResult>;
  setCount(rule: string, key: Key, count: number, options?: AdjustmentOptions): Promise<AdjustmentResult>;
  reset(rule: string, key: Key, options?: RemoveOptions): Promise<LimitResult>;
  block(rule: string, key: Key, duration: string | number, options?: BlockOptions): Promise<LimitResult>;
  override(
    rule: string,
    key: Key,
    limit: number,
    duration: string | number,
    options?: OverrideOptions,
  ): Promise<LimitResult>;
  removeOverride(rule: string, key: Key, options?: RemoveOptions): Promise<LimitResult>;
  listBlocks(options?: ListOptions): Promise<BlockPage>;
  listOverrides(options?: ListOptions): Promise<OverridePage>;
  reserve(rule: string, key: Key, options?: ReserveOptions): Promise<LimitReservation>;
  settle(receipt: string, cost?: number): Promise<boolean>;
  usage(rule: string, key: Key, options?: UsageOptions): Promise<UsageResult>;
}

export function createMethods(engine: Engine): Methods {
  /** Runs an operation in a session. The result has the name that the caller used, also under a derived rule. */
  const run = async <Result extends LimitResult>(
    target: CallTarget,
    operate: (session: CallSession, name: string) => Promise<Result>,
    fallBack?: (rules: readonly [Rule, ...Rule[]], env: Env) => Result,
  ): Promise<Result> => {
    const result = await engine.run(target, operate, fallBack);
    if (target.window === undefined) return result;
    const [rule] = target.rules;
    return { ...result, rule, quotas: result.quotas.map((quota) => ({ ...quota, rule })) };
  };

  const count = (
    target: CallTarget,
    connection: unknown,
    resolve: (session: CallSession, name: string) => readonly ResolvedRequest[],
  ): Promise<LimitResult> => {
    const decide = (message?: ConnectionMessage): Promise<LimitResult> =>
      run(
        { ...target, message },
        async (session, name) => countRequests(session, resolve(session, name)),
        fromFailure,
      );
    if (connection === undefined) return decide();
    if (Object(connection) !== connection)
      throw createArgumentError("connection", "a WebSocket or another object", connection);
    return decideMessage(connection as object, engine.reconnectAfterCalls, decide);
  };

  const settleIn = async (target: CallTarget, receipt: string, cost: unknown): Promise<boolean> => {
    const finalCost = cost === undefined ? undefined : parseCost(cost, 0, LIMIT_MAX);
    return engine.run(target, (session) => getOperations(session).settle(receipt, finalCost));
  };

  const createAdjustMethod =
    (type: Adjustment["type"], argument: string, min: number): Methods["topUp"] =>
    async (rule, key, amount, options = {}) => {
      checkOptions(options, ADJUSTMENT_FIELDS);
      if (!Number.isInteger(amount) || amount < min || amount > LIMIT_MAX)
        throw createArgumentError(argument, `an integer from ${min} to ${LIMIT_MAX}`, amount);
      return run(toTarget(rule, key, options), (session, name) =>
        adjustRequest(
          session,
          { ...resolveRequest(session, name, key, options), cost: amount },
          type,
          options,
        ),
      );
    };

  const remove =
    (action: CommandAction): Methods["reset"] =>
    async (rule, key, options = {}) => {
      checkOptions(options, ["window", "by", ...(action.kind === "reset" ? ["anchor"] : [])]);
      return run(toTarget(rule, key, options), (session, name) =>
        command(session, name, key, action, options),
      );
    };

  const list =
    <Page>(name: ListName) =>
    async (options: ListOptions = {}): Promise<Page> => {
      checkOptions(options, ["rule", "cursor", "limit"]);
      return engine.run({ rules: [options.rule ?? ""] }, ({ env, limiter: { region }, keys, rules }) =>
        fetchPage<Page>({ env, region, keys, counters: rules.selectCounters(options.rule) }, name, options),
      );
    };

  return {
    topUp: createAdjustMethod("top-up", "amount", 1),
    setCount: createAdjustMethod("set-count", "count", 0),

    async limit(rule, key, options = {}) {
      checkOptions(options, LIMIT_FIELDS);
      return count(toTarget(rule, key, options), options.connection, (session, name) => [
        resolveRequest(session, name, key, options),
      ]);
    },

    async limitAll(keys, options = {}) {
      checkOptions(options, CONNECTION_FIELDS);
      const parts = Object.entries(isTable(keys) ? keys : {}).flatMap(([rule, value]) => {
        if (value === undefined) return [];
        const part =
          isTable(value) && !(value instanceof Request)
            ? (value as KeyOptions)
            : ({ key: value } as KeyOptions);
        checkOptions(part, ["key", ...COUNT_FIELDS], "invalid-argument", rule);
        return [{ rule, ...part }];
      });
      const [first, ...others] = parts;
      if (first === undefined)
        throw createArgumentError("keys", "an object with a key for at least one rule", keys);
      const target = toTarget(
        first.rule,
        parts.flatMap(({ key }) => key),
        options,
      );
      return count(
        { ...target, rules: [first.rule, ...others.map(({ rule }) => rule)] },
        options.connection,
        (session) => parts.map((part) => resolveRequest(session, part.rule, part.key, part)),
      );
    },

    async peek(rule, key, options = {}) {
      checkOptions(options, PEEK_FIELDS);
      return run(toTarget(rule, key, options), async (session, name) =>
        peekRequest(session, resolveRequest(session, name, key, options)),
      );
    },

    reset: remove({ kind: "reset" }),

    async refund(rule, key, options = {}) {
      checkOptions(options, REFUND_FIELDS);
      return run(toTarget(rule, key, options), (session, name) =>
        adjustRequest(session, resolveRequest(session, name, key, options), "refund", options),
      );
    },

    async block(rule, key, duration, options = {}) {
      checkOptions(options, ["window", "replace", "who"]);
      const until = parseEnd(duration, 0, BLOCK_FOR_MAX);
      const keepsLonger = options.replace !== true;
      return run(toTarget(rule, key, options), (session, name) =>
        command(
          session,
          name,
          key,
          until ? { kind: "block", until, keepsLonger } : { kind: "peek" },
          options,
        ),
      );
    },

    async override(rule, key, limit, duration, options = {}) {
      checkOptions(options, ["window", "who"]);
      const until = parseEnd(duration, BLOCK_FOR_MIN, 1_000 * OVERRIDE_SECONDS_MAX) as EpochMs;
      if (typeof limit !== "number") throw createArgumentError("limit", "a number", limit);
      return run(toTarget(rule, key, options), (session, name) => {
        // This throws if the rule cannot count the limit.
        resolveRequest(session, name, key, { limit });
        return command(
          session,
          name,
          key,
          { kind: "override", limit: limit || 1, none: !limit, until },
          options,
        );
      });
    },

    removeOverride: remove({ kind: "override", limit: null }),
    listBlocks: list<BlockPage>("blocks"),
    listOverrides: list<OverridePage>("overrides"),

    async reserve(rule, key, options = {}) {
      checkOptions(options, [...PEEK_FIELDS, "wait", "hold"]);
      const waitMs = parseLength("wait", options.wait ?? 0, 0, WAIT_MS_MAX);
      const holdMs =
        options.hold === undefined ? undefined : parseLength("hold", options.hold, 1, HOLD_MS_MAX);
      parseCost(options.cost ?? 1, 1);
      const target = toTarget(rule, key, options);
      return run(target, async (session, name): Promise<LimitReservation> => {
        const request = resolveRequest(session, name, key, options);
        const operations = getOperations(session);
        const decision = await operations.acquire(request, {
          waitMs,
          holdMs: holdMs ?? getSlotHoldMs(request.rule),
        });
        const { receipt, ticket } = decision;
        if (ticket !== undefined) await operations.leaveQueue(request, ticket);
        // Another request may settle the reservation, so that needs a session of its own.
        const settle = async (cost?: number): Promise<boolean> =>
          receipt !== undefined && settleIn(target, receipt, cost);
        const suffix = name === rule ? "" : ` ${rule} ${name.slice(rule.length + 1)}`;
        return {
          ...fromLimitDecision(decision, request.rule),
          receipt: receipt && receipt + suffix,
          settle,
          cancel: () => settle(0),
        };
      });
    },

    async usage(rule, key, options = {}) {
      checkOptions(options, ["anchor", "at", "from", "to"]);
      return engine.run(toTarget(rule, key, {}), (session) => {
        const { env, rules, keys, limiter } = session;
        const { index } = rules.getUsageRule(rule);
        const text = resolveRequest(session, rule, key, {}).key;
        return keys.requireUsage(index).read(env, limiter.locate(index), text, options);
      });
    },

    async settle(receipt, cost) {
      // The receipt of a derived rule also names that rule, because this isolate may not have derived it yet.
      const [id = "", rule = "", window] = typeof receipt === "string" ? receipt.split(" ") : [];
      if (!RECEIPT.test(id)) throw createArgumentError("receipt", "the receipt of a reservation", receipt);
      return settleIn({ rules: [rule], window }, id, cost);
    },
  };
}

function toTarget(
  rule: string,
  key: unknown,
  { window, request }: WindowOption & ConnectionOptions,
): CallTarget {
  if (request !== undefined && !(request instanceof Request))
    throw createArgumentError("request", "a Request", request);
  return {
    rules: [rule],
    window,
    request: request ?? (Array.isArray(key) ? key : [key]).find((part) => part instanceof Request),
  };
}

/** Returns the end of a ban or an override, or `undefined` for a duration of 0. */
function parseEnd(duration: unknown, min: number, max: number): EpochMs | undefined {
  if (duration === "forever") return FOREVER;
  const length = parseLength("duration", duration, min, max, ', or "forever"');
  // An owner refuses an entry that has ended before it arrives.
  return length === 0 ? undefined : after(epochMs(Date.now()), durationMs(Math.max(length, BLOCK_FOR_MIN)));
}

const getOperations = ({ env, rules, keys }: CallSession): Operations => new Operations(env, rules, keys);

async function countRequests(
  session: CallSession,
  requests: readonly ResolvedRequest[],
): Promise<LimitResult> {
  const concurrent = requests.find(({ rule }) => rule.atOnce === true)?.rule;
  // `limit` would release the slot at once, so it would limit nothing.
  if (concurrent !== undefined)
    throw new LimiterError(
      "invalid-argument",
      `rule ${quote(concurrent.name)} is a concurrency limit: use reserve and cancel, or a middleware`,
    );
  const counted = requests.filter(({ cost }) => cost > 0);
  if (counted.length < requests.length) {
    const free = requests.filter(({ cost }) => cost === 0);
    const peeked = await Promise.all(free.map((request) => peekFree(session, request)));
    const rejection = peeked.find(({ success }) => !success);
    if (rejection !== undefined || counted.length === 0) return rejection ?? (peeked[0] as LimitResult);
  }
  const { limiter, keys } = session;
  const decision = await keys.decide(counted);
  const quotas = counted.map(({ index, rule, key, limit = "rule", calendar }) => {
    const known = decision.quotas.find((quota) => quota.rule === rule);
    if (known !== undefined) return known;
    const resolved = resolveSuppliedKey(limiter.keyExtractors[index] as KeyExtractor, key) as ResolvedKey;
    return estimateLocalQuota(limiter, index, resolved.key, limit, calendar);
  });
  return fromDecision(decision, quotas);
}

/** Decides a request that costs nothing. Like any other request, it follows `on_failure` if the owner is unreachable. */
const peekFree = (session: CallSession, request: ResolvedRequest): Promise<LimitResult> =>
  peekRequest(session, request).catch((error: unknown) => {
    if (!(error instanceof Unavailable)) throw error;
    return fromFailure([request.rule], { ...session.env, FAIL_CLOSED_ON_BAD_CONFIG: false });
  });

async function peekRequest(session: CallSession, request: ResolvedRequest): Promise<LimitResult> {
  const decision = await getOperations(session).peek({ ...request, cost: Math.max(1, request.cost) });
  return fromLimitDecision(decision, request.rule);
}

async function adjustRequest(
  session: CallSession,
  request: ResolvedRequest,
  type: Adjustment["type"],
  options: RefundOptions,
): Promise<AdjustmentResult> {
  const { index, rule, key, cost, limit = "rule", calendar } = request;
  const { idempotencyKey } = options;
  if (idempotencyKey !== undefined && !isIdempotencyKey(idempotencyKey))
    throw createArgumentError(
      "idempotencyKey",
      `a string of 1 to ${IDEMPOTENCY_KEY_LENGTH_MAX} characters`,
      idempotencyKey,
    );
  if (type === "refund" && cost === 0) return { ...(await peekRequest(session, request)), duplicate: false };
  // A payment webhook or a failed job may not know the client's limit, and must not replace it with the default.
  const stated = (options.plan ?? options.limit) == null ? undefined : limit;
  const decision = await getOperations(session).adjust({ ...request, limit: stated }, type, idempotencyKey);
  const { duplicate } = decision;
  if (decision.how === "owner") {
    forgetRejection(session, session.keys.find(index, key, true) as NamedKey);
    return { ...fromLimitDecision(decision, rule), duplicate };
  }
  // The decision of a local refund has the rule's limit, and not the call's or the client's.
  const resolved = resolveSuppliedKey(
    session.limiter.keyExtractors[index] as KeyExtractor,
    key,
  ) as ResolvedKey;
  const { rule: _, ...quota } = estimateLocalQuota(session.limiter, index, resolved.key, stated, calendar);
  return { ...fromLimitDecision({ ...decision, ...quota }, rule), duplicate };
}

const isIdempotencyKey = (value: unknown): boolean =>
  typeof value === "string" && value !== "" && value.length <= IDEMPOTENCY_KEY_LENGTH_MAX;

/** Sends a command to the key's owner, or to one owner per plan if the plans have separate counters. */
async function command(
  session: CallSession,
  name: string,
  key: Key,
  action: CommandAction,
  { by, who, anchor }: RemoveOptions & OverrideOptions & AnchorOption,
): Promise<LimitResult> {
  if (by !== undefined && by !== "hash") throw createArgumentError("by", '"hash"', by);
  if (who !== undefined && !(typeof who === "string" && who !== "" && who.length <= WHO_MAX))
    throw createArgumentError("who", `a name of 1 to ${WHO_MAX} characters`, who);
  const { key: keyText, calendar } = resolveRequest(session, name, key, { anchor });
  const results = await Promise.all(
    session.rules.listCounters(name).map(async ({ index, rule }) => {
      const named = by
        ? { ...parseKeyHash(keyText), calendar }
        : (session.keys.find(index, keyText, true, "unknown", calendar) as NamedKey);
      const stamp = "until" in action && { stamp: session.keys.createStamp(index, "code", who) };
      const account = await getOperations(session).send(rule, named, { ...action, ...stamp });
      // The announcement may be late, and this isolate's next call must not use its local allowance.
      if (stamp) session.limiter.clients.setListed(named.hash, true);
      if (action.kind === "block") await waitForBan(session, named, action.until);
      else if (action.kind !== "peek") forgetRejection(session, named);
      const isAllowed = !session.keys.isEnforced(index) || session.keys.checkAccessLists(index, keyText);
      return fromAccount(account, rule, isAllowed);
    }),
  );
  return results[0] as LimitResult;
}

function findRecord({ limiter: { clients } }: CallSession, { hash }: NamedKey): Client | undefined {
  const { hi, lo } = parseTag(hash);
  const slot = clients.table.lookup(hi, lo);
  return slot < 0 ? undefined : clients.getRecordAt(slot);
}

/** Makes this isolate's next call ask the owner, even if the owner's announcement is late. */
function forgetRejection(session: CallSession, key: NamedKey): void {
  findRecord(session, key)?.lease.blocks.invalidate(epochMs(Date.now()));
}

async function waitForBan(session: CallSession, key: NamedKey, until: EpochMs): Promise<void> {
  const giveUpAt = Math.min(until, Date.now() + ANNOUNCEMENT_WAIT_MS);
  for (let now = epochMs(Date.now()); now < giveUpAt; now = epochMs(Date.now())) {
    if (findRecord(session, key)?.lease.blocks.isBanned(now)) return;
    session.limiter.keepHubConnected(undefined, now, session.background);
    await sleep(ANNOUNCEMENT_POLL_MS);
  }
}

/** Returns `hold_max` for a concurrency limit, which stores that field as its window. */
const getSlotHoldMs = ({ atOnce, window }: Rule): number | undefined =>
  atOnce === true ? Math.min(window, HOLD_MS_MAX) : undefined;
