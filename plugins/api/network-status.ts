/** Tells an operator how banned networks affect the client or the network of a command. */
import { lookUpKey } from "../../shared/isolate/banned-networks.ts";
import { type IpRange, IpRanges, parseIpRange } from "../../shared/rules/ip-ranges.ts";
import { epochMs } from "../../shared/time.ts";
import type { Scope } from "../../worker/api/call.ts";
import { warnIneffective } from "../../worker/api/candidates.ts";
import {
  type ClientCall,
  type ClientCommand,
  type ClientOutcome,
  type CounterOutcome,
  command,
  describeAccount,
  listTargets,
} from "../../worker/api/client-commands.ts";
import { listNetworkTargets } from "../../worker/api/network-commands.ts";
import type { IndexedRule } from "../../worker/api/rule-names.ts";
import { EVERY_RULE } from "../../worker/engine/rule-uses.ts";

export interface ExplainedOutcome extends ClientOutcome {
  /** The banned networks that contain the key, other than the key itself. */
  readonly bannedNetworks?: readonly string[];
}

/** Carries out a command, and adds the banned networks that contain its key. */
export async function commandWithNetworks(
  scope: Scope,
  call: ClientCall,
  order: ClientCommand,
): Promise<ExplainedOutcome> {
  const { keys } = scope;
  const networks = listNetworkTargets(scope, call, order);
  const clients =
    networks.length > 0 || call.byHash
      ? []
      : listTargets(scope, call, order)
          .flat()
          .filter((target) => lookUpKey(() => 1, keys.resolve(target).text));
  const setsEntry = "seconds" in order;
  // A new or idle isolate may not have the current list. A ban is too urgent to wait for it.
  if (!setsEntry)
    await Promise.all(
      [...networks, ...clients].map(({ index }) => keys.locate(index).limiter.catchUp(keys.background)),
    );
  const outcome = await command(scope, call, order);
  const names = new Set<string>();
  for (const target of clients)
    if (await keys.findNetworkBan(target)) {
      const { text } = keys.resolve(target);
      for (const [, name] of listBans(scope, target)) {
        const ranges = new IpRanges([parseIpRange(name) as IpRange]);
        if (lookUpKey((client) => Number(ranges.has(client)), text)) names.add(name);
      }
    }
  const counters = outcome.counters.map((counter, position): CounterOutcome => {
    const target = networks[position];
    const { account, hash } = counter;
    const wider = target ? listBans(scope, target).filter(([, name]) => contains(name, account.key)) : [];
    if (!target || wider.length === 0) return counter;
    for (const [, name] of wider) names.add(name);
    const until = epochMs(Math.max(account.bannedUntil ?? 0, ...wider.map(([, , end]) => end)));
    const banned = { ...account, resetAt: until, blockedUntil: until, bannedUntil: until };
    return describeAccount(target.rule, banned, hash, !keys.isEnforced(target.index) || undefined);
  });
  const warning = outcome.warning ?? (setsEntry ? warnIfOnlyCalled(scope, networks[0]) : undefined);
  if (names.size === 0) return { ...outcome, warning };
  const bannedNetworks = [...names];
  const plural = names.size > 1 ? "s" : "";
  return {
    ...outcome,
    ...counters[0],
    counters,
    bannedNetworks,
    warning:
      (setsEntry && warning) ||
      `the ${networks.length > 0 ? "range" : "client"} is in the banned network${plural} ${bannedNetworks.join(", ")}. To let it in, unban the network${plural}, or add it to the rule's allow list`,
  };
}

/** Returns the bans in force. They are stored under the rule for clients without a plan or a window of their own. */
function listBans({ rules, keys }: Scope, { index, rule }: IndexedRule) {
  const versions = rules.listByName(rule.baseRuleName ?? rule.name).map((base) => base.rule.version);
  return keys
    .locate(index)
    .limiter.networks.list.bans.filter(
      ([version, , until]) => versions.includes(version) && until > Date.now(),
    );
}

/** True if a key is a smaller network within this one. */
function contains(network: string, key: string): boolean {
  const [address, bits] = key.split("/");
  const widerBits = Number(network.split("/")[1]);
  const widened = widerBits < Number(bits) && parseIpRange(`${address?.replace("ip=", "")}/${widerBits}`);
  return Boolean(widened) && JSON.stringify(widened) === JSON.stringify(parseIpRange(network));
}

/** Warns about a network's ban under a rule that matches no requests, unless a middleware is known to name the rule. */
function warnIfOnlyCalled({ keys }: Scope, target: IndexedRule | undefined): string | undefined {
  if (target?.rule.match.paths.length !== 0) return undefined;
  const { uses } = keys.locate(target.index).limiter;
  if (uses?.isApplied(target.rule.name) && !uses.isApplied(EVERY_RULE)) return undefined;
  return warnIneffective(
    target.rule,
    "calls from code are rejected only if their key has an IP address in this network",
  );
}
