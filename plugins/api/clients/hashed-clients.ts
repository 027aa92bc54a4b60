/**
 * Completes the status of clients that operators know only by their hashes. The hubs know which bans have rejected
 * them, and the hashes of their IP addresses.
 */

import { isNetworkHash } from "../../../shared/protocol/network-bans.ts";
import { parseNetwork } from "../../../shared/rules/lists/network.ts";
import type { FoundBan } from "../../../shared/rules/lists/network-table.ts";
import { isHashedSiteVersion, WHOLE_SITE } from "../../../shared/rules/lists/site-bans.ts";
import type { RuleHandle } from "../../../worker/engine/rule-handle.ts";
import { listRuleCalls } from "../../../worker/operations/bans/site-commands.ts";
import type { Scope } from "../../../worker/operations/call.ts";
import {
  type ClientCall,
  type ClientOutcome,
  describeAccount,
  describeBans,
} from "../../../worker/operations/commands/command-results.ts";
import { Counter, lookUp } from "../../../worker/operations/counter.ts";
import type { Claim } from "../../../worker/remote/results.ts";
import type { HubsApi } from "../hubs-api.ts";
import type { ClaimView } from "../logic/claim-view.ts";
import { buildStatus, fetchReading, type Reading } from "./status-reader.ts";

/** Bounds the calls of one list. A further client is shown as the hubs know it. */
const OWNER_READS_MAX = 100;

/**
 * The hubs' announcements can be outdated or missing: no owner announces a rule change, and an imported ban has no
 * announcement. Asks the owners, and returns their readings by hash.
 */
async function fetchReadings(
  scope: Scope,
  views: readonly ClaimView[],
  byVersion: ReadonlyMap<string, RuleHandle>,
): Promise<ReadonlyMap<string, Reading | undefined>> {
  const counters = views.flatMap((view) => {
    const handle = byVersion.get(view.ruleVersion);
    return handle === undefined ? [] : { view, counter: toCounter(handle, view) };
  });
  // The hubs know least about a listed or a rejected client.
  const rank = ({ view, counter }: (typeof counters)[number]): number =>
    view.penaltyUntil
      ? 1
      : 2 * Number(counter.handle.limiter.clients.listed.has(view.key)) +
        Number(view.rejectedAt !== undefined);

  const chosen = counters.toSorted((a, b) => rank(b) - rank(a)).slice(0, OWNER_READS_MAX);
  const read = async ({ counter }: (typeof counters)[number]) =>
    [counter.hash, await fetchReading(scope, counter, {}).catch(() => undefined)] as const;
  return new Map(await Promise.all(chosen.map(read)));
}

/** Prefers the readable key, by which the rule's lists and the banned networks can be checked. */
function toCounter(handle: RuleHandle, { key, label }: ClaimView): Counter {
  const readable = label === undefined ? undefined : lookUp(handle, label);
  return readable?.hash === key ? readable : new Counter(handle, { key, byHash: true });
}

async function findBans(
  { background }: Scope,
  handle: RuleHandle,
  view: ClaimView,
): Promise<readonly FoundBan[]> {
  const { networkBan } = view;
  const bans = await toCounter(handle, view).findNetworkBans(background);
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
  const readings = await fetchReadings(scope, views, byVersion);
  const claims: Claim[] = [];
  for (const view of views) {
    const handle = byVersion.get(view.ruleVersion);
    if (handle === undefined) {
      continue;
    }
    const { name, plan } = handle.rule;
    const bans = await findBans(scope, handle, view);
    const reading = readings.get(view.key);
    const own = reading?.own ?? { bannedUntil: view.penaltyUntil, blockedUntil: view.fullUntil };
    const bannedUntil = Math.max(own.bannedUntil ?? 0, ...bans.map(({ until }) => until));
    claims.push({
      rule: name,
      ...(plan?.name !== undefined && { plan: plan.name }),
      key: view.label ?? view.key,
      claimedUntil: view.claimedUntil ?? null,
      blockedUntil: Math.max(own.blockedUntil ?? 0, bannedUntil) || null,
      bannedUntil: bannedUntil || null,
      ...(reading && { state: buildStatus({ ...reading, bans }).state }),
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
  const counters = outcome.counters.map(({ own, hash, counter }) => ({
    ...describeAccount(handle.rule, own, hash, undefined, bans),
    counter,
  }));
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
