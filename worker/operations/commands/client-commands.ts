/** Runs a command such as `block` or `reset` for a client, including its linked counters, and writes the audit log. */

import { isNetworkHash } from "../../../shared/protocol/network-bans.ts";
import { quote } from "../../../shared/quote.ts";
import { CUSTOM_PREFIX, PREFLIGHT_PREFIXES } from "../../../shared/rules/keys/request-key.ts";
import { parseNetwork } from "../../../shared/rules/lists/network.ts";
import { WHOLE_SITE } from "../../../shared/rules/lists/site-bans.ts";
import { Unavailable } from "../../engine/errors.ts";
import { commandSite, listRuleCalls } from "../bans/site-commands.ts";
import type { Scope } from "../call.ts";
import { Counter, lookUp } from "../counter.ts";
import { LIBRARY } from "../front-ends.ts";
import { pickInUse, rankUse } from "../keys/candidates.ts";
import { describeDuration, describeKeys, runAudited } from "./audit.ts";
import {
  BAN_MAY_BE_MISSED,
  type ClientCall,
  type ClientCommand,
  type ClientOutcome,
  type CounterOutcome,
  toAction,
} from "./command-results.ts";
import { type Group, listCommandTargets, type ResolvedCommand, type Targets } from "./command-targets.ts";
import { checkKey, findIneffectiveChange, findOverlap, joinWarnings } from "./command-warnings.ts";
import { describeAllowedClient, findAllowList } from "./ineffective-commands.ts";
import { sendToAll, sendToCounter } from "./send-command.ts";

/** Under `ipv4_prefix`, a ban of the client's range is the client's own ban. Returns true if there was one to lift. */
async function liftOwnRange(scope: Scope, call: ClientCall, target: Counter): Promise<boolean> {
  const { background, caller } = scope;
  const { handle, rule } = target;
  if (!rule.ipv4Prefix || rule.baseRuleName || call.byHash) {
    return false;
  }
  const range = parseNetwork(target.resolved.text);
  if (range?.words.length !== 1) {
    return false;
  }

  const { limiter } = handle;
  await limiter.catchUpFully(background);
  if (limiter.networks.findByRange(rule, range, Date.now()).at(-1)?.network !== range.text) {
    return false;
  }

  // Wait until this isolate's list of networks has the change, because the result of the client's command is built from it.
  const waiting = { ...scope, caller: { ...caller, frontEnd: { ...caller.frontEnd, waitsForBan: true } } };
  await command(waiting, { ...call, key: range.text }, { kind: "unban", network: true });
  return true;
}

/** Each reset costs calls, and an application may send one at each login, so this leaves out as many counters as it can. */
const mayCountPreflights = ({ rule, handle, resolved }: Counter): boolean =>
  rule.match.methods?.includes("OPTIONS") !== false &&
  !handle.extractor.isFreePreflight(undefined, resolved.text.startsWith(CUSTOM_PREFIX));

/**
 * The counters of a client's preflights keep a browser out if they are full, or if `block_for` has banned them. Returns true
 * if the command found something to undo there.
 */
async function clearPreflightCounters(
  scope: Scope,
  targets: Targets,
  order: ClientCommand,
): Promise<boolean> {
  const { kind } = order;
  const liftsBan = kind === "unban" || kind === "unblock";
  const resets = kind === "reset" || kind === "unblock";

  const counters = targets.flat().flatMap((target) => {
    if (!(target instanceof Counter) || target.byHash) {
      return [];
    }
    const { rule, handle, resolved } = target;
    const mayBeBanned = (rule.blockFor ?? handle.change?.blockForMs) !== undefined;
    const isAffected = (liftsBan && mayBeBanned) || (resets && mayCountPreflights(target));
    return isAffected
      ? PREFLIGHT_PREFIXES.flatMap((prefix) => lookUp(handle, prefix + resolved.text) ?? [])
      : [];
  });

  const action = toAction(order);
  const outcomes = await Promise.all(
    counters.map((counter) => sendToCounter(scope, counter, action, undefined)),
  );
  return outcomes.some(({ account }) => account.found);
}

/**
 * Sends a command to every counter of a client, and writes the audit log.
 * @param getWindowScope returns a scope that also has the rule's windows, if `scope` lacks them
 */
