/** The side panel for one client: its state, the actions on it, its timeline and its counter. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { withUnit } from "../../../../shared/calendar.ts";
import { type ClientBan, getUsedFraction } from "../../../../shared/client-status.ts";
import { isForever } from "../../../../shared/forever.ts";
import { formatKey } from "../../../../shared/keys/display.ts";
import { escapeUnsafe } from "../../../../shared/quote.ts";
import { isOneClient } from "../../../../shared/rules/lists/site-bans.ts";
import { canQueryOwner, hasReadableKey, isUnlimited } from "../admin.ts";
import { changeClient } from "../bans/actions.ts";
import { ACTION_BUTTONS, listOtherRules, type PanelAction } from "../bans/client-actions.ts";
import { getSiteKey, isSiteKeyOf } from "../bans/site-ban.ts";
import { describeClientStatus } from "../clients/client-status.ts";
import type { ClientView } from "../clients/client-views.ts";
import { describeCredits } from "../clients/credits.ts";
import { describeDemand } from "../clients/demand.ts";
import { type LimitedRow, listDenialPeriods } from "../clients/denial-history.ts";
import { findKnownStatus } from "../clients/known-status.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import { buildTimeline, describeEvent } from "../clients/timeline.ts";
import { formatApproxDuration, formatClock, formatCount, formatTimeLeft } from "../format.ts";
import { formatClientKey } from "../key-names.ts";
import {
  formatAuthor,
  formatList,
  formatPer,
  formatQuota,
  formatTimeOfDay,
  formatUntil,
} from "../phrases.ts";
import { formatSettings, getSettingFacts } from "../rules/rule-settings.ts";
import { getBusiestAccount } from "../snapshot.ts";
import { rewordForPage } from "../worker-texts.ts";
import { ClientForm } from "./client-form.tsx";
import { REASONS, STATUS_LABELS, StatusPill } from "./clients.tsx";
import { Facts, Key, Meter } from "./common.tsx";
import { type Dashboard, useDashboard } from "./context.ts";
import { Panel } from "./panel.tsx";
import { RemoveButton } from "./remove-button.tsx";
import { TopUpForm } from "./top-up-form.tsx";

const POPS_NAMED_MAX = 6;
const EVENTS_MAX = 50;

/** A client from the page's URL is known only by its hash, until a message contains its readable key. */
function resolveClient({ store: { state }, model }: Dashboard, client: SelectedClient): SelectedClient {
  const known = listDenialPeriods(state, new Set([client.hash])).find(({ rule }) => rule === client.rule);
  const readable = known?.key ?? model.snapshot.chosen?.key ?? state.client?.accounts[0]?.key;
  const key = client.key === client.hash ? (readable ?? client.key) : client.key;
  const resolved = { ...client, key, others: client.others ?? known?.others ?? [] };
  return { ...resolved, others: listOtherRules(resolved, known?.isAddress, model.rules) };
}

const isSameClient = (a: Pick<SelectedClient, "rule" | "hash">, b: SelectedClient): boolean =>
  a.rule === b.rule && a.hash === b.hash;

interface ClientUsage {
  /** Exists while the client is limited. */
  readonly row: LimitedRow | undefined;
  readonly account: ReturnType<typeof getBusiestAccount>;
  /** The client's window, and its limit without top-ups and credits. It is `undefined` until that is known. */
  readonly quota: LimitedRow["quota"] | undefined;
  readonly view: ClientView;
}

function getClientUsage({ store, model }: Dashboard, client: SelectedClient): ClientUsage {
  const row = model.getReports(client).rejected;
  const account = getBusiestAccount(store.state.client);
  const rule = model.rules.get(client.rule);
  const view = model.getView(client);

  if (account !== undefined && rule !== undefined) {
    const limit = Math.max(0, account.limit - (account.topUp ?? 0) - (account.creditQuota ?? 0));
    return { row, account, quota: { ...withUnit(rule, account.unit), limit }, view };
  }

  return { row, account, quota: row?.quota?.isWindowUnknown ? undefined : row?.quota, view };
}

/** The keys with which the client's site-wide ban is set and lifted. */
interface SiteKeys {
  readonly ban: string | undefined;
  /** Set only if the client has a site-wide ban that covers no other client. */
  readonly lift: string | undefined;
}

function getSiteKeys(
  { store: { state }, model }: Dashboard,
  client: SelectedClient,
  { bans }: ClientView,
): SiteKeys {
  const period = listDenialPeriods(state, new Set([client.hash])).find((entry) =>
    isSameClient(entry, client),
  );
  const ban = getSiteKey(client, period?.isAddress, model.rules.get(client.rule)) ?? period?.siteKeys?.[0];
  const own = bans.find(({ scope, key = "" }) => scope === "site" && isOneClient(key))?.key;

  // Lift the ban under the name by which the Worker finds it, so that the Worker also finds what remains afterwards.
  const isFoundBySiteKey = own && (hasReadableKey(client) || isSiteKeyOf(client, own));
  return { ban, lift: isFoundBySiteKey ? (ban ?? own) : own };
}

