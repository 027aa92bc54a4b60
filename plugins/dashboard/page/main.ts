/**
 * The dashboard's entry point.
 *
 *    stream ──applyMessage──▶ state ──a few times a second──▶ overviews ──▶ components
 *    hubs' history ─────────────┘                                               │ clicks
 *    HTTP API ◀── operator actions ◀────────────────────────────────────────────┘
 *
 * Messages only change the state, and rendering only reads it. If the stream ends, the dashboard keeps
 * showing the last state, shows how old it is, and reconnects.
 */
import { formatKey } from "../../../shared/keys/display.ts";
import "./page.css";
import type { LiveClient } from "../../../shared/protocol/dashboard-stream.ts";
import type { ActiveManualChange } from "../logic/global-view.ts";
import { ActionDialog } from "./action-dialog.ts";
import { formatUrlState, parseUrlState, SANDBOX_FRAGMENT } from "./address-bar.ts";
import {
  type ApiAccess,
  buildLiveRequest,
  changeInBulk,
  changeRule,
  endChange,
  executeAction,
  fetchHistory,
  findClient,
  type OperatorActionKind,
} from "./admin.ts";
import { describeOutages, drawBanner } from "./banner.ts";
import { ManualChangeList } from "./changes.ts";
import { DecisionChart } from "./chart.ts";
import { describeClientStatus } from "./client-status.ts";
import { type ClientDetails, ClientTimeline } from "./client-timeline.ts";
import { detectCluster } from "./cluster.ts";
import { describeDemand, describeForecast, getForecast } from "./demand.ts";
import {
  createQuotaLookup,
  type LimitedRow,
  listDenialPeriods,
  listLimitedNow,
  listManualChanges,
} from "./denial-history.ts";
import { byId, setText } from "./dom.ts";
import { RuleFilter } from "./filter.ts";
import { Finder } from "./find.ts";
import { GroupActionDialog } from "./group-action-dialog.ts";
import { buildHeadline, type Headline } from "./headline.ts";
import { HistoryLoader } from "./history-loader.ts";
import { LimitedList } from "./limited.ts";
import { getCurrentOverview, getPastOverview, type LimitedOverview } from "./limited-overview.ts";
import { LiveMap } from "./map.ts";
import { buildOverview, getBusiestAccount, type Overview } from "./overview.ts";
import { SandboxPanel } from "./panel.ts";
import { summarizePastDecisions, toPastOverview } from "./past.ts";
import { describeHubErrors } from "./refusals.ts";
import { RuleChanges } from "./rule-changes.ts";
import type { SelectedClient } from "./selected-client.ts";
import { createState } from "./state.ts";
import { applyChanges, applyMessage } from "./state-updates.ts";
import { drawPastStats, drawStats } from "./stats.ts";
import { drawStatus } from "./status.ts";
import { openLiveStream, type StreamStatus } from "./stream.ts";
import { Tables } from "./tables.ts";
import { TimeSlider } from "./time-slider.ts";
import { UsageCard } from "./usage.ts";
import { watchVisibility } from "./visibility.ts";
import { WhatIf } from "./what-if.ts";

/** The minimum interval between two renders. Messages that arrive in between are rendered together. */
const DRAW_EVERY_MS = 200;
/** The rendering budget within one frame of 16 ms. The remaining components wait for the next frame. */
const FRAME_MS = 4;
const TICK_MS = 1_000;
const OVERVIEW_CACHE_MS = 250;
/** The height of a client's timeline card that must be visible: its name, state and buttons. */
const TIMELINE_VISIBLE_PX = 220;
/** The API is one level above the page. In the local cluster both are at the root. */
const base = new URL("../", document.baseURI).href;

const state = createState();
const urlState = parseUrlState(location.hash);
let selected: SelectedClient | undefined = urlState.client;
let access: ApiAccess | undefined;
let stop = (): void => undefined;
let status: StreamStatus = { kind: "connecting" };
let lastMessageAt: number | undefined;
/** The difference between the Worker's clock and the browser's. */
let clockOffsetMs = 0;
const getWorkerTime = (): number => Date.now() + clockOffsetMs;
/** The limited clients as last drawn. */
let limited: readonly LimitedRow[] = [];
let cachedOverview:
  | { readonly at: number; readonly only: string | undefined; readonly crowd: LimitedOverview }
  | undefined;

