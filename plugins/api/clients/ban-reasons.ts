/** Adds the author and the reason to a client's manual bans. Owners and isolates return neither, so a hub is asked. */
import type { ClientBan, ClientStatus } from "../../../shared/client-status.ts";
import type { Stamp } from "../../../shared/protocol/list-entries.ts";
import type { NetworkSelector } from "../../../shared/protocol/network-bans.ts";
import { parseSiteKey, WHOLE_SITE } from "../../../shared/rules/lists/site-bans.ts";
import { commandNetworks } from "../../../worker/operations/bans/network-commands.ts";
import { resolveSiteTarget } from "../../../worker/operations/bans/site-commands.ts";
import type { Scope } from "../../../worker/operations/call.ts";
import type { CounterOutcome } from "../../../worker/operations/commands/command-results.ts";
import { fetchStoredPage, selectEntries } from "../../../worker/operations/commands/lists.ts";
import type { Counter } from "../../../worker/operations/counter.ts";

async function fetchOwnStamp(
  { env, rules, background }: Scope,
  { handle, rule, hash }: Counter,
): Promise<Stamp | undefined> {
  // A page starts after its cursor.
  const previous = (BigInt(`0x${hash}`) - 1n).toString(16).padStart(hash.length, "0");
  const source = { env, rules, background, region: handle.limiter.location.region, ...selectEntries(rules) };
  const { entries } = await fetchStoredPage(
    source,
    "blocks",
    {
      cursor: `${rule.ruleId}.${previous}`,
      limit: 1,
    },
    "active",
  );
  return entries.find(({ key }) => key === hash)?.stamp;
}

/** Returns the hubs' entry of a banned network or of a site-wide ban. */
function selectEntry(
  scope: Scope,
  { own, hash }: CounterOutcome,
  ban: ClientBan,
): NetworkSelector | undefined {
  if (ban.scope === "site") {
    const entry = parseSiteKey(ban.key ?? "");
    return entry && { ...entry, key: "" };
  }
  if (own.rule === WHOLE_SITE) {
    return { ruleVersion: resolveSiteTarget(scope, hash, { kind: "inspect" }).ruleVersion, key: hash };
  }

  // The ban of a network is stored under the base rule, and applies to its plans and windows.
  const [{ rule }] = scope.rules.listByName(own.rule);
  const [base] = scope.rules.listByName(rule.baseRuleName ?? rule.name);
  return { ruleVersion: base.rule.ruleId, key: hash, network: ban.key };
}

async function fetchStamp(scope: Scope, outcome: CounterOutcome, ban: ClientBan): Promise<Stamp | undefined> {
  if (ban.scope === "client" && outcome.counter !== undefined) {
    return fetchOwnStamp(scope, outcome.counter);
  }
  const entry = selectEntry(scope, outcome, ban);
  const reply = entry && (await commandNetworks(scope, [{ ...entry, kind: "read" }]));
  return reply?.results[0]?.ban?.stamp;
}

/** A ban stays without its details if the hub does not reply. */
export async function addBanReasons(
  scope: Scope,
  outcome: CounterOutcome,
  status: ClientStatus,
): Promise<ClientStatus> {
  const addReason = async (ban: ClientBan): Promise<ClientBan> => {
    const stamp = await fetchStamp(scope, outcome, ban).catch(() => undefined);
    return stamp ? { ...ban, reason: stamp.reason, by: stamp.by, who: stamp.who, at: stamp.at } : ban;
  };
  return { ...status, bans: await Promise.all(status.bans.map(addReason)) };
}
