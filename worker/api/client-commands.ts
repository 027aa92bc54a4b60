/** The commands on one client: `inspect`, `block`, `unban`, `unblock`, `reset` and `override`. */
import { FOREVER } from "../../shared/forever.ts";
import type { CommandAction, CommandResult } from "../../shared/protocol/commands.ts";
import type { KeyHash } from "../../shared/protocol/policy.ts";
import { quote } from "../../shared/quote.ts";
import { checkKeyAccess } from "../../shared/rules/allow-deny.ts";
import { getMaxReplacementLimit } from "../../shared/rules/capacity.ts";
import { parseIpRange } from "../../shared/rules/ip-ranges.ts";
import { parseNetwork } from "../../shared/rules/network.ts";
import { getCapacity, type Rule } from "../../shared/rules/rule.ts";
import { type EpochMs, epochMs, formatDuration, later } from "../../shared/time.ts";
import { describeDuration, describeKeys, runAudited } from "./audit.ts";
import { type Call, findKey, resolveCall, type Scope } from "./call.ts";
import {
  createKeyError,
  listCandidates,
  pickInUse,
  rankUse,
  warnIfUnmatched,
  warnIneffective,
} from "./candidates.ts";
import { sendCommand } from "./command.ts";
import { BadRequest, Unavailable } from "./errors.ts";
import type { Seconds } from "./limit-request.ts";
import { type NamedKey, parseKeyHash } from "./named-key.ts";
import type { ResolvedRequest } from "./named-keys.ts";
import { listNetworkTargets, type NetworkTarget, sendNetworkCommand } from "./network-commands.ts";
import { buildOutcome, getOwnerReason, type Outcome, readAccount } from "./outcome.ts";

/** How long `block` may wait for the ban's announcement. */
const ANNOUNCEMENT_WAIT_MS = 3_000;

export type ClientCommand =
  | { readonly kind: "inspect" | "reset" | "unblock" | "unban"; readonly confirm?: boolean }
  | {
      readonly kind: "block";
      readonly seconds: Seconds;
      readonly replace?: boolean | undefined;
      readonly confirm?: boolean | undefined;
    }
  | { readonly kind: "override"; readonly limit: number; readonly seconds: Seconds }
  | { readonly kind: "override"; readonly limit: null };

export interface ClientCall extends Omit<Call, "cost" | "plan" | "limit"> {
  /** True if `key` is the displayed hash instead of the key itself. */
  readonly byHash?: boolean | undefined;
}

/** One counter that a command goes to. */
export interface Target extends ResolvedRequest {
  readonly named: NamedKey;
}

/** The state of one counter after a command. */
export interface CounterOutcome extends Outcome {
  readonly account: CommandResult;
  readonly hash: KeyHash;
}

/** The outcome under the rule's own counter. */
export interface ClientOutcome extends CounterOutcome {
  /** That outcome, followed by one for each plan that has its own counter. */
  readonly counters: readonly CounterOutcome[];
  /** For a command that undoes something: whether any counter had something to undo. */
  readonly found: boolean | undefined;
  /** Set if the key looks like a mistake, or if the command has no effect on requests. */
  readonly warning?: string | undefined;
}

type Group<Item> = readonly [Item, ...Item[]];

/** Returns, for each candidate of the key, the rule's counter and those of its plans. */
export function listTargets(scope: Scope, call: ClientCall, order?: ClientCommand): Group<Group<Target>> {
  const { rules, keys, caller } = scope;
  const { isOperator } = caller.frontEnd;
  const counters = rules.listCounters(call.rule);
  if (isOperator && !call.byHash)
    for (const counter of counters)
      if (!keys.find(counter.index, call.key, false)) throw createKeyError(keys, counter, call.key);
  const ungrouped = keys.findUngrouped(rules.listByName(call.rule)[0].index, call.key);
  const candidates = call.byHash
    ? [resolveCall(scope, call)]
    : [...listCandidates(scope, call, isOperator || ungrouped !== undefined)];
  // An entry from 0.3.0 can be read and lifted. A new one applies to the network.
  if (ungrouped && order && !("seconds" in order) && !candidates.some(({ key }) => key === ungrouped))
    candidates.push(resolveCall(scope, { ...call, key: ungrouped }, true));
  return candidates.map((candidate) =>
    counters.flatMap((counter) => {
      const request = { ...candidate, ...counter, limit: "unknown" as const };
      const named = call.byHash
        ? { ...parseKeyHash(call.key), change: keys.getRuleChange(counter.index), calendar: request.calendar }
        : findKey(scope, request);
      // Rules of several limiters can share a name without sharing their kind of key.
      return named ? { ...request, named } : [];
    }),
  ) as readonly (readonly Target[])[] as Group<Group<Target>>;
}

type Targets = Group<Group<Target | NetworkTarget>>;

