/** Bans a network, lifts its ban or inspects it. See `shared/protocol/network-bans.ts`. */
import { REGIONS, type Region } from "../../shared/places/region.ts";
import type { CommandAction, CommandResult } from "../../shared/protocol/commands.ts";
import {
  isNetworkHash,
  NETWORK_BANS_MAX,
  NETWORK_HASH_SUFFIX,
  type NetworkChange,
  type NetworkChangeResult,
} from "../../shared/protocol/network-bans.ts";
import { describeWideNetwork, parseNetwork } from "../../shared/rules/network.ts";
import { epochMs } from "../../shared/time.ts";
import type { Scope } from "./call.ts";
import { callWithTimeout } from "./command.ts";
import { BadRequest, Unavailable } from "./errors.ts";
import { parseKeyHash } from "./named-key.ts";
import type { IndexedRule } from "./rule-names.ts";

export const TOO_MANY_NETWORKS: string = `at most ${NETWORK_BANS_MAX} networks can be banned at a time. Lift a ban, or move some to the rule's deny list`;

/** A network under one rule. Without `network`, only its hash is known. */
export interface NetworkTarget extends IndexedRule {
  readonly hash: string;
  readonly network: string | undefined;
}

/**
 * Returns a target for each rule of this name, or none if the command is not for a network.
 * Throws `BadRequest` for a very wide ban that is not confirmed.
 */
export function listNetworkTargets(
  { rules, keys, caller }: Scope,
  {
    rule: name,
    key,
    byHash,
  }: { readonly rule: string; readonly key: string; readonly byHash?: boolean | undefined },
  { kind, confirm }: { readonly kind: string; readonly confirm?: boolean | undefined },
): readonly NetworkTarget[] {
  const [{ rule }] = rules.listByName(name);
  const network = byHash ? undefined : parseNetwork(key, rule);
  if (kind === "override" || kind === "reset" || !(byHash ? isNetworkHash(key) : network)) return [];
  // Code may pass on a value that a client has chosen, such as a user name. That must not affect other clients.
  if (!(caller.frontEnd.isOperator || byHash || confirm)) return [];
  if (kind === "block" && network?.isWide && !confirm)
    throw new BadRequest(
      `key: ${describeWideNetwork(network)}. To ban it, call block with confirm: true, or --force in the CLI`,
    );
  return rules
    .listByName(rule.baseRuleName ?? name)
    .filter((counter) => counter.rule.plan?.name === undefined)
    .map((counter) => ({
      ...counter,
      network: network?.text,
      hash: network
        ? keys.find(counter.index, network.text, true)?.hash.slice(0, 16) + NETWORK_HASH_SUFFIX
        : parseKeyHash(key).hash,
    }));
}

export const toNetworkChange = (
  { rule, hash, network }: NetworkTarget,
  action: CommandAction,
): NetworkChange => ({
  ruleVersion: rule.version,
  rule: rule.name,
  key: hash,
  network,
  ...(action.kind === "block"
    ? { until: action.until, keepsLonger: action.keepsLonger === true, stamp: action.stamp }
    : { until: 0, keepsLonger: action.kind === "peek" }),
});

/** Applies changes at all hubs. Throws `Unavailable` if a hub has missed them. A repeat then completes them. */
export async function changeNetworks(
  { env, keys }: Pick<Scope, "env" | "keys">,
  changes: readonly NetworkChange[],
  isReadOnly = false,
): Promise<readonly NetworkChangeResult[]> {
  const missed = new Set<Region>();
  const send = (region: Region, sent: readonly NetworkChange[]) =>
    callWithTimeout<readonly NetworkChangeResult[]>(region, async () =>
      env.REGION_HUB.getByName(region, { locationHint: region }).changeNetworks(sent),
    ).catch(() => void missed.add(region));
  const nearest = keys.locate(0).limiter.region;
  const others = REGIONS.filter((region) => region !== nearest);
  const results = (await send(nearest, changes)) ?? (await send(others[0] as Region, changes));
  if (results === undefined)
    throw new Unavailable("the hubs did not reply, or run an older release; repeat the call");
  if (isReadOnly) return results;
  // Another hub may still have a ban that this one no longer knows by its hash.
  const copies = changes.flatMap(
    (change, index) => results[index]?.ban ?? (change.until === 0 ? change : []),
  );
  await Promise.all(others.map((region) => send(region, copies)));
  if (missed.size > 0)
    throw new Unavailable(
      `the change may not apply in ${[...missed].join(", ")}, where the hub did not reply; repeat the call`,
    );
  return results;
}

/** Carries out a command. A network has no counter, so it is described as an unused account. */
export async function sendNetworkCommand(
  scope: Scope,
  target: NetworkTarget,
  action: CommandAction,
): Promise<CommandResult> {
  const { rule, hash } = target;
  const { kind } = action;
  const [result] = await changeNetworks(scope, [toNetworkChange(target, action)], kind === "peek");
  const { ban, found } = result as NetworkChangeResult;
  if (kind === "block" && ban === undefined)
    throw new BadRequest(target.network ? TOO_MANY_NETWORKS : "key: no banned network has this hash");
  const now = epochMs(Date.now());
  const until = ban && ban.until > now ? epochMs(ban.until) : null;
  const network = ban?.network ?? target.network;
  return {
    rule: rule.name,
    key: network ? `ip=${network}` : hash,
    epoch: 0,
    window: 0,
    count: 0,
    limit: rule.limit,
    resetAt: until ?? now,
    claimed: false,
    claimedBy: "",
    sources: 0,
    blockedUntil: until,
    bannedUntil: until,
    override: null,
    ...(kind !== "block" && kind !== "peek" && { found }),
  };
}