export function ClientPanel({ selected }: { readonly selected: SelectedClient }): VNode {
  const dashboard = useDashboard();
  const { store, model } = dashboard;
  const { state } = store;
  const [action, setAction] = useState<PanelAction | undefined>(undefined);

  const client = resolveClient(dashboard, selected);
  const usage = getClientUsage(dashboard, client);
  const { row, account, quota, view } = usage;
  const siteKeys = getSiteKeys(dashboard, client, view);

  store.showStatuses([client]);

  const isLoading = state.client === null && !view.isKnown && row === undefined && canQueryOwner(client);
  const sentence = describeClientStatus(model, client);
  // A shadowed or exempt client's ban has no effect, but can still be lifted.
  const hasOwnBan = (findKnownStatus(state, client)?.status ?? view).bans.some(
    ({ scope }) => scope === "client",
  );
  const isOffered = (kind: PanelAction): boolean =>
    kind === "unban"
      ? hasOwnBan || siteKeys.lift !== undefined
      : kind !== "top-up" || model.rules.get(client.rule)?.topUp !== undefined;

  return (
    <Panel
      title={<Key text={client.key} />}
      subtitle={
        <>
          {!isLoading && <StatusPill status={view.state} />} Rule <b>{client.rule}</b>
        </>
      }
    >
      <div class="summary">
        <p id="client-status">
          {isLoading ? "Loading…" : `${sentence.charAt(0).toUpperCase()}${sentence.slice(1)}.`}
        </p>
        <Meter
          fraction={getUsedFraction(view) ?? 0}
          tone={view.state === "allowed" ? "accent" : STATUS_LABELS[view.state][1]}
        />
      </div>
      {view.bans.map((ban) => (
        <BanNote key={`${ban.scope} ${ban.key}`} ban={ban} />
      ))}
      <Callouts client={client} view={view} />
      {account?.override && <OverrideNote client={client} override={account.override} />}
      {!canQueryOwner(client) ? (
        <p class="callout">
          Only a part of this key is known, because the client is below the threshold. Search for the whole
          key to act on it.
        </p>
      ) : (
        state.mayChange && <ActionButtons isOffered={isOffered} action={action} setAction={setAction} />
      )}
      {action === "top-up" && (
        <TopUpForm client={client} quota={quota} onClose={() => setAction(undefined)} />
      )}
      {action && action !== "top-up" && (
        <ClientForm
          key={action}
          kind={action}
          client={client}
          row={row}
          quota={quota}
          siteKey={action === "block" ? siteKeys.ban : action === "unban" ? siteKeys.lift : undefined}
          setKind={setAction}
        />
      )}
      <UsageFacts usage={usage} />
      <ReadTime />
      <Timeline client={client} />
      <CounterDetails client={client} />
    </Panel>
  );
}

const REMOVAL_ADVICE = "To let the client in, remove that ban under Bans and overrides.";

/** Explains a ban that is wider than the client's rule, and shows the reason of any ban. */
function BanNote({ ban }: { readonly ban: ClientBan }): VNode | null {
  const { store, model } = useDashboard();
  const { now } = model;
  const { scope, key = "", until } = ban;
  // Only the stream's inspection has the reasons.
  const inspected = store.state.client?.statuses.flatMap(({ bans }) => bans) ?? [];
  const reason = [ban, ...inspected].find(
    (one) => one.reason && one.key === ban.key && one.until === until,
  )?.reason;

  const texts = {
    client: undefined,
    network: `The client's network ${key} is banned ${formatUntil(until, now)}. ${REMOVAL_ADVICE}`,
    site: isOneClient(key)
      ? "The client is banned on the whole site."
      : `The client's network ${key.replace("ip=", "")} is banned on the whole site. ${REMOVAL_ADVICE}`,
  };
  if (texts[scope] === undefined && reason === undefined) {
    return null;
  }

  return (
    <div class="callout">
      <div>
        {texts[scope] && <p id={`${scope}-ban`}>{texts[scope]}</p>}
        {reason && <p class="ban-reason">Reason for the ban: {escapeUnsafe(reason)}</p>}
      </div>
    </div>
  );
}

