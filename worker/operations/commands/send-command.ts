/** Sends a command to the owners of its counters, and to the hubs for its networks. */

import type { CommandAction } from "../../../shared/protocol/commands.ts";
import { quote } from "../../../shared/quote.ts";
import { getMaxReplacementLimit } from "../../../shared/rules/bounds/capacity.ts";
import { parseNetwork } from "../../../shared/rules/lists/network.ts";
import type { FoundBan } from "../../../shared/rules/lists/network-table.ts";
import { SITE_VERSION } from "../../../shared/rules/lists/site-bans.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { formatDuration } from "../../../shared/time.ts";
import { UNLIMITED } from "../../../shared/unlimited.ts";
import { BadRequest, Unavailable } from "../../engine/errors.ts";
import { callOwner } from "../../engine/owners/command.ts";
import {
  addEarlierVersions,
  commandNetworks,
  describeMissed,
  joinResults,
  type NetworkTarget,
  TOO_MANY_NETWORKS,
  toNetworkAccount,
  toNetworkCommand,
} from "../bans/network-commands.ts";
import { findSiteBans } from "../bans/site-commands.ts";
import type { Scope } from "../call.ts";
import { Counter } from "../counter.ts";
import {
  ANNOUNCEMENT_WAIT_MS,
  type ClientCommand,
  type CounterOutcome,
  describeAccount,
  describeBans,
  getReason,
  hasKeptLongerBan,
  toAction,
} from "./command-results.ts";
import type { Group, Targets } from "./command-targets.ts";
import { sendToAllGroups } from "./earlier-entries.ts";
import { describeAllowedClient, findCoveringList } from "./ineffective-commands.ts";

/** If only some owners carry out a command, it has partly taken effect. So this throws `Unavailable` then. */
export async function sendToAll(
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
    const send = (sent: CommandAction) => callOwner(env, counter.rule, counter.named, sent, background);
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

export async function sendToCounter(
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
  const stamped = target.completeStamp({ ...action, ...stamp });
  const send = (sent: CommandAction) => callOwner(env, rule, named, sent, background);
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