function listCommandTargets(scope: Scope, call: ClientCall, order: ClientCommand): Targets {
  const [network, ...others] = listNetworkTargets(scope, call, order);
  if (network === undefined) {
    const targets = listTargets(scope, call, order);
    const [[first]] = targets;
    // In code, a range within one client, such as `203.0.113.9/32`, is a key of its own. A ban reaches the client too.
    const isWithinClient =
      (order.kind === "block" || order.kind === "unban") &&
      !first.isLookup &&
      `${first.rule.key}` === "ip" &&
      parseIpRange(call.key) &&
      !parseNetwork(call.key, first.rule) &&
      scope.keys.isMisleading(first);
    return isWithinClient
      ? [...listTargets(scope, { ...call, key: call.key.split("/")[0] as string }, order), ...targets]
      : targets;
  }
  return [[network, ...others]];
}

/** Sends a command to every counter of a client, and writes the audit log. */
export async function command(scope: Scope, call: ClientCall, order: ClientCommand): Promise<ClientOutcome> {
  if (order.kind === "inspect") return commandUnlogged(scope, call, order);
  const { by, publish } = scope.caller;
  const { rule, who } = call;
  const targets = listCommandTargets(scope, call, order);
  const hashes = targets.map(([target]) => ("named" in target ? target.named : target).hash);
  const [[first]] = targets;
  const change = {
    by,
    ...(who && { who }),
    what: order.kind,
    ...("seconds" in order && describeDuration(order.seconds)),
    ...("limit" in order && { limit: order.limit }),
    rule,
  };
  const outcomes = await runAudited(
    { ...change, ...describeKeys(hashes) },
    sendToAll(scope, targets, order, who),
    (groups) => describeKeys(hashes, summarize(groups).hash),
  );
  for (const [{ hash, account }] of outcomes) publish?.({ ...change, key: hash }, account.key);
  const outcome = summarize(outcomes);
  const warning =
    warnIfBypassed(scope, targets, order, call.byHash) ??
    (call.byHash || !("named" in first) ? undefined : warnIfUnmatched(scope, first, outcome.account));
  return { ...outcome, warning };
}

export const ON_ALLOW_LIST =
  "the client is on the rule's allow list, so bans and overrides do not apply to it";

/**
 * Logs a ban or an override that is stored but rejects no request, and returns the warning.
 * @param byHash true if the key is unknown, so that it cannot be looked up in the `allow` list
 */
function warnIfBypassed(
  { keys }: Scope,
  targets: Targets,
  order: ClientCommand,
  byHash = false,
): string | undefined {
  if (!("seconds" in order)) return undefined;
  const [[first]] = targets;
  const { index, rule } = first;
  if (!byHash && targets.some(([target]) => "key" in target && checkKeyAccess(rule, target.key)))
    return warnIneffective(rule, ON_ALLOW_LIST);
  if (order.kind !== "block" || keys.isEnforced(index)) return undefined;
  // A rule that only tags requests tags those of a banned client.
  if (rule.action.kind === "tag")
    return "named" in first
      ? undefined
      : warnIneffective(rule, "the rule only tags requests, so it ignores banned networks");
  return warnIneffective(
    rule,
    "the rule is not enforced, because of its mode or ENFORCE, so the ban rejects nothing yet",
  );
}

/** Like `command`, for a caller that logs many changes in one line. */
export const commandUnlogged = async (
  scope: Scope,
  call: ClientCall,
  order: ClientCommand,
): Promise<ClientOutcome> =>
  summarize(await sendToAll(scope, listCommandTargets(scope, call, order), order, call.who));

/** Describes the candidate that is in use. */
function summarize(groups: readonly Group<CounterOutcome>[]): ClientOutcome {
  const counters = pickInUse(groups, (group) =>
    Math.max(
      ...group.map(
        ({ account }) => rankUse(account) + Number(Boolean(account.bannedUntil || account.override)) / 2,
      ),
    ),
  );
  const found = groups.flat().flatMap(({ account }) => account.found ?? []);
  return { ...counters[0], counters, found: found.length > 0 ? found.includes(true) : undefined };
}

/** If only some owners carry out a command, it has partly taken effect. So this throws `Unavailable` then. */
async function sendToAll(
  scope: Scope,
  targets: Targets,
  order: ClientCommand,
  who: string | undefined,
): Promise<readonly Group<CounterOutcome>[]> {
  const action = toAction(scope, order);
  for (const { rule } of targets.flat()) assertOverrideFits(rule, action);
  const sent = targets.map((group) =>
    group.map((target) =>
      "named" in target
        ? sendToCounter(scope, target, action, who)
        : sendToNetwork(scope, target, action, who),
    ),
  );
  const results = await Promise.allSettled(sent.flat());
  const errors = results.flatMap((result): unknown[] =>
    result.status === "rejected" ? [result.reason] : [],
  );
  if (errors.length === 0) return Promise.all(sent.map((group) => Promise.all(group))) as never;
  const error = errors.find((reason) => !(reason instanceof BadRequest)) ?? errors[0];
  if (error instanceof BadRequest && errors.length < results.length)
    throw new Unavailable(`the call took effect for only some plans: ${error.message}`);
  throw error;
}

