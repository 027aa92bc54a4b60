/** The side panel for one client: its state, the actions on it, its timeline and its counter. */

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { isForever } from "../../../../shared/forever.ts";
import { formatKey } from "../../../../shared/keys/display.ts";
import { isOneClient } from "../../../../shared/rules/lists/site-bans.ts";
import type { ActiveManualChange } from "../../logic/global-view.ts";
import { canQueryOwner, fetchSiteBanEnd, isUnlimited, type OperatorActionKind } from "../admin.ts";
import { changeClient } from "../bans/actions.ts";
import { getSiteKey, isSiteKeyOf } from "../bans/site-ban.ts";
import { describeClientStatus } from "../clients/client-status.ts";
import { type ClientStatus, getUsageStatus, getUsedFraction } from "../clients/client-table.ts";
import { describeCredits } from "../clients/credits.ts";
import { describeDemand } from "../clients/demand.ts";
import {
  createQuotaLookup,
  type LimitedRow,
  listDenialPeriods,
  listManualChanges,
  listNetworkBanned,
} from "../clients/denial-history.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import { buildTimeline, describeEvent } from "../clients/timeline.ts";
import { formatApproxDuration, formatClock, formatCount, formatTimeLeft } from "../format.ts";
import { formatAuthor, formatList, formatQuota, formatTimeOfDay, formatUntil } from "../phrases.ts";
import { formatSettings, getSettingFacts } from "../rules/rule-settings.ts";
import { getBusiestAccount } from "../snapshot.ts";
import { ClientForm } from "./client-form.tsx";
import { REASONS, STATUS_LABELS, StatusPill } from "./clients.tsx";
import { ErrorText, Facts, Key, Meter } from "./common.tsx";
import { type Dashboard, useDashboard, useTask } from "./context.ts";
import { Panel } from "./panel.tsx";

const POPS_NAMED_MAX = 6;
const EVENTS_MAX = 50;

const ACTIONS: readonly (readonly [OperatorActionKind, string])[] = [
  ["unban", "Lift ban"],
  ["unblock", "Reset counter"],
  ["block", "Ban"],
  ["override", "Override limit"],
];

/** A client from the page's URL is known only by its hash, until a message contains its readable key. */
function resolveClient({ store: { state }, model }: Dashboard, client: SelectedClient): SelectedClient {
  if (client.key !== client.hash && client.others !== undefined) {
    return client;
  }
  const known = listDenialPeriods(state, new Set([client.hash])).find(({ rule }) => rule === client.rule);
  const readable = known?.key ?? model.snapshot.chosen?.key ?? state.client?.accounts[0]?.key;
  const key = client.key === client.hash ? (readable ?? client.key) : client.key;
  return { ...client, key, others: client.others ?? known?.others ?? [] };
}

/**
 * Loads the site-wide ban of a hashed client's IP address. The Worker cannot find it from the client's hash, and the stream
 * reports it only for a few minutes after a rejection.
 */
function useAddressBan(
  key: string | undefined,
): { readonly key: string; readonly until: number } | undefined {
  const { store, model } = useDashboard();
  const [ban, setBan] = useState({ key: "", until: 0 });
  const lastChangeAt = listManualChanges(store.state)[0]?.at;

  useEffect(() => {
    let isLatest = true;
    if (key !== undefined) {
      fetchSiteBanEnd(store.requireAccess(), key).then(
        (until) => isLatest && setBan({ key, until }),
        () => undefined,
      );
    }
    return () => {
      isLatest = false;
    };
  }, [key, lastChangeAt, [...store.state.limited.values()][0]?.networksId]);

  return ban.key === key && ban.until > model.now ? ban : undefined;
}

const isSameClient = (a: Pick<SelectedClient, "rule" | "hash">, b: SelectedClient): boolean =>
  a.rule === b.rule && a.hash === b.hash;

const findActiveChange = (
  { model }: Dashboard,
  client: SelectedClient,
  kind: "block" | "override",
): ActiveManualChange | undefined =>
  model.activeChanges.find((change) => change.what === kind && isSameClient(change, client));

interface ClientUsage {
  /** Exists while the client is limited. */
  readonly row: LimitedRow | undefined;
  readonly override: ActiveManualChange | undefined;
  readonly account: ReturnType<typeof getBusiestAccount>;
  readonly quota: LimitedRow["quota"] | undefined;
  /** The limit without top-ups and credits. */
  readonly baseLimit: number | undefined;
  readonly limit: number | undefined;
  readonly used: number | undefined;
}