const cluster = await detectCluster(base);
/** The controls for traffic and faults exist only in the local cluster, in a view of their own. */
const isSandbox = cluster !== undefined && location.hash === SANDBOX_FRAGMENT;
document.body.dataset.view = isSandbox ? "sandbox" : "now";
if (isSandbox) for (const id of ["details", "counted"]) byId(id, HTMLDetailsElement).open = true;
if (cluster !== undefined) {
  byId("views", HTMLElement).hidden = false;
  if (isSandbox) byId("to-sandbox", HTMLElement).setAttribute("aria-current", "page");
  for (const [id, fragment] of [
    ["to-now", "#now"],
    ["to-sandbox", SANDBOX_FRAGMENT],
  ] as const)
    byId(id, HTMLElement).addEventListener("click", () => location.assign(fragment));
}
addEventListener("hashchange", () => {
  // Reloading is the simplest way to switch to another client, time or view, and the page is small.
  if (location.hash !== writtenFragment) location.reload();
});
let writtenFragment = location.hash;

const panel = isSandbox
  ? new SandboxPanel({ cluster, select: selectClient, getSelected: () => selected })
  : undefined;
const map = new LiveMap({
  pops: cluster?.info.pops.map(({ name }) => name) ?? [],
  onPop: panel && ((pop) => panel.sendOne(pop)),
});
const chart = new DecisionChart();
const tables = new Tables(selectClient);
const whatIf = new WhatIf();
const usage = new UsageCard();
const withAccess = <T>(action: (access: ApiAccess) => Promise<T>): Promise<T> =>
  access === undefined ? Promise.reject(new Error("no token")) : action(access);
const findLimitedRow = ({ rule, hash }: SelectedClient): LimitedRow | undefined =>
  limited.find((row) => row.rule === rule && row.hash === hash);
const actionDialog = new ActionDialog({
  execute: (client, action) => withAccess((apiAccess) => executeAction(apiAccess, client, action)),
  getQuota: (client) => {
    const row = findLimitedRow(client);
    if (row?.quota !== undefined) return row.quota;
    const { rule, hash } = client;
    const quota = createQuotaLookup(state, getWorkerTime())({ version: "", rule, hash });
    const isSelected = state.client?.rule === rule && state.client.hash === hash;
    return (
      quota && {
        ...quota,
        ...(isSelected && { limit: getBusiestAccount(state.client)?.limit ?? quota.limit }),
      }
    );
  },
  getForecast: (client) => {
    const row = findLimitedRow(client);
    const forecast = row && getForecast(row, getWorkerTime());
    return row && forecast && { words: describeForecast(row, forecast), enough: forecast.sufficientLimit };
  },
});
const openAction = (kind: OperatorActionKind, client: SelectedClient): void =>
  actionDialog.open(kind, client);
const groupDialog = new GroupActionDialog({
  listMembers: ({ rule, common, except }) =>
    state.everywhere.listGroupHashes(rule, common, except, getWorkerTime()),
  post: (body) => withAccess((apiAccess) => changeInBulk(apiAccess, body)),
});
/** Ends a manual change. For a group, a dialog first shows how many clients are affected. */
async function endManualChange(change: ActiveManualChange): Promise<void> {
  const { common, rule, clients = 0 } = change;
  if (common !== undefined) return groupDialog.open("unblock", { rule, common, clients, except: new Set() });
  await withAccess((apiAccess) => endChange(apiAccess, change.end));
}
const changes = new ManualChangeList({
  end: endManualChange,
  getDisplayKey: ({ key, hash }) =>
    key === hash ? (listDenialPeriods(state, new Set([hash]))[0]?.key ?? key) : key,
  getWindowMs: (rule) => Array.from(state.rules.values()).find(({ name }) => name === rule)?.windowMs ?? 1,
});
const ruleChanges = new RuleChanges({
  post: (rule, body) => withAccess((apiAccess) => changeRule(apiAccess, rule, body)),
});
const timeline = new ClientTimeline({
  openAction,
  end: (change) => void changes.end(change),
  close: () => {
    const line = document.querySelector<HTMLElement>("#limited .is-chosen .who");
    selectClient(undefined);
    if (!isSandbox) line?.focus();
  },
});
const list = new LimitedList({
  openAction,
  select: openClient,
  openGroupAction: (kind, { rule, common, clients }) => {
    const individuals = state.everywhere.getTotals(getWorkerTime()).listed.map(({ hash }) => hash);
    groupDialog.open(kind, { rule, common, clients, except: new Set(individuals) });
  },
});
const describeClient = (client: SelectedClient, accounts: LiveClient["accounts"]): string =>
  describeClientStatus(state, limited, client, accounts, getWorkerTime());