async function sendToNetwork(
  scope: Scope,
  target: NetworkTarget,
  action: CommandAction,
  who: string | undefined,
): Promise<CounterOutcome> {
  const { keys, caller } = scope;
  const { index, rule, hash } = target;
  const stamp = "until" in action && { stamp: keys.createStamp(index, caller.by, who) };
  const account = await sendNetworkCommand(scope, target, { ...action, ...stamp });
  const { networks } = keys.locate(index).limiter;
  if (caller.frontEnd.waitsForBan)
    await keys.waitForHub(
      index,
      Date.now() + ANNOUNCEMENT_WAIT_MS,
      (now) =>
        networks.list.bans.some(
          ([version, network, until]) =>
            version === rule.version && `ip=${network}` === account.key && until > now,
        ) ===
        (account.bannedUntil ?? 0) > now,
    );
  return describeAccount(rule, account, hash, !keys.isEnforced(index) || undefined);
}

async function sendToCounter(
  { env, keys, caller }: Scope,
  target: Target,
  action: CommandAction,
  who: string | undefined,
): Promise<CounterOutcome> {
  const { index, rule, key, named } = target;
  const { hash } = named;
  const stamp = "until" in action && { stamp: keys.createStamp(index, caller.by, who) };
  // Only a connected isolate receives the survey, and shows the owner its own usage.
  if (action.kind === "peek" && keys.hasCounted(index, hash)) keys.listen(index);
  const reply = await sendCommand(env, rule, named, { ...action, ...stamp }, keys.background);
  if (stamp) keys.markListed(index, hash);
  if (action.kind === "block") {
    const giveUpAt = Math.min(action.until, Date.now() + ANNOUNCEMENT_WAIT_MS);
    if (caller.frontEnd.waitsForBan) await keys.waitForBan(index, hash, giveUpAt);
  } else if (action.kind !== "peek") keys.forgetRejection(index, hash);
  const plan = rule.plan?.name;
  const networkEnd = await keys.findNetworkBan(target);
  const account = {
    ...reply,
    ...(plan !== undefined && { plan }),
    ...(networkEnd && {
      blockedUntil: later(networkEnd, reply.blockedUntil ?? networkEnd),
      bannedUntil: later(networkEnd, reply.bannedUntil ?? networkEnd),
    }),
  };
  return describeAccount(rule, account, hash, !keys.isEnforced(index) || keys.checkAccessLists(index, key));
}

/** @param isAllowed set if the key's requests are allowed or rejected regardless of its counter */
export function describeAccount(
  rule: Rule,
  account: CommandResult,
  hash: KeyHash,
  isAllowed: boolean | undefined,
): CounterOutcome {
  const { limit, count, blockedUntil } = account;
  const remaining = (limit === rule.limit ? getCapacity(rule) : limit) - count;
  const hasQuota = blockedUntil === null && remaining > 0 && isAllowed !== false;
  const outcome = buildOutcome(rule, {
    ...readAccount(rule, account),
    admitted: isAllowed ?? hasQuota,
    remaining: hasQuota ? remaining : 0,
    reason: isAllowed === false ? "denied" : getOwnerReason(account, false),
    // Without a block, reservations hold the quota. They may be released at any moment.
    retryAt: isAllowed === false ? undefined : (blockedUntil ?? epochMs(Date.now())),
  });
  return { ...outcome, account, hash };
}

function toAction({ caller }: Scope, order: ClientCommand): CommandAction {
  if (order.kind === "block") {
    const keepsLonger = !(order.replace ?? caller.frontEnd.replacesLongerBan);
    return { kind: "block", until: toEnd(order.seconds), keepsLonger };
  }
  if (order.kind !== "override") return { kind: order.kind === "inspect" ? "peek" : order.kind };
  if (order.limit === null) return { kind: "override", limit: null };
  return { kind: "override", ...toOverrideLimit(order.limit), until: toEnd(order.seconds) };
}

const toEnd = (seconds: Seconds): EpochMs =>
  seconds === "forever" ? FOREVER : epochMs(Date.now() + Math.round(1_000 * seconds));

/** A command states a limit of 0 with the flag `none`. */
export const toOverrideLimit = (limit: number): { readonly limit: number; readonly none?: true } => ({
  limit: Math.max(1, limit),
  ...(limit === 0 && { none: true }),
});

/**
 * Rejects an override before anything is sent. Otherwise one plan's owner could refuse it while another
 * applies it.
 */
export function assertOverrideFits(rule: Rule, action: CommandAction): void {
  if (action.kind !== "override" || action.limit === null) return;
  const { name, window } = rule;
  const max = getMaxReplacementLimit(rule);
  if (action.limit > max)
    throw new BadRequest(
      `limit: expected at most ${max} for the ${formatDuration(window)} window of the rule ${quote(name)}, got ${action.limit}`,
    );
}
