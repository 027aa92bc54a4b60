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
/** The stream does not report the bans and lifts that code makes. */
const BAN_POLL_INTERVAL_MS = 30_000;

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
  }, [key, lastChangeAt, Math.floor(model.now / BAN_POLL_INTERVAL_MS)]);
  return ban.key === key && ban.until > model.now ? ban : undefined;
}

export function ClientPanel({ selected }: { readonly selected: SelectedClient }): VNode {
  const dashboard = useDashboard();
  const { store, model } = dashboard;
  const { state } = store;
  const { now } = model;
  const [action, setAction] = useState<OperatorActionKind | undefined>(undefined);
  const client = resolveClient(dashboard, selected);
  const isClient = ({ rule, hash }: Pick<SelectedClient, "rule" | "hash">): boolean =>
    rule === client.rule && hash === client.hash;
  const row = model.limited.find(isClient);
  const [ban, override] = ["block", "override"].map((kind) =>
    model.activeChanges.find((change) => change.what === kind && isClient(change)),
  );
  const account = getBusiestAccount(state.client);
  const quota =
    row?.quota ?? createQuotaLookup(state, now)({ version: "", rule: client.rule, hash: client.hash });
  const topUp = (account?.topUp ?? 0) + (account?.creditQuota ?? 0);
  // The stream reports a new override before the owner's account does.
  const baseLimit = override?.limit ?? (account ? Math.max(0, account.limit - topUp) : quota?.limit);
  const limit = baseLimit === undefined ? undefined : baseLimit + topUp;
  const used = account?.count ?? model.snapshot.chosen?.used;
  const networkBan = listNetworkBanned(state, now).find(isClient)?.networkBan;
  // The account of a client that was selected by its key includes the ban of its network.
  const hasOwnBan = ban || ((account?.bannedUntil ?? 0) > now && account?.bannedUntil !== networkBan?.until);
  const period = listDenialPeriods(state, new Set([client.hash])).find(isClient);
  const addressBan = useAddressBan(period?.siteKeys?.[0]);
  const siteBans = state.client?.siteBans ?? [
    ...(addressBan ? [addressBan.key] : []),
    ...(networkBan?.isSiteWide ? [networkBan.network] : []),
  ];
  const ownSiteBan = siteBans.find(isOneClient);
  const siteKey =
    getSiteKey(client, period?.isAddress, model.rules.get(client.rule)) ?? period?.siteKeys?.[0];
  // With the name by which it has found the ban, the Worker also finds what remains after the lift.
  const liftKey =
    ownSiteBan && (state.client?.siteBans || isSiteKeyOf(client, ownSiteBan))
      ? (siteKey ?? ownSiteBan)
      : ownSiteBan;
  const status: ClientStatus =
    hasOwnBan || networkBan || siteBans.length > 0
      ? "banned"
      : row
        ? "over"
        : getUsageStatus({ used, limit }, (account?.blockedUntil ?? 0) > now);
  const isLoading = state.client === null && row === undefined && canQueryOwner(client);
  const sentence = describeClientStatus(
    state,
    model.limited,
    client,
    state.client?.accounts ?? [],
    now,
    addressBan?.until,
  );
  const line = model.current.lines.find((entry) => entry.kind === "client" && isClient(entry.row));
  const reason = line?.kind === "client" && line.why ? REASONS[line.why] : undefined;
  const pops = row?.pops.map(([pop, denied]) =>
    row.pops.length > 1 ? `${pop}\u00a0(${formatCount(denied)})` : pop,
  );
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
      {reason && <p class="callout accent">{reason.join(". ")}</p>}
      {state.client?.problem && (
        <p class="callout warning">The counter could not be read: {state.client.problem}</p>
      )}
      {state.client?.warning && !networkBan && siteBans.length === 0 && (
        <p class="callout warning">Warning: {state.client.warning}.</p>
      )}
      {override && <OverrideNote client={client} override={override} />}
      {!canQueryOwner(client) ? (
        <p class="callout">
          Only a part of this key is known, because the client is below the threshold. Search for the whole
          key to act on it.
        </p>
      ) : (
        state.mayChange && (
          <div class="actions">
            {ACTIONS.filter(([kind]) => kind !== "unban" || hasOwnBan || ownSiteBan).map(([kind, label]) => (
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
        )
      )}
      {action && (
        <ClientForm
          key={action}
          kind={action}
          client={client}
          row={row}
          limit={baseLimit ?? 1}
          siteKey={action === "block" ? siteKey : action === "unban" ? liftKey : undefined}
          setKind={setAction}
        />
      )}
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
          [
            "Fully resets",
            account &&
              account.count > 0 &&
              account.resetAt > now &&
              !isForever(account.resetAt) &&
              formatTimeOfDay(account.resetAt, now),
          ],
          ["Request rate", row && describeDemand(row, now)],
          ["Rejected at", pops && formatList(pops, POPS_NAMED_MAX)],
          ["Request", row?.about?.path && formatKey(row.about.path)],
          ["Country", row?.about?.country && formatKey(row.about.country)],
          ["User agent", row?.about?.agent && formatKey(row.about.agent)],
        ]}
      />
      <Timeline client={client} />
      <CounterDetails client={client} />
    </Panel>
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
          [
            "Blocked",
            isForever(blockedUntil)
              ? "Permanently"
              : blockedUntil > now
                ? `For ${formatTimeLeft(blockedUntil, now)}`
                : "No",
          ],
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
