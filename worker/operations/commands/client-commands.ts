import type { CommandAction } from "../../../shared/protocol/commands.ts";
import { isNetworkHash } from "../../../shared/protocol/network-bans.ts";
import { quote } from "../../../shared/quote.ts";
import { getMaxReplacementLimit } from "../../../shared/rules/bounds/capacity.ts";
import { PREFLIGHT_PREFIXES } from "../../../shared/rules/keys/request-key.ts";
import { findUngroupedKey, resolveExplicitKey } from "../../../shared/rules/keys/supplied-key.ts";
import { screenCall } from "../../../shared/rules/lists/allow-deny.ts";
import { isWithinClient, parseNetwork } from "../../../shared/rules/lists/network.ts";
import type { FoundBan } from "../../../shared/rules/lists/network-table.ts";
import { SITE_VERSION, WHOLE_SITE } from "../../../shared/rules/lists/site-bans.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { formatDuration } from "../../../shared/time.ts";
import { UNLIMITED } from "../../../shared/unlimited.ts";
import { BadRequest, Unavailable } from "../../engine/errors.ts";
import { callOwner } from "../../engine/owners/command.ts";
import type { RuleHandle } from "../../engine/rule-handle.ts";
import {
  addEarlierVersions,
  commandNetworks,
  describeMissed,
  joinResults,
  listNetworkTargets,
  type NetworkTarget,
  TOO_MANY_NETWORKS,
  toNetworkAccount,
  toNetworkCommand,
} from "../bans/network-commands.ts";
import { commandSite, findSiteBans, listRuleCalls } from "../bans/site-commands.ts";
import { resolveCall, type Scope } from "../call.ts";
import { Counter, lookUp } from "../counter.ts";
import { LIBRARY } from "../front-ends.ts";
import {
  type Candidates,
  createKeyError,
  listCandidates,
  pickInUse,
  rankUse,
  warnIneffective,
} from "../keys/candidates.ts";
import { warnIfUnmatched } from "../keys/unmatched-keys.ts";
import { describeDuration, describeKeys, runAudited } from "./audit.ts";
import {
  ANNOUNCEMENT_WAIT_MS,
  BAN_MAY_BE_MISSED,
  type ClientCall,
  type ClientCommand,
  type ClientOutcome,
  type CounterOutcome,
  describeAccount,
  describeBans,
  getReason,
  hasKeptLongerBan,
  toAction,
} from "./command-results.ts";
import { sendToAllGroups } from "./earlier-entries.ts";
import {
  describeAllowedClient,
  findAllowList,
  findBypass,
  findCoveringList,
  findPartialBan,
  findPartialOverlap,
} from "./ineffective-commands.ts";

type Group<Item> = readonly [Item, ...Item[]];

/** Returns, for each candidate of the key, the rule's counter and those of its plans. */
export function listTargets(scope: Scope, call: ClientCall, order?: ClientCommand): Group<Group<Counter>> {
  const { isOperator } = scope.caller.frontEnd;
  const handles = scope.rules.listCounters(call.rule);
  const setsEntry = order !== undefined && "seconds" in order;

  // Version 0.5.0 has stored entries for keys that only `limit` can count, such as `all=global`.
  const isCountedOnly = (handle: RuleHandle): boolean =>
    !lookUp(handle, call.key) && resolveExplicitKey(handle.extractor, call.key) !== undefined;
  const isLookup = isOperator && (setsEntry || !handles.every(isCountedOnly));
  if (isLookup && !call.byHash) {
    for (const handle of handles) {
      if (!lookUp(handle, call.key)) {
        throw createKeyError(handle, call.key);
      }
    }
  }

  const ungrouped = findUngroupedKey(scope.rules.listByName(call.rule)[0].extractor, call.key);
  const candidates = [...listCandidates(scope, call, isLookup || ungrouped !== undefined)];
  // An entry from 0.3.0 can be read and lifted. A new one applies to the network.
  if (ungrouped && order && !setsEntry && !candidates.some(({ key }) => key === ungrouped)) {
    candidates.push(resolveCall(scope, { ...call, key: ungrouped }, true));
  }

  // Rules of several limiters can share a name without sharing their kind of key.
  return candidates.map((candidate) =>
    handles.map((handle) => candidate.with({ limit: "unknown" }, handle)).filter(({ isValid }) => isValid),
  ) as readonly (readonly Counter[])[] as Group<Group<Counter>>;
}