function getClientUsage(dashboard: Dashboard, client: SelectedClient): ClientUsage {
  const { store, model } = dashboard;
  const row = model.limited.find((entry) => isSameClient(entry, client));
  const override = findActiveChange(dashboard, client, "override");
  const account = getBusiestAccount(store.state.client);
  const quota =
    row?.quota ??
    createQuotaLookup(store.state, model.now)({ version: "", rule: client.rule, hash: client.hash });

  const topUp = (account?.topUp ?? 0) + (account?.creditQuota ?? 0);
  // An override takes precedence, because the stream reports a new one before the owner's account does.
  const baseLimit = override?.limit ?? (account ? Math.max(0, account.limit - topUp) : quota?.limit);
  const limit = baseLimit === undefined ? undefined : baseLimit + topUp;
  const used = account?.count ?? model.snapshot.chosen?.used;
  return { row, override, account, quota, baseLimit, limit, used };
}

interface ClientBans {
  /** Whether the client itself is banned under its rule. */
  readonly hasOwnBan: boolean;
  readonly networkBan: ReturnType<typeof listNetworkBanned>[number]["networkBan"] | undefined;
  /** The end of the site-wide ban of a hashed client's IP address. */
  readonly addressBanUntil: number | undefined;
  /** The keys of the site-wide bans that apply to the client. */
  readonly siteBans: readonly string[];
  /** The one among them that bans only this client. */
  readonly ownSiteBan: string | undefined;
  /** The key with which a site-wide ban is set. */
  readonly siteKey: string | undefined;
  /** The key with which `ownSiteBan` is lifted. */
  readonly liftKey: string | undefined;
}

function useClientBans(client: SelectedClient, { account }: ClientUsage): ClientBans {
  const dashboard = useDashboard();
  const { state } = dashboard.store;
  const { now, rules } = dashboard.model;

  const networkBan = listNetworkBanned(state, now).find((entry) => isSameClient(entry, client))?.networkBan;
  // The account of a client that was selected by its key includes the ban of its network.
  const isAccountBanned = (account?.bannedUntil ?? 0) > now && account?.bannedUntil !== networkBan?.until;
  const hasOwnBan = findActiveChange(dashboard, client, "block") !== undefined || isAccountBanned;

  const period = listDenialPeriods(state, new Set([client.hash])).find((entry) =>
    isSameClient(entry, client),
  );
  const addressBan = useAddressBan(period?.siteKeys?.[0]);
  const siteBans = state.client?.siteBans ?? [
    ...(addressBan ? [addressBan.key] : []),
    ...(networkBan?.isSiteWide ? [networkBan.network] : []),
  ];
  const ownSiteBan = siteBans.find(isOneClient);

  const siteKey = getSiteKey(client, period?.isAddress, rules.get(client.rule)) ?? period?.siteKeys?.[0];
  // Lift the ban under the name by which the Worker has found it, so that the Worker also finds what remains afterwards.
  const isFoundBySiteKey = ownSiteBan && (state.client?.siteBans || isSiteKeyOf(client, ownSiteBan));
  const liftKey = isFoundBySiteKey ? (siteKey ?? ownSiteBan) : ownSiteBan;

  return {
    hasOwnBan,
    networkBan,
    addressBanUntil: addressBan?.until,
    siteBans,
    ownSiteBan,
    siteKey,
    liftKey,
  };
}

function getStatus({ row, account, used, limit }: ClientUsage, bans: ClientBans, now: number): ClientStatus {
  if (bans.hasOwnBan || bans.networkBan || bans.siteBans.length > 0) {
    return "banned";
  }
  return row ? "over" : getUsageStatus({ used, limit }, (account?.blockedUntil ?? 0) > now);
}

