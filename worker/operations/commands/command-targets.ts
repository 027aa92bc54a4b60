/** Finds the counters and networks that a command's key stands for. */

import { findUngroupedKey, resolveExplicitKey } from "../../../shared/rules/keys/supplied-key.ts";
import { screenCall } from "../../../shared/rules/lists/allow-deny.ts";
import { isWithinClient, parseNetwork } from "../../../shared/rules/lists/network.ts";
import type { RuleHandle } from "../../engine/rule-handle.ts";
import { listNetworkTargets, type NetworkTarget } from "../bans/network-commands.ts";
import { resolveCall, type Scope } from "../call.ts";
import { type Counter, lookUp } from "../counter.ts";
import { createKeyError, listCandidates } from "../keys/candidates.ts";
import type { ClientCall, ClientCommand } from "./command-results.ts";

export type Group<Item> = readonly [Item, ...Item[]];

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

export type Targets = Group<Group<Counter | NetworkTarget>>;

export async function listCommandTargets(
  scope: Scope,
  call: ClientCall,
  order: ClientCommand,
): Promise<Targets> {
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

/** A command whose targets have been found. */
export interface ResolvedCommand {
  readonly scope: Scope;
  readonly call: ClientCall;
  readonly order: ClientCommand;
  readonly targets: Targets;
  readonly getWindowScope: () => Scope;
}