type Targets = Group<Group<Counter | NetworkTarget>>;

async function listCommandTargets(scope: Scope, call: ClientCall, order: ClientCommand): Promise<Targets> {
  const { background, rules, caller } = scope;
  const [handle] = rules.listByName(call.rule);
  const { rule } = handle;
  const range = parseNetwork(call.key);

  // Catch up with the hub, because a new or idle isolate may not have the current networks and temporary changes.
  // A ban is too urgent to wait for them.
  const needsHub =
    range ||
    (caller.frontEnd.isOperator &&
      (order.kind === "inspect" || screenCall({ ...call, rule }).addresses.length > 0));
  if (needsHub && !("seconds" in order)) {
    await handle.limiter.catchUpFully(background);
  }

  const [network, ...others] = listNetworkTargets(scope, call, order);
  const isSmall = range && isWithinClient(range, rule);
  const listClient = (): Group<Group<Counter>> =>
    listTargets(scope, { ...call, key: call.key.replace(/^(?:ip=)?(.*)\/.*/, "ip=$1") }, order);
  if (network !== undefined) {
    if (!isSmall || order.kind === "block") {
      return [[network, ...others]];
    }
    // A range within one client may have been banned as that client too, and as a key of its own.
    const groups = [...listClient(), ...(lookUp(handle, call.key) ? listTargets(scope, call, order) : [])];
    return [[network, ...others], ...new Map(groups.map((group) => [group[0].hash, group])).values()];
  }

  const targets = listTargets(scope, call, order);
  const [[first]] = targets;
  // In code, a range within one client, such as `203.0.113.9/32`, is a key of its own. A ban reaches the client too.
  const reachesClient =
    (order.kind === "block" || order.kind === "unban") &&
    isSmall &&
    !first.isLookup &&
    `${rule.key}` === "ip" &&
    first.isMisleading;
  return reachesClient ? [...listClient(), ...targets] : targets;
}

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

/**
 * `block_for` also bans the counters of a client's preflights, which keeps a browser out. Returns true if the command
 * found something to undo there.
 */
async function liftPreflightBans(scope: Scope, targets: Targets, order: ClientCommand): Promise<boolean> {
  if (order.kind !== "unban" && order.kind !== "unblock") {
    return false;
  }

  const counters = targets.flat().flatMap((target) => {
    if (!(target instanceof Counter) || target.byHash) {
      return [];
    }
    const { rule, handle, resolved } = target;
    if ((rule.blockFor ?? handle.change?.blockForMs) === undefined) {
      return [];
    }
    return PREFLIGHT_PREFIXES.flatMap((prefix) => lookUp(handle, prefix + resolved.text) ?? []);
  });

  const action = toAction(order);
  const outcomes = await Promise.all(
    counters.map((counter) => sendToCounter(scope, counter, action, undefined)),
  );
  return outcomes.some(({ account }) => account.found);
}

/** A command whose targets have been found. */
interface ResolvedCommand {
  readonly scope: Scope;
  readonly call: ClientCall;
  readonly order: ClientCommand;
  readonly targets: Targets;
  readonly getWindowScope: () => Scope;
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