export async function command(
  scope: Scope,
  call: ClientCall,
  order: ClientCommand,
  getWindowScope = (): Scope => scope,
): Promise<ClientOutcome> {
  if (order.kind !== "unban") {
    return runCommand(scope, call, order, getWindowScope);
  }

  const { rules, background } = scope;
  const [handle] = call.rule === WHOLE_SITE ? rules.handles : rules.listByName(call.rule);
  const hasCaughtUp = await handle?.limiter.catchUpFully(background);
  const outcome = await runCommand(scope, call, order, getWindowScope);
  if (!hasCaughtUp && !outcome.found) {
    throw new Unavailable(BAN_MAY_BE_MISSED);
  }
  return outcome;
}

async function runCommand(
  scope: Scope,
  supplied: ClientCall,
  order: ClientCommand,
  getWindowScope: () => Scope,
): Promise<ClientOutcome> {
  if (supplied.rule === WHOLE_SITE) {
    const outcome = await commandSite(scope, supplied, order);
    const isBanned = order.kind === "block" || !outcome.result.success;
    return isBanned ? outcome : addRejections(getWindowScope, outcome, listRuleCalls(scope, supplied.key));
  }

  // The supplied key may be the hash of a network or of a client.
  const { by, publish, unmarkedHashes, frontEnd } = scope.caller;
  const mayBeNetwork = frontEnd.isOperator && order.kind !== "override" && order.kind !== "reset";
  let call = supplied;
  if (mayBeNetwork && isNetworkHash(supplied.key)) {
    call = { ...supplied, byHash: true };
  } else if (order.kind === "inspect" && unmarkedHashes) {
    call = await unmarkedHashes.recognizeHash(scope, supplied);
  }

  const { rule, who } = call;
  const targets = await listCommandTargets(scope, call, order);
  const hashes = targets.map(([target]) => target.hash);
  const [[first]] = targets;
  const resolved: ResolvedCommand = { scope, call, order, targets, getWindowScope };

  // An inspection changes nothing, so it is not logged.
  if (order.kind === "inspect") {
    const groups = await sendToAll(scope, targets, order, who);
    const inspected = await addRejections(getWindowScope, summarize(groups));
    const allowList = first instanceof Counter && !first.byHash ? findAllowList(first) : undefined;
    const warning = allowList ? describeAllowedClient(allowList) : await checkKey(resolved, inspected);
    return { ...inspected, warning };
  }

  const liftsBan = order.kind === "unban" || order.kind === "unblock";
  const hadRangeBan = liftsBan && first instanceof Counter && (await liftOwnRange(scope, call, first));

  // Send the change, log it and publish it.
  const change = {
    by,
    ...(who && { who }),
    what: order.kind,
    ...("seconds" in order && describeDuration(order.seconds)),
    ...("limit" in order && { limit: order.limit }),
    rule,
  };
  const [outcomes, isHash] = await runAudited(
    { ...change, ...describeKeys(hashes) },
    sendChange(resolved),
    ([groups, isHash]) => {
      const { hash, keptLongerBan } = summarize(groups);
      return isHash ? undefined : { ...describeKeys(hashes, hash), keptLongerBan };
    },
  );
  if (isHash) {
    return repeatForHash(resolved);
  }
  // A reset always takes effect, even if it finds no usage.
  const mayFindNothing = (order.kind === "unban" || order.kind === "override") && !hadRangeBan;
  const isUnchanged = ({ keptLongerBan, account }: CounterOutcome): boolean =>
    keptLongerBan === true || (mayFindNothing && account.found === false);
  const changedGroups = outcomes.filter((group) => !group.every(isUnchanged));
  for (const [{ hash, account }] of changedGroups) {
    publish?.({ ...change, key: hash }, account.key);
  }

  const outcome = summarize(outcomes);
  const problem = findIneffectiveChange(resolved, outcome) ?? (await checkKey(resolved, outcome));
  const warning = joinWarnings([problem, findOverlap(resolved)]);

  const hadPreflights = await clearPreflightCounters(scope, targets, order);
  const changed = { ...outcome, warning, found: hadRangeBan || hadPreflights || outcome.found };
  return order.kind === "unban" ? addRejections(getWindowScope, changed) : changed;
}

/** Sends a change to its targets and their linked counters, and checks whether its key was really a client's hash. */
function sendChange(
  resolved: ResolvedCommand,
): Promise<[groups: readonly Group<CounterOutcome>[], isHash: boolean | undefined]> {
  const { scope, call, order, targets, getWindowScope } = resolved;
  const { unmarkedHashes } = scope.caller;

  const sent = sendToAll(scope, targets, order, call.who).then((groups) =>
    followLinks(getWindowScope, groups, order),
  );
  const checked =
    unmarkedHashes?.mayBeHash(scope, call) &&
    unmarkedHashes.checkForHash(
      scope,
      call,
      sent.then((groups) => groups.flat().map(({ account }) => account)),
      () => repeatForHash(resolved),
    );
  return Promise.all([sent, checked]);
}