new Finder({
  find: (text) => withAccess((apiAccess) => findClient(apiAccess, text)),
  listKnown: () => [
    ...limited,
    ...buildOverview(state, selected, getWorkerTime()).clients,
    ...listDenialPeriods(state),
  ],
  hasHistory: (hash) =>
    state.everywhere.isLimited(hash, getWorkerTime()) ||
    [...listDenialPeriods(state), ...listManualChanges(state)].some((entry) => entry.hash === hash),
  select: openClient,
  describe: describeClient,
});
map.onResize = drawSoon;
const historyLoader = new HistoryLoader({
  state,
  query: (query) => withAccess((apiAccess) => fetchHistory(apiAccess, query)),
  now: getWorkerTime,
  onUpdate: drawSoon,
});
const slider = new TimeSlider(urlState.at, Date.now(), () => {
  updateUrl();
  drawSoon();
  updateStatus();
});
const filter = new RuleFilter(urlState.only, () => {
  applyRuleFilter(filter.selected);
  updateUrl();
  drawSoon();
});
if (urlState.only !== undefined) applyRuleFilter(urlState.only);

/** Applies the selected rule to all parts of the page. */
function applyRuleFilter(ruleFilter: string | undefined): void {
  historyLoader.setRuleFilter(ruleFilter);
  whatIf.select(ruleFilter);
  usage.select(ruleFilter);
}

/** How much of a newly opened client's timeline has been rendered; `undefined` once it is complete. */
let revealState: "not-drawn" | "empty" | undefined;

/** Selects a client and scrolls to its timeline, which is below the list on a phone. */
function openClient(client: SelectedClient): void {
  selectClient(client);
  revealState = "not-drawn";
}

/**
 * Scrolls to a timeline when it is first rendered, and again when its content has arrived. An empty timeline
 * may have been too short to scroll to.
 */
function revealTimeline(): void {
  const isEmpty = state.client === null;
  if (revealState === undefined || (revealState === "empty" && isEmpty)) return;
  revealState = isEmpty ? "empty" : undefined;
  const card = byId("story", HTMLElement);
  const { top, bottom } = card.getBoundingClientRect();
  if (top >= 0 && Math.min(bottom, top + TIMELINE_VISIBLE_PX) <= innerHeight) return;
  const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)").matches;
  card.scrollIntoView({ block: "start", behavior: reducedMotion ? "auto" : "smooth" });
}

function selectClient(client: SelectedClient | undefined): void {
  selected = client && {
    ...{ rule: client.rule, key: client.key, hash: client.hash },
    ...(client.others !== undefined && { others: client.others }),
  };
  state.client = null;
  revealState = undefined;
  if (selected !== undefined) panel?.onSelected(selected);
  updateUrl();
  connect();
  drawSoon();
}

/** Updates the URL, so that a shared link shows the same view. */
function updateUrl(): void {
  if (isSandbox) return;
  const fragment = formatUrlState({ client: selected, at: slider.moment?.at, only: filter.selected });
  if (fragment === location.hash) return;
  writtenFragment = fragment;
  window.history.replaceState(null, "", fragment === "" ? "#" : fragment);
  writtenFragment = location.hash;
}