  const hadPreflightBan = await liftPreflightBans(scope, targets, order);
  const changed = { ...outcome, warning, found: hadRangeBan || hadPreflightBan || outcome.found };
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

/** Returns the outcome's warning. If it has none, this warns about a key that looks like a mistake. */
async function checkKey(
  { scope, order, targets }: ResolvedCommand,
  { counters, warning }: ClientOutcome,
): Promise<string | undefined> {
  const [[first]] = targets;
  if (warning !== undefined || !(first instanceof Counter)) {
    return warning;
  }

  const accounts = counters.map(({ account }) => account);
  return warnIfUnmatched(scope, targets.flat() as readonly unknown[] as Candidates, order.kind, accounts);
}

/** Returns a warning if a change does not have its whole effect on requests. */
function findIneffectiveChange(resolved: ResolvedCommand, outcome: ClientOutcome): string | undefined {
  const { call, order, targets } = resolved;
  const [[first]] = targets;
  const warn = (reason: string | undefined) => reason && warnIneffective(first.rule, reason);

  const bypasses = listCandidateTargets(resolved).map((target) =>
    findBypass(target, order.kind, "seconds" in order),
  );
  const isBanByKey = order.kind === "block" && !call.byHash && first instanceof Counter;
  return (
    warn(bypasses.find(Boolean)) ?? outcome.warning ?? (isBanByKey ? warn(findPartialBan(first)) : undefined)
  );
}

/** Returns a warning if an allow list exempts some of the IP addresses of a ban. */
function findOverlap(resolved: ResolvedCommand): string | undefined {
  return resolved.order.kind === "block"
    ? listCandidateTargets(resolved).map(findPartialOverlap).find(Boolean)
    : undefined;
}

/** Returns one target for each candidate of a client's key. For a hash or a network, it returns only the first. */
function listCandidateTargets({ call, targets }: ResolvedCommand): readonly (Counter | NetworkTarget)[] {
  const [[first]] = targets;
  const isByKey = !call.byHash && first instanceof Counter;
  return isByKey ? targets.map(([target]) => target) : [first];
}

const joinWarnings = (warnings: readonly (string | undefined)[]): string | undefined =>
  warnings.filter(Boolean).join(". Also, ") || undefined;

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

/** If only some owners carry out a command, it has partly taken effect. So this throws `Unavailable` then. */
async function sendToAll(
  scope: Scope,
  targets: Targets,
  order: ClientCommand,
  who: string | undefined,
): Promise<readonly Group<CounterOutcome>[]> {
  const action = toAction(order);
  for (const { rule } of targets.flat()) {
    assertOverrideFits(rule, action);
  }

  const sent = targets.map((group) =>
    group.map((target) =>
      target instanceof Counter
        ? sendToCounter(scope, target, action, who, getReason(order))
        : sendToNetwork(scope, target, action, who, getReason(order)),
    ),
  );
  const results = await Promise.allSettled(sent.flat());
  const errors = results.flatMap((result): unknown[] =>
    result.status === "rejected" ? [result.reason] : [],
  );
  if (errors.length === 0) {
    return Promise.all(sent.map((group) => Promise.all(group))) as never;
  }

  const error = errors.find((reason) => !(reason instanceof BadRequest)) ?? errors[0];
  if (error instanceof BadRequest && errors.length < results.length) {
    throw new Unavailable(`the call took effect for only some plans: ${error.message}`);
  }
  throw error;
}

async function sendToNetwork(
  scope: Scope,
  target: NetworkTarget,
  action: CommandAction,
  who: string | undefined,
  reason?: string,
): Promise<CounterOutcome> {
  const { background, caller } = scope;
  const { handle, rule, hash } = target;
  const stamp = "until" in action && { stamp: handle.createStamp(caller.by, who, reason) };
  const order = toNetworkCommand(target, { ...action, ...stamp });
  if (order.kind !== "ban" || !order.keepsLonger) {
    await handle.limiter.catchUpFully(background);
  }
  const reply = await commandNetworks(scope, addEarlierVersions(target, order));
  const { ban, found } = joinResults(reply.results);
  if (order.kind === "ban" && ban === undefined) {
    throw new BadRequest(target.network ? TOO_MANY_NETWORKS : "key: no banned network has this hash");
  }

  const account = { ...toNetworkAccount(target, ban), ...(order.kind === "lift" && { found }) };
  const range = parseNetwork(account.key);
  const findBans = (): readonly FoundBan[] =>
    range ? handle.limiter.networks.findByRange(rule, range, Date.now()) : [];
  const isOwn = ({ network }: FoundBan): boolean => network === range?.text;
  if (caller.frontEnd.waitsForBan) {
    await handle.limiter.waitForHub(
      (now) => findBans().some(isOwn) === (account.bannedUntil ?? 0) > now,
      Date.now() + ANNOUNCEMENT_WAIT_MS,
      background,
    );
  }

  const siteWide =
    range && handle.limiter.siteBans.isEnforced
      ? findSiteBans(handle.limiter, range.text, { ruleVersion: SITE_VERSION, network: range.text })
      : [];
  const allowList = findCoveringList(rule, range);
  const wider = allowList ? [] : [...findBans().filter((other) => !isOwn(other)), ...siteWide];
  const isAllowed = allowList !== undefined || (!handle.isEnforced && siteWide.length === 0);
  const outcome = describeAccount(rule, account, hash, isAllowed || undefined, wider);

  const status =
    allowList && order.kind === "read"
      ? describeAllowedClient(allowList)
      : describeBans("range", wider, action);
  return {
    ...outcome,
    warning: describeMissed(reply) ?? status,
    keptLongerBan: hasKeptLongerBan(action, account.bannedUntil),
  };
}

/**
 * Sends a command that only reads. An owner learns of a plan's new limit from the next request under that plan, so a client
 * with a plan may be read again under it.
 */
export async function readCounter(
  { env, rules, background }: Scope,
  target: Counter,
  action: CommandAction,
): Promise<Awaited<ReturnType<typeof callOwner>> & { readonly counter: Counter }> {
  const read = async (counter: Counter) => {
    const send = () => callOwner(env, counter.rule, counter.named, action, background);
    return { ...(await sendToAllGroups({ env, background }, counter, action, send)), counter };
  };

  const reply = await read(target);
  const { plan, limit } = reply.result;
  const handle = rules
    .listByName(target.rule.name)
    .find(({ rule }) => rule.sharesId && rule.plan?.name === plan);
  if (handle === undefined || plan === undefined) {
    return reply;
  }

  const counter = target.with({}, handle);
  return handle.change || handle.rule.limit !== limit ? read(counter) : { ...reply, counter };
}

async function sendToCounter(
  scope: Scope,
  target: Counter,
  action: CommandAction,
  who: string | undefined,
  reason?: string,
): Promise<CounterOutcome> {
  const { env, background, caller } = scope;
  const { handle, rule, named, hash } = target;
  const stamp = "until" in action && { stamp: handle.createStamp(caller.by, who, reason) };

  // Connect to the hub, because only a connected isolate receives the survey, and shows the owner its own usage.
  if (action.kind === "peek" && target.hasCounted) {
    handle.limiter.listen(background);
  }
  const stamped = { ...action, ...stamp };
  const send = () => callOwner(env, rule, named, stamped, background);
  const { result, links, counter } =
    action.kind === "peek"
      ? await readCounter(scope, target, action)
      : { ...(await sendToAllGroups(scope, target, stamped, send)), counter: target };
  if (stamp) {
    target.markListed();
  }

  if (action.kind === "block") {
    const giveUpAt = Math.min(action.until, Date.now() + ANNOUNCEMENT_WAIT_MS);
    if (caller.frontEnd.waitsForBan) {
      await handle.limiter.waitForHub(
        (now) => target.record?.lease.blocks.isBanned(now),
        giveUpAt,
        background,
      );
    }
  } else if (action.kind !== "peek") {
    target.forgetRejection();
  }

  const plan = rule.plan?.name;
  const bans = await target.findNetworkBans(background);
  const account = { ...result, ...(plan !== undefined && { plan }) };
  // A site-wide ban also applies under a rule that is not enforced.
  const isAllowed = (!counter.handle.isEnforced && bans.length === 0) || target.checkAccessLists();
  const outcome = describeAccount(rule, account, hash, isAllowed, bans);
  return {
    ...outcome,
    counter,
    links,
    warning: describeBans("client", bans, action),
    keptLongerBan: hasKeptLongerBan(action, account.bannedUntil),
  };
}

/**
 * Rejects an override before anything is sent. Otherwise one plan's owner could refuse it while another
 * applies it.
 */
export function assertOverrideFits(rule: Rule, action: CommandAction): void {
  if (action.kind !== "override" || action.limit === null || action.limit === UNLIMITED) {
    return;
  }

  const { name, window } = rule;
  const max = getMaxReplacementLimit(rule);
  if (action.limit > max) {
    throw new BadRequest(
      `limit: expected at most ${max} for the ${formatDuration(window)} window of the rule ${quote(name)}, got ${action.limit}`,
    );
  }
}