export function ClientPanel({ selected }: { readonly selected: SelectedClient }): VNode {
  const dashboard = useDashboard();
  const { state } = dashboard.store;
  const { now, limited } = dashboard.model;
  const [action, setAction] = useState<OperatorActionKind | undefined>(undefined);

  const client = resolveClient(dashboard, selected);
  const usage = getClientUsage(dashboard, client);
  const bans = useClientBans(client, usage);
  const { row, override, baseLimit, used, limit } = usage;

  const status = getStatus(usage, bans, now);
  const isLoading = state.client === null && row === undefined && canQueryOwner(client);
  const accounts = state.client?.accounts ?? [];
  const sentence = describeClientStatus(state, limited, client, accounts, now, bans.addressBanUntil);

  return (
    <Panel
      title={<Key text={client.key} />}
      subtitle={
        <>
          {!isLoading && <StatusPill status={status} />} Rule <b>{client.rule}</b>
        </>
      }
    >
      <div class="summary">
        <p id="client-status">
          {isLoading ? "Loading…" : `${sentence.charAt(0).toUpperCase()}${sentence.slice(1)}.`}
        </p>
        <Meter
          fraction={getUsedFraction({ used, limit }) ?? 0}
          tone={status === "allowed" ? "accent" : STATUS_LABELS[status][1]}
        />
      </div>
      <Callouts client={client} bans={bans} />
      {override && <OverrideNote client={client} override={override} />}
      {!canQueryOwner(client) ? (
        <p class="callout">
          Only a part of this key is known, because the client is below the threshold. Search for the whole
          key to act on it.
        </p>
      ) : (
        state.mayChange && <ActionButtons bans={bans} action={action} setAction={setAction} />
      )}
      {action && (
        <ClientForm
          key={action}
          kind={action}
          client={client}
          row={row}
          limit={baseLimit ?? 1}
          siteKey={getActionSiteKey(action, bans)}
          setKind={setAction}
        />
      )}
      <UsageFacts usage={usage} />
      <Timeline client={client} />
      <CounterDetails client={client} />
    </Panel>
  );
}

/** Returns the key of the site-wide ban that an action can set or lift. */
function getActionSiteKey(action: OperatorActionKind, { siteKey, liftKey }: ClientBans): string | undefined {
  if (action === "block") {
    return siteKey;
  }
  return action === "unban" ? liftKey : undefined;
}

/** The notes on wider bans, on why the client is listed, and on problems with its counter. */
function Callouts({ client, bans }: { readonly client: SelectedClient; readonly bans: ClientBans }): VNode {
  const { store, model } = useDashboard();
  const { state } = store;
  const { now } = model;
  const { networkBan, siteBans, ownSiteBan } = bans;

  const line = model.current.lines.find(
    (entry) => entry.kind === "client" && isSameClient(entry.row, client),
  );
  const reason = line?.kind === "client" && line.why ? REASONS[line.why] : undefined;

  return (
    <>
      {siteBans.length > 0 && (
        <p id="site-ban" class="callout">
          {ownSiteBan === undefined
            ? `The client's network ${siteBans[0]} is banned on the whole site. To let the client in, remove that ban under Bans and overrides.`
            : "The client is banned on the whole site."}
        </p>
      )}
      {networkBan && !networkBan.isSiteWide && (
        <p id="network-ban" class="callout">
          The client's network {networkBan.network} is banned {formatUntil(networkBan.until, now)}. To let the
          client in, remove that ban under Bans and overrides.
        </p>
      )}
      {state.client?.isOutdated && (
        <div id="client-age" class="callout">
          <p>
            This client keeps changing. Its counter was read {formatApproxDuration(now - state.client.at)}{" "}
            ago.
          </p>
          <button type="button" onClick={() => store.connect()}>
            Refresh
          </button>
        </div>
      )}
      {reason && <p class="callout accent">{reason.join(". ")}</p>}
      {state.client?.problem && (
        <p class="callout warning">The counter could not be read: {state.client.problem}</p>
      )}
      {state.client?.warning && !networkBan && siteBans.length === 0 && (
        <p class="callout warning">Warning: {state.client.warning}.</p>
      )}
    </>
  );
}

interface ActionButtonsProps {
  readonly bans: ClientBans;
  /** The action whose form is open. */
  readonly action: OperatorActionKind | undefined;
  setAction(action: OperatorActionKind | undefined): void;
}

function ActionButtons({ bans, action, setAction }: ActionButtonsProps): VNode {
  const hasBanToLift = bans.hasOwnBan || bans.ownSiteBan;
  return (
    <div class="actions">
      {ACTIONS.filter(([kind]) => kind !== "unban" || hasBanToLift).map(([kind, label]) => (
        <button
          key={kind}
          type="button"
          aria-expanded={action === kind}
          onClick={() => setAction(action === kind ? undefined : kind)}
        >
          {label}
        </button>
      ))}
    </div>
  );
}