function connect(): void {
  stop();
  if (access === undefined) return;
  stop = openLiveStream({
    ...buildLiveRequest(access, selected),
    token: access.token,
    onMessage: (message) => {
      lastMessageAt = Date.now();
      const announcements = applyMessage(state, message);
      clockOffsetMs = state.now - lastMessageAt;
      document.body.dataset.may = state.mayChange ? "change" : "look";
      for (const announcement of announcements)
        map.pulse(announcement.claimedBy, announcement.blockedUntil !== null);
      if (message.kind === "client") learnHash(message);
      historyLoader.refreshIfDue();
      drawSoon();
    },
    onStatus: (next) => {
      status = next;
      if (next.kind === "refused") onTokenRefused();
      updateStatus();
    },
  });
}

/** Adds the hash of a client that was selected by its key, so that the URL can contain it. */
function learnHash({ rule, hash }: LiveClient): void {
  if (selected === undefined || selected.hash !== null || selected.rule !== rule || hash === undefined)
    return;
  selected = { ...selected, hash };
  updateUrl();
}

/**
 * In the local cluster, the page is given the token. Elsewhere the operator types it in, and it is kept only
 * in the page's memory.
 */
function start(token: string | null): void {
  const form = byId("token-form", HTMLFormElement);
  form.hidden = token !== null;
  byId("board", HTMLElement).hidden = token === null;
  byId("status", HTMLElement).hidden = token === null;
  byId("search", HTMLElement).hidden = token === null;
  if (token === null) {
    byId("token", HTMLInputElement).focus();
    return;
  }
  access = { base, token };
  connect();
  drawSoon();
}

function onTokenRefused(): void {
  if (cluster !== undefined) return;
  access = undefined;
  start(null);
  setText(byId("token-problem", HTMLElement), "That is not the token of this Worker.");
}

byId("token-form", HTMLFormElement).addEventListener("submit", (event) => {
  event.preventDefault();
  const field = byId("token", HTMLInputElement);
  setText(byId("token-problem", HTMLElement), "");
  start(field.value.trim());
  field.value = "";
});

let isDrawScheduled = false;
let drawnAt = 0;
/** Draws in one of the next frames, together with everything else that arrives until then. */
function drawSoon(): void {
  if (isDrawScheduled) return;
  isDrawScheduled = true;
  const wait = Math.max(0, drawnAt + DRAW_EVERY_MS - performance.now());
  setTimeout(() => requestAnimationFrame(draw), wait);
}

function draw(): void {
  // A message that arrives during this render schedules another one.
  isDrawScheduled = false;
  drawnAt = performance.now();
  if (byId("board", HTMLElement).hidden) return;
  const now = getWorkerTime();
  const { selected: ruleFilter } = filter;
  const changedRules = applyChanges(state, now);
  const snapshot = buildOverview(state, selected, now, ruleFilter);
  limited = listLimitedNow(state, now);
  const current = getCachedOverview(now, ruleFilter);
  const displayed = resolveDisplayKey(selected, snapshot);
  const { moment } = slider;
  const past = moment && summarizePastDecisions(historyLoader.getCellsAt(moment.at), moment.lengthMs);
  const pastOverview: LimitedOverview | undefined = past && {
    ...getPastOverview(state, moment.at, moment.at + moment.lengthMs, ruleFilter),
    deniedPerSecond: past.denied,
    // The history is still loading.
    ...(!historyLoader.isReady && { clients: undefined }),
  };
  const activeChanges = state.everywhere
    .listActiveChanges(now)
    .filter(({ rule }) => ruleFilter === undefined || rule === ruleFilter);
  // Spread the work over as few frames as possible without making any frame long.
  runAcrossFrames([
    () => drawBanner([...describeHubErrors(state), ...describeOutages(state, now)]),
    () => drawHeadline(buildHeadline(pastOverview ?? current, ruleFilter, pastOverview !== undefined)),
    () => list.draw(pastOverview ?? current, now, displayed, moment?.at),
    () =>
      filter.draw(
        Array.from(state.rules.values(), ({ name }) => name),
        (pastOverview ?? current).rules,
      ),
    () => slider.draw(historyLoader.history, state.series.getMinutes(), listManualChanges(state), now),
    () => changes.draw(activeChanges, now),
    () => ruleChanges.draw(state.deployed, changedRules, ruleFilter, now),
    () =>
      past === undefined
        ? drawStats(snapshot, state.series, current.clients)
        : drawPastStats(past, pastOverview?.clients),
    () => map.draw(past ? toPastOverview(snapshot, past) : snapshot, past?.rates ?? state.series.rates),
    () => chart.draw(state.series),
    () => tables.draw(snapshot, state.accuracy, current.rules),
    () => whatIf.draw(state.rules.values(), state.accuracy, current, now),
    () => usage.draw(state.rules.values(), access),
    () => {
      timeline.draw(displayed, snapshot, state.client, getClientDetails(displayed));
      if (displayed !== undefined) revealTimeline();
    },
    () => setText(byId("map-hint", HTMLElement), getMapHint(displayed)),
  ]);
}

