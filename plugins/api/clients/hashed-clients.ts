/**
 * Completes the status of clients that operators know only by their hashes. The hubs know which bans have rejected
 * them, and the hashes of their IP addresses.
 */

import { isNetworkHash } from "../../../shared/protocol/network-bans.ts";
import { parseNetwork } from "../../../shared/rules/lists/network.ts";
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
import { listAddressHints, listRecentNetworks } from "../logic/client-changes.ts";
import { BanFinder, buildStatus, fetchReading, type Reading } from "./status-reader.ts";

/** Bounds the calls of one list. A further client is shown as the hubs know it. */
const OWNER_READS_MAX = 100;

interface ListedClient {
  readonly view: ClaimView;
  readonly counter: Counter;
}

/**
 * The hubs' announcements can be outdated or missing: no owner announces a rule change, and an imported ban has no
 * announcement. Asks the owners, and returns their readings by hash.
 */
async function fetchReadings(
  scope: Scope,
  clients: readonly ListedClient[],
): Promise<ReadonlyMap<string, Reading | undefined>> {
  // The hubs know least about a listed or a rejected client.
  const rank = ({ view, counter }: ListedClient): number =>
    view.penaltyUntil
      ? 1
      : 2 * Number(counter.handle.limiter.clients.listed.has(view.key)) +
        Number(view.rejectedAt !== undefined);

  const chosen = clients.toSorted((a, b) => rank(b) - rank(a)).slice(0, OWNER_READS_MAX);
  const read = async ({ counter }: ListedClient) =>
    [counter.hash, await fetchReading(scope, counter, {}).catch(() => undefined)] as const;
  return new Map(await Promise.all(chosen.map(read)));
}

/** Prefers the readable key, by which the rule's lists and the banned networks can be checked. */
function toCounter(handle: RuleHandle, { key, label }: Pick<ClaimView, "key" | "label">): Counter {
  const readable = label === undefined ? undefined : lookUp(handle, label);
  return readable?.hash === key ? readable : new Counter(handle, { key, byHash: true });
}

/** Returns a function that finds the bans of one of these counters, as the dashboard does. The limiters must have caught up. */
async function prepareBanSearch(scope: Scope, hubs: HubsApi, counters: readonly Counter[]) {
  const mayBeHidden = counters.some(({ byHash, handle }) => byHash && !handle.limiter.networks.isEmpty);
  const changes = mayBeHidden ? await hubs.fetchManualChanges() : [];
  const finder = new BanFinder(scope, counters, listRecentNetworks(changes, Date.now()));

  return (counter: Counter, view: ClaimView | undefined): ReturnType<BanFinder["find"]> => {
    const { limiter, isEnforced } = counter.handle;
    const ban = view?.networkBan;
    const applies = ban?.isSiteWide ? limiter.siteBans.isEnforced : isEnforced;
    return finder.find(counter, listAddressHints(changes, counter.hash), ban && applies ? [ban] : []);
  };
}

/** Lists the clients that are claimed, rejected or banned under these rules. */
export async function listClaims(
  scope: Scope,
  hubs: HubsApi,
  handles: readonly RuleHandle[],
): Promise<readonly Claim[]> {
  const byVersion = new Map(handles.map((handle) => [handle.rule.ruleId, handle]));
  const first = handles[0]?.limiter;
  await first?.catchUpFully(scope.background);
  // Only the isolates know the clients that a banned network or a site-wide ban rejects.
  if (first?.networks.isEmpty === false) {
    await hubs.collectReports();
  }
  const views = await hubs.fetchClaims(handles.map(({ rule }) => rule));
  const limiters = new Set(views.map(({ ruleVersion }) => byVersion.get(ruleVersion)?.limiter));
  await Promise.all(Array.from(limiters, (limiter) => limiter?.catchUpFully(scope.background)));

  const clients = views.flatMap((view) => {
    const handle = byVersion.get(view.ruleVersion);
    return handle === undefined ? [] : { view, counter: toCounter(handle, view) };
  });
  const [readings, findBans] = await Promise.all([
    fetchReadings(scope, clients),
    prepareBanSearch(
      scope,
      hubs,
      clients.map(({ counter }) => counter),
    ),
  ]);

  const claims: Claim[] = [];
  for (const { view, counter } of clients) {
    const { name, plan } = counter.rule;
    const { bans } = await findBans(counter, view);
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
  const handle = handles.find(({ rule }) => rule.ruleId === view?.ruleVersion) ?? (handles[0] as RuleHandle);
  const hashed = toCounter(handle, view ?? { key: call.key });
  await handle.limiter.catchUpFully(scope.background);
  const { bans } = await (await prepareBanSearch(scope, hubs, [hashed]))(hashed, view);
  if (bans.length === 0) {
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
