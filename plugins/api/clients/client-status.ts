/**
 * Completes the status of clients that operators know only by their hashes. The hubs know which bans have rejected
 * them, and the hashes of their IP addresses.
 */
import type { ClaimView } from "../../../shared/hub/claim-view.ts";
import { isNetworkHash } from "../../../shared/protocol/network-bans.ts";
import { parseNetwork } from "../../../shared/rules/lists/network.ts";
import type { FoundBan } from "../../../shared/rules/lists/network-table.ts";
import { isHashedSiteVersion, WHOLE_SITE } from "../../../shared/rules/lists/site-bans.ts";
import { READ_STATE } from "../../../worker/engine/owners/command.ts";
import type { RuleHandle } from "../../../worker/engine/rule-handle.ts";
import { listRuleCalls } from "../../../worker/operations/bans/site-commands.ts";
import { type Scope, sendToOwner } from "../../../worker/operations/call.ts";
import {
  type ClientCall,
  type ClientOutcome,
  describeAccount,
  describeBans,
} from "../../../worker/operations/commands/command-results.ts";
import { Counter, lookUp } from "../../../worker/operations/counter.ts";
import type { Claim } from "../../../worker/remote/results.ts";
import type { HubsApi } from "../hubs-api.ts";

/** Bounds the calls of one list. A further client is shown with its last rejection. */
const OWNER_READS_MAX = 100;

/**
 * Hubs do not retain the announcement of every ban. An imported ban has none, and an idle hub loses that of an automatic ban.
 * Asks the owners of the clients that may have such a ban, and returns the ends by hash.
 */
async function fetchOwnersBans(
  scope: Scope,
  views: readonly ClaimView[],
  byVersion: ReadonlyMap<string, RuleHandle>,
): Promise<ReadonlyMap<string, number>> {
  const listed: Counter[] = [];
  const rejected: Counter[] = [];
  for (const { key, ruleVersion, penaltyUntil, rejectedAt } of views) {
    const handle = byVersion.get(ruleVersion);
    if (handle === undefined || penaltyUntil) {
      continue;
    }
    const counter = new Counter(handle, { key, byHash: true });
    const bansAutomatically = (handle.rule.blockFor ?? handle.change?.blockForMs) !== undefined;
    if (handle.limiter.clients.listed.has(key)) {
      listed.push(counter);
    } else if (bansAutomatically && rejectedAt !== undefined) {
      rejected.push(counter);
    }
  }
  const read = async (counter: Counter): Promise<[string, number]> => {
    const account = await sendToOwner(scope, counter, READ_STATE).catch(() => undefined);
    return [counter.hash, account?.bannedUntil ?? 0];
  };
  return new Map(await Promise.all([...listed, ...rejected].slice(0, OWNER_READS_MAX).map(read)));
}

async function findBans(
  { background }: Scope,
  handle: RuleHandle,
  { key, label, networkBan }: ClaimView,
): Promise<readonly FoundBan[]> {
  const readable = label === undefined ? undefined : lookUp(handle, label);
  const counter = readable?.hash === key ? readable : new Counter(handle, { key, byHash: true });
  const bans = await counter.findNetworkBans(background);
  const applies = networkBan?.isSiteWide ? handle.limiter.siteBans.isEnforced : handle.isEnforced;
  return networkBan && applies && !bans.some(({ network }) => network === networkBan.network)
    ? [...bans, networkBan]
    : bans;
}

/** Lists the clients that are claimed, rejected or banned under these rules. */
export async function listClaims(
  scope: Scope,
  hubs: HubsApi,
  handles: readonly RuleHandle[],
): Promise<readonly Claim[]> {
  const byVersion = new Map(handles.map((handle) => [handle.rule.version, handle]));
  const first = handles[0]?.limiter;
  await first?.catchUp(scope.background);
  // Only the isolates know the clients that a banned network or a site-wide ban rejects.
  if (first?.networks.isEmpty === false) {
    await hubs.collectReports();
  }
  const views = await hubs.fetchClaims(handles.map(({ rule }) => rule));
  const limiters = new Set(views.map(({ ruleVersion }) => byVersion.get(ruleVersion)?.limiter));
  await Promise.all(Array.from(limiters, (limiter) => limiter?.catchUp(scope.background)));
  const ownersBans = await fetchOwnersBans(scope, views, byVersion);
  const claims: Claim[] = [];
  for (const view of views) {
    const handle = byVersion.get(view.ruleVersion);
    if (handle === undefined) {
      continue;
    }
    const { name, plan } = handle.rule;
    const bans = await findBans(scope, handle, view);
    const bannedUntil = Math.max(
      view.penaltyUntil ?? ownersBans.get(view.key) ?? 0,
      ...bans.map(({ until }) => until),
    );
    claims.push({
      rule: name,
      ...(plan?.name !== undefined && { plan: plan.name }),
      key: view.label ?? view.key,
      claimedUntil: view.claimedUntil ?? null,
      blockedUntil: Math.max(view.fullUntil ?? 0, bannedUntil) || null,
      bannedUntil: bannedUntil || null,
      ...(view.rejectedAt !== undefined && { rejectedAt: view.rejectedAt }),
    });
  }
  return claims;
}

/** Adds the bans that a command cannot find from a hash. It returns the outcome for any other key unchanged. */
export async function addHiddenBans(
  scope: Scope,
  hubs: HubsApi,
  call: ClientCall,
  outcome: ClientOutcome,
): Promise<ClientOutcome> {
  if (call.rule === WHOLE_SITE) {
    return warnOfNetworks(scope, call, outcome);
  }
  if (call.key !== outcome.hash || isNetworkHash(call.key)) {
    return outcome;
  }
  const handles = scope.rules.listCounters(call.rule);
  // The command has taken effect, so it must not fail here.
  const views = await hubs.fetchClaims(handles.map(({ rule }) => rule)).catch(() => []);
  const view = views.find(({ key }) => key === call.key);
  const handle = handles.find(({ rule }) => rule.version === view?.ruleVersion);
  const bans = view && handle ? await findBans(scope, handle, view) : [];
  if (handle === undefined || bans.length === 0) {
    return outcome;
  }
  const counters = outcome.counters.map(({ account, hash }) =>
    describeAccount(handle.rule, account, hash, undefined, bans),
  );
  return { ...outcome, ...counters[0], counters, warning: describeBans("client", bans, { kind: "peek" }) };
}

/** A site-wide ban hides the shorter ban of a network, so not even the hubs know whether one contains the client. */
function warnOfNetworks(scope: Scope, { key }: ClientCall, outcome: ClientOutcome): ClientOutcome {
  const isHash =
    listRuleCalls(scope, key).every(({ byHash }) => byHash) && !parseNetwork(outcome.account.key);
  const tables = (scope.rules.handles[0] as RuleHandle).limiter.networks.merge();
  const hasNetworks = Object.keys(tables).some((name) => !isHashedSiteVersion(name.split(".")[0] as string));
  if (!isHash || !hasNetworks || !outcome.result.success) {
    return outcome;
  }
  const doubt =
    "a banned network may still contain the client, which its hash does not show. Search for its IP address to find out";
  return { ...outcome, warning: outcome.warning ? `${outcome.warning}. Also, ${doubt}` : doubt };
}