/** The notes on why the client is listed, and on problems with its counter. */
function Callouts({ client, view }: { readonly client: SelectedClient; readonly view: ClientView }): VNode {
  const { store, model } = useDashboard();
  const { state } = store;

  const line = model.current.lines.find(
    (entry) => entry.kind === "client" && isSameClient(entry.row, client),
  );
  const reason = line?.kind === "client" && line.why ? REASONS[line.why] : undefined;
  const hasWiderBan = view.bans.some(({ scope }) => scope !== "client");

  return (
    <>
      {state.client?.isOutdated && (
        <div id="client-age" class="callout">
          <p>
            This client keeps changing. Its details were read{" "}
            {formatApproxDuration(model.now - state.client.at)} ago.
          </p>
          <button type="button" onClick={() => store.connect()}>
            Refresh
          </button>
        </div>
      )}
      {reason && <p class="callout accent">{reason.join(". ")}</p>}
      {state.client?.problem && (
        <p class="callout warning">The counter could not be read: {rewordForPage(state.client.problem)}</p>
      )}
      {state.client?.warning && !hasWiderBan && (
        <p class="callout warning">Warning: {rewordForPage(state.client.warning)}.</p>
      )}
    </>
  );
}

interface ActionButtonsProps {
  /** The action whose form is open. */
  readonly action: PanelAction | undefined;
  isOffered(action: PanelAction): boolean;
  setAction(action: PanelAction | undefined): void;
}

function ActionButtons({ isOffered, action, setAction }: ActionButtonsProps): VNode {
  return (
    <div class="actions">
      {Object.entries(ACTION_BUTTONS)
        .filter(([, kind]) => isOffered(kind))
        .map(([label, kind]) => (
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
  const { row, account, quota } = usage;
  const { used, limit } = usage.view;
  const hasNoLimit = isUnlimited(quota?.limit, quota);
  const pops = row?.pops.map(([pop, denied]) =>
    row.pops.length > 1 ? `${pop}\u00a0(${formatCount(denied)})` : pop,
  );
  // Under a ban that outlasts the counter, `resetAt` is the end of that ban.
  const knowsReset = account && account.resetAt > Math.max(now, account.bannedUntil ?? 0);
  const willReset = knowsReset && account.count > 0 && !isForever(account.resetAt);
  const period = quota?.calendar?.unit === "forever" ? "" : " in this period";

  return (
    <Facts
      facts={[
        [
          "Usage",
          used !== undefined &&
            limit !== undefined &&
            (hasNoLimit ? formatCount(used) : `${formatCount(used)} of ${formatCount(limit)}`),
        ],
        ["Limit", hasNoLimit ? "No limit" : quota && formatQuota(quota)],
        ["Top-ups", account?.topUp && `+${formatCount(account.topUp)}${period}`],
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

/** The stream does not report charges and changes of credits from code, so the figures can be older than they seem. */
function ReadTime(): VNode | null {
  const { store, model } = useDashboard();
  const { client } = store.state;
  if (client === null || client.isOutdated) {
    return null;
  }

  return (
    <p id="client-read" class="hint">
      Read {formatApproxDuration(Math.max(1_000, model.now - client.at))} ago.{" "}
      <button type="button" class="link" onClick={() => store.connect()}>
        Read again
      </button>
    </p>
  );
}

function OverrideNote({
  client,
  override,
}: {
  readonly client: SelectedClient;
  readonly override: { readonly limit: number; readonly until: number };
}): VNode {
  const { store, model } = useDashboard();
  const rule = model.rules.get(client.rule);
  const hasNoLimit = isUnlimited(override.limit, rule);
  // The history lacks the overrides from code and from imports.
  const change = model.activeChanges.find(
    (one) => one.what === "override" && one.limit === override.limit && isSameClient(one, client),
  );
  const remove = (): Promise<void> => changeClient(store, [client], [{ kind: "override", limit: null }]);

  const limit = hasNoLimit
    ? "No limit"
    : `Limit of ${formatCount(override.limit)}${rule ? ` ${formatPer(rule)}` : ""}`;
  const text = `${limit} ${formatUntil(override.until, model.now)}${change ? `, set by ${formatAuthor(change)}` : ""}.`;
  return (
    <div id="override" class="callout warning">
      <p>{text}</p>
      {store.state.mayChange && (
        <RemoveButton
          label="Remove the override"
          entry={`override of ${formatClientKey(client.key)} under ${client.rule}`}
          details={text}
          remove={remove}
        />
      )}
    </div>
  );
}

function Timeline({ client }: { readonly client: SelectedClient }): VNode {
  const { store, model } = useDashboard();
  const lines = buildTimeline(store.state, client, model.now).slice(0, EVENTS_MAX);

  return (
    <section>
      <h3>Timeline</h3>
      {lines.length === 0 && (
        <p class="hint">No events in the last 7 days. Imports and changes from code are not shown.</p>
      )}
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
  const blockedUntil = model.getView(client).until ?? 0;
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