function UsageFacts({ usage }: { readonly usage: ClientUsage }): VNode {
  const { now } = useDashboard().model;
  const { row, account, quota, baseLimit, limit, used } = usage;
  const pops = row?.pops.map(([pop, denied]) =>
    row.pops.length > 1 ? `${pop}\u00a0(${formatCount(denied)})` : pop,
  );
  const willReset = account && account.count > 0 && account.resetAt > now && !isForever(account.resetAt);

  return (
    <Facts
      facts={[
        [
          "Usage",
          used !== undefined && limit !== undefined && `${formatCount(used)} of ${formatCount(limit)}`,
        ],
        [
          "Limit",
          isUnlimited(baseLimit, quota)
            ? "No limit"
            : quota && formatQuota({ ...quota, limit: baseLimit ?? quota.limit }),
        ],
        ["Top-ups", account?.topUp && `+${formatCount(account.topUp)} in this period`],
        ["Credits", account && describeCredits(account, now)],
        ["Plan", account?.plan && formatKey(account.plan)],
        ["Fully resets", willReset && formatTimeOfDay(account.resetAt, now)],
        ["Request rate", row && describeDemand(row, now)],
        ["Rejected at", pops && formatList(pops, POPS_NAMED_MAX)],
        ["Request", row?.about?.path && formatKey(row.about.path)],
        ["Country", row?.about?.country && formatKey(row.about.country)],
        ["User agent", row?.about?.agent && formatKey(row.about.agent)],
      ]}
    />
  );
}

function OverrideNote({
  client,
  override,
}: {
  readonly client: SelectedClient;
  readonly override: ActiveManualChange;
}): VNode {
  const { store, model } = useDashboard();
  const task = useTask();
  const hasNoLimit = isUnlimited(override.limit, model.rules.get(client.rule));
  const remove = (): Promise<void> =>
    changeClient(store, [client], () => [{ kind: "override", limit: null }]);

  return (
    <>
      <div id="override" class="callout warning">
        <p>
          {hasNoLimit ? "No limit" : `Limit of ${formatCount(override.limit ?? 0)}`}{" "}
          {formatUntil(override.until, model.now)}, set by {formatAuthor(override)}.
        </p>
        {store.state.mayChange && (
          <button type="button" aria-label="Remove the override" onClick={() => task.run(remove)}>
            Remove
          </button>
        )}
      </div>
      <ErrorText text={task.error} />
    </>
  );
}

function Timeline({ client }: { readonly client: SelectedClient }): VNode {
  const { store, model } = useDashboard();
  const lines = buildTimeline(store.state, client, model.now).slice(0, EVENTS_MAX);

  return (
    <section>
      <h3>Timeline</h3>
      {lines.length === 0 && <p class="hint">No rejections or manual changes in the last 7 days.</p>}
      <ol id="timeline" class="timeline">
        {lines.map(({ id, kind, when, text }) => (
          <li key={id} class={kind}>
            <span>{text}</span>
            <time>{when}</time>
          </li>
        ))}
      </ol>
    </section>
  );
}

function describeBlock(until: number, now: number): string {
  if (isForever(until)) {
    return "Permanently";
  }
  return until > now ? `For ${formatTimeLeft(until, now)}` : "No";
}

function CounterDetails({ client }: { readonly client: SelectedClient }): VNode {
  const { store, model } = useDashboard();
  const { chosen, now } = model.snapshot;
  const account = getBusiestAccount(store.state.client);
  const rule = model.rules.get(client.rule) ?? {};

  const { lent, threshold } = getSettingFacts(rule, chosen, account);
  const owner = chosen?.claimed || account?.claimed ? (chosen?.claimedBy ?? account?.claimedBy) : undefined;
  const blockedUntil = Math.max(chosen?.blockedUntil ?? 0, account?.blockedUntil ?? 0);
  const events = (store.state.client?.story ?? []).slice(-EVENTS_MAX);

  return (
    <details open={store.ui.view === "demo" || undefined}>
      <summary>How this client is counted</summary>
      <Facts
        facts={[
          ["Owner", owner ? `${owner}${account?.busy ? " (under load)" : ""}` : "None, counted locally"],
          ["Epoch", account?.epoch ? String(account.epoch) : "–"],
          ["Blocked", describeBlock(blockedUntil, now)],
          ["Block propagation", chosen?.skewMs == null ? "–" : formatApproxDuration(chosen.skewMs)],
          ["Leased", lent],
          ["Threshold", threshold],
          ["Rule settings", formatSettings(rule)],
        ]}
      />
      <ol id="events" class="timeline" aria-label="Events at the owner">
        {events.map((event, index) => (
          <li key={`${event.at} ${index}`} class={event.what}>
            <span>{describeEvent(event)}</span>
            <time>{formatClock(event.at)}</time>
          </li>
        ))}
      </ol>
    </details>
  );
}