/** Removes the ban or override that a command has set for a key, and sends the command again with the key as a hash. */
async function repeatForHash({
  scope,
  call,
  order,
  getWindowScope,
}: ResolvedCommand): Promise<ClientOutcome> {
  if (order.kind === "block") {
    await commandUnlogged(scope, call, { kind: "unban" });
  } else if ("seconds" in order) {
    await commandUnlogged(scope, call, { kind: "override", limit: null });
  }
  return command(scope, { ...call, byHash: true }, order, getWindowScope);
}

/** A client that has never used a rule with a limit of 0 is not being rejected by it. */
const isRejecting = ({ result, account }: CounterOutcome): boolean =>
  !result.success && (result.reason !== "limit" || account.count > 0 || account.override !== null);

/**
 * Completes a client's status with the other counters that reject it now, for a ban, a network, a list or a limit.
 * @param calls the client under other rules. The default is its linked counters.
 */
async function addRejections(
  getScope: () => Scope,
  outcome: ClientOutcome,
  calls: readonly ClientCall[] = (outcome.links ?? []).map(({ rule, hash }) => ({
    rule,
    key: hash,
    byHash: true,
  })),
): Promise<ClientOutcome> {
  const warnings = [outcome.warning];

  const inspect = async (call: ClientCall): Promise<readonly CounterOutcome[]> => {
    const scope = getScope();
    await scope.rules.listByName(call.rule)[0].limiter.catchUpFully(scope.background);
    // In code, every key is valid. So this finds banned networks under a rule that never counts by IP address.
    const inCode = { ...scope, caller: { ...scope.caller, frontEnd: LIBRARY } };
    const own = await commandUnlogged(inCode, call, { kind: "inspect", confirm: true });
    return (await addRejections(getScope, own)).counters.filter(isRejecting);
  };

  const rejecting = (await Promise.allSettled(calls.map(inspect))).flatMap((reply, index) => {
    if (reply.status === "fulfilled") {
      return reply.value;
    }
    warnings.push(`the status under ${calls[index]?.rule} is unknown`);
    return [];
  });

  for (const { account, warning } of rejecting) {
    warnings.push(`the rule ${quote(account.rule)} still rejects the client${warning ? `: ${warning}` : ""}`);
  }
  return {
    ...outcome,
    counters: [...outcome.counters, ...rejecting],
    warning: joinWarnings([...new Set(warnings)]),
  };
}

/** Repeats a reset, an unban or an unblock for the counters that are linked to the client, and adds their `found` to its own. */
async function followLinks(
  getScope: () => Scope,
  groups: readonly Group<CounterOutcome>[],
  order: ClientCommand,
): Promise<readonly Group<CounterOutcome>[]> {
  const follow = async ([first, ...others]: Group<CounterOutcome>): Promise<Group<CounterOutcome>> => {
    const kind = order.kind === "unban" || order.kind === "unblock" ? order.kind : "reset";
    const linked = await Promise.all(
      (first.links ?? []).map(({ rule, hash }) =>
        commandUnlogged(getScope(), { rule, key: hash, byHash: true }, { kind }),
      ),
    );
    const found = linked.some((outcome) => outcome.found);
    return [found ? { ...first, account: { ...first.account, found } } : first, ...others];
  };
  return Promise.all(groups.map(follow));
}

/** Like `command`, for a caller that logs many changes in one line. */
export const commandUnlogged = async (
  scope: Scope,
  call: ClientCall,
  order: ClientCommand,
): Promise<ClientOutcome> =>
  summarize(await sendToAll(scope, await listCommandTargets(scope, call, order), order, call.who));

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

  // A network that is a candidate itself comes first, so it is not named as the reason for its own ban.
  const { warning, bannedNetworks, siteBans } =
    groups.find(([one]) => isNetworkHash(one.hash) || one.warning)?.[0] ?? counters[0];
  return {
    ...counters[0],
    warning,
    bannedNetworks,
    siteBans,
    counters,
    keptLongerBan: groups.flat().some(({ keptLongerBan }) => keptLongerBan) || undefined,
    found: found.length > 0 ? found.includes(true) : undefined,
  };
}
