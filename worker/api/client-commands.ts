/** The commands on one client: `inspect`, `block`, `unban`, `unblock`, `reset` and `override`. */
import { FOREVER } from "../../shared/forever.ts";
import type { CommandAction, CommandResult } from "../../shared/protocol/commands.ts";
import type { KeyHash } from "../../shared/protocol/policy.ts";
import { quote } from "../../shared/quote.ts";
import { checkKeyAccess } from "../../shared/rules/allow-deny.ts";
import { getMaxReplacementLimit } from "../../shared/rules/capacity.ts";
import { getCapacity, type Rule } from "../../shared/rules/rule.ts";
import { type EpochMs, epochMs, formatDuration } from "../../shared/time.ts";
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
import { buildOutcome, getOwnerReason, type Outcome, readAccount } from "./outcome.ts";

/** How long `block` may wait for the ban's announcement. */
const ANNOUNCEMENT_WAIT_MS = 3_000;

export type ClientCommand =
  | { readonly kind: "inspect" | "reset" | "unblock" | "unban" }
  | { readonly kind: "block"; readonly seconds: Seconds; readonly replace?: boolean | undefined }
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
  /** Set if the key looks like a mistake, or if a ban or an override has no effect. */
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

/** Sends a command to every counter of a client, and writes the audit log. */
export async function command(scope: Scope, call: ClientCall, order: ClientCommand): Promise<ClientOutcome> {
  if (order.kind === "inspect") return commandUnlogged(scope, call, order);
  const { by, publish } = scope.caller;
  const { rule, who } = call;
  const targets = listTargets(scope, call, order);
  const hashes = targets.map(([{ named }]) => named.hash);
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
    (call.byHash ? undefined : warnIfUnmatched(scope, targets[0][0], outcome.account));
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
  targets: Group<Group<Target>>,
  order: ClientCommand,
  byHash = false,
): string | undefined {
  if (!("seconds" in order)) return undefined;
  const [[{ index, rule }]] = targets;
  if (!byHash && targets.some(([{ key }]) => checkKeyAccess(rule, key)))
    return warnIneffective(rule, ON_ALLOW_LIST);
  // A rule that only tags requests tags those of a banned client.
  if (order.kind !== "block" || keys.isEnforced(index) || rule.action.kind === "tag") return undefined;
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
  summarize(await sendToAll(scope, listTargets(scope, call, order), order, call.who));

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
  targets: readonly Group<Target>[],
  order: ClientCommand,
  who: string | undefined,
): Promise<readonly Group<CounterOutcome>[]> {
  const action = toAction(scope, order);
  for (const { rule } of targets.flat()) assertOverrideFits(rule, action);
  const sent = targets.map((group) => group.map((target) => sendToCounter(scope, target, action, who)));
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

async function sendToCounter(
  { env, keys, caller }: Scope,
  { index, rule, key, named }: Target,
  action: CommandAction,
  who: string | undefined,
): Promise<CounterOutcome> {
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
  const account = plan === undefined ? reply : { ...reply, plan };
  const { limit, count, blockedUntil } = account;
  // Set if the key's requests are allowed or rejected regardless of its counter.
  const isAllowed = !keys.isEnforced(index) || keys.checkAccessLists(index, key);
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