/** Caches the result briefly, because sorting thousands of clients on every render would be too slow. */
function getCachedOverview(now: number, ruleFilter: string | undefined): LimitedOverview {
  const isFresh =
    cachedOverview !== undefined &&
    cachedOverview.only === ruleFilter &&
    Math.abs(now - cachedOverview.at) < OVERVIEW_CACHE_MS;
  if (cachedOverview === undefined || !isFresh)
    cachedOverview = {
      at: now,
      only: ruleFilter,
      crowd: getCurrentOverview(state, limited, now, ruleFilter),
    };
  return cachedOverview.crowd;
}

/** A client from the page's URL is known only by its hash, until a message contains its readable key. */
function resolveDisplayKey(
  client: SelectedClient | undefined,
  { chosen: row }: Overview,
): SelectedClient | undefined {
  if (client === undefined || client.key !== client.hash) return client;
  const known = limited.find(({ rule, hash }) => rule === client.rule && hash === client.hash);
  const key = known?.key ?? row?.key ?? state.client?.accounts[0]?.key ?? client.key;
  return { ...client, key, others: client.others ?? known?.others ?? [] };
}

/** Everything known about a client, under all rules. */
function getClientDetails(client: SelectedClient | undefined): ClientDetails {
  if (client === undefined) return { sentence: "", demand: "", episodes: [], changes: [], own: undefined };
  const row = findLimitedRow(client);
  const hashes = new Set([client.hash, ...(client.others ?? []).map(([, hash]) => hash)]);
  return {
    sentence: describeClient(client, state.client?.accounts ?? []),
    demand: row === undefined ? "" : describeDemand(row, getWorkerTime()),
    episodes: listDenialPeriods(state, hashes),
    changes: listManualChanges(state).filter(({ hash }) => hashes.has(hash)),
    own: state.everywhere
      .listActiveChanges(getWorkerTime())
      .find(({ what, rule, hash }) => what === "override" && rule === client.rule && hash === client.hash),
  };
}

function drawHeadline({ text, rule }: Headline): void {
  const [label, name] = byId("headline", HTMLElement).children;
  if (label) setText(label, text);
  if (name) setText(name, rule ?? "");
}

function runAcrossFrames(parts: readonly (() => void)[]): void {
  const beganAt = performance.now();
  let drawn = 0;
  do parts[drawn++]?.();
  while (drawn < parts.length && performance.now() - beganAt < FRAME_MS);
  if (drawn < parts.length) requestAnimationFrame(() => runAcrossFrames(parts.slice(drawn)));
}

const getMapHint = (displayed: SelectedClient | undefined): string =>
  displayed === undefined || slider.moment !== undefined
    ? "Requests a second at each POP."
    : `Requests of ${formatKey(displayed.key)} that each POP admitted in this window.`;

function updateStatus(): void {
  const idleMs = lastMessageAt === undefined ? undefined : Date.now() - lastMessageAt;
  const isPast = slider.moment !== undefined;
  drawStatus(state, { status, silentMs: idleMs, isPast }, getWorkerTime());
  // Mark the "Now" link only while the page shows the present.
  const toNow = byId("to-now", HTMLElement);
  if (isPast || isSandbox) toNow.removeAttribute("aria-current");
  else toNow.setAttribute("aria-current", "page");
}

setInterval(() => {
  updateStatus();
  // Remaining times change even without messages.
  drawSoon();
}, TICK_MS);

// In the local cluster a stream for a hidden page costs nothing.
if (cluster === undefined) watchVisibility({ onHidden: () => stop(), onVisible: connect });
start(cluster?.info.token ?? null);
