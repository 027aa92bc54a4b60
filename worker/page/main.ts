/**
 * The live page.
 *
 *    stream ──fold──▶ state ──a few times a second──▶ overview, crowd, … ──▶ the parts of the page
 *    hubs' history ──────┘                                                       │ clicks
 *    HTTP API ◀── orders ◀───────────────────────────────────────────────────────┘
 *
 * Messages only change the state, and drawing only reads it. If the stream ends, the page keeps showing the
 * last state, says how old it is, and reconnects.
 */
import { shownKey } from "../../shared/keys/display.ts";
import "./page.css";
import type { ChangeInForce } from "../../shared/telemetry/everywhere.ts";
import type { LiveClient } from "../../shared/telemetry/live.ts";
import { readPlace, SANDBOX, writePlace } from "./address-bar.ts";
import {
  type Access,
  carryOut,
  changeRule,
  endChange,
  find,
  history,
  liveCall,
  type OrderKind,
  together,
} from "./admin.ts";
import { onAttention } from "./attention.ts";
import { drawBanner, troubles } from "./banner.ts";
import { Changes } from "./changes.ts";
import { DecisionChart } from "./chart.ts";
import { clusterHere } from "./cluster.ts";
import { type Crowd, crowdNow, crowdThen } from "./crowd.ts";
import { demandWords, outlookOf, outlookWords } from "./demand.ts";
import { byId, setText } from "./dom.ts";
import { changesOf, episodesOf, type LimitedRow, limitedNow, quotasOf } from "./episodes.ts";
import { drawFigures, drawPast } from "./figures.ts";
import { RuleFilter } from "./filter.ts";
import { Finder } from "./find.ts";
import { GroupOrders } from "./group-orders.ts";
import { type Headline, headlineOf } from "./headline.ts";
import { Hindsight } from "./hindsight.ts";
import { LimitedList } from "./limited.ts";
import { LiveMap } from "./map.ts";
import { Orders } from "./orders.ts";
import { accountOf, type ChosenClient, type Overview, overview } from "./overview.ts";
import { Panel } from "./panel.ts";
import { mapOf, pastOf } from "./past.ts";
import { refusals } from "./refusals.ts";
import { RuleChanges } from "./rule-changes.ts";
import { sentenceOf } from "./sentence.ts";
import { applyChanges, emptyState, fold } from "./state.ts";
import { drawStatus } from "./status.ts";
import { type ClientDetails, Story } from "./story.ts";
import { follow, type StreamStatus } from "./stream.ts";
import { Strip } from "./strip.ts";
import { Tables } from "./tables.ts";
import { UsageCard } from "./usage.ts";
import { WhatIf } from "./what-if.ts";

/** The shortest time between two drawings. Messages in between are drawn together. */
const DRAW_EVERY_MS = 200;
/** The time for drawing within one frame of 16 ms. Remaining parts wait for the next frame. */
const FRAME_MS = 4;
const TICK_MS = 1_000;
const COUNT_EVERY_MS = 250;
/** The part of a client's story that has to be visible: name, state and buttons. */
const STORY_SEEN_PX = 220;
/** The API is one level above the page. In the local cluster both are at the root. */
const base = new URL("../", document.baseURI).href;

const state = emptyState();
const place = readPlace(location.hash);
let chosen: ChosenClient | undefined = place.client;
let access: Access | undefined;
let stop = (): void => undefined;
let status: StreamStatus = { kind: "connecting" };
let lastHeardAt: number | undefined;
/** The difference between the Worker's clock and the browser's. */
let aheadMs = 0;
const workersNow = (): number => Date.now() + aheadMs;
/** The limited clients as last drawn. */
let limited: readonly LimitedRow[] = [];
let counted: { readonly at: number; readonly only: string | undefined; readonly crowd: Crowd } | undefined;

const cluster = await clusterHere(base);
/** The controls for traffic and faults exist only in the local cluster, in a view of their own. */
const isSandbox = cluster !== undefined && location.hash === SANDBOX;
document.body.dataset.view = isSandbox ? "sandbox" : "now";
if (isSandbox) for (const id of ["details", "counted"]) byId(id, HTMLDetailsElement).open = true;
if (cluster !== undefined) {
  byId("views", HTMLElement).hidden = false;
  if (isSandbox) byId("to-sandbox", HTMLElement).setAttribute("aria-current", "page");
  for (const [id, fragment] of [
    ["to-now", "#now"],
    ["to-sandbox", SANDBOX],
  ] as const)
    byId(id, HTMLElement).addEventListener("click", () => location.assign(fragment));
}
addEventListener("hashchange", () => {
  // Reloading is the simplest way to another client, time or view, and the page is small.
  if (location.hash !== written) location.reload();
});
let written = location.hash;

const panel = isSandbox ? new Panel({ cluster, choose, chosen: () => chosen }) : undefined;
const map = new LiveMap({
  pops: cluster?.info.pops.map(({ name }) => name) ?? [],
  onPop: panel && ((pop) => panel.sendOne(pop)),
});
const chart = new DecisionChart();
const tables = new Tables(choose);
const whatIf = new WhatIf();
const usage = new UsageCard();
const withAccess = <T>(act: (access: Access) => Promise<T>): Promise<T> =>
  access === undefined ? Promise.reject(new Error("no token")) : act(access);
const rowOf = ({ rule, hash }: ChosenClient): LimitedRow | undefined =>
  limited.find((row) => row.rule === rule && row.hash === hash);
const orders = new Orders({
  carryOut: (client, order) => withAccess((granted) => carryOut(granted, client, order)),
  quotaOf: (client) => {
    const row = rowOf(client);
    if (row?.quota !== undefined) return row.quota;
    const { rule, hash } = client;
    const quota = quotasOf(state, workersNow())({ version: "", rule, hash });
    const isAsked = state.client?.rule === rule && state.client.hash === hash;
    return quota && { ...quota, ...(isAsked && { limit: accountOf(state.client)?.limit ?? quota.limit }) };
  },
  outlookOf: (client) => {
    const row = rowOf(client);
    const outlook = row && outlookOf(row, workersNow());
    return row && outlook && { words: outlookWords(row, outlook), enough: outlook.enough };
  },
});
const order = (kind: OrderKind, client: ChosenClient): void => orders.open(kind, client);
const all = new GroupOrders({
  membersOf: ({ rule, common, except }) => state.everywhere.membersOf(rule, common, except, workersNow()),
  post: (body) => withAccess((granted) => together(granted, body)),
});
/** Ends a manual change. For a group, a dialog first shows how many clients are affected. */
async function end(change: ChangeInForce): Promise<void> {
  const { common, rule, clients = 0 } = change;
  if (common !== undefined) return all.open("unblock", { rule, common, clients, except: new Set() });
  await withAccess((granted) => endChange(granted, change.end));
}
const changes = new Changes({
  end,
  nameOf: ({ key, hash }) => (key === hash ? (episodesOf(state, new Set([hash]))[0]?.key ?? key) : key),
  windowOf: (rule) => Array.from(state.rules.values()).find(({ name }) => name === rule)?.windowMs ?? 1,
});
const ruleChanges = new RuleChanges({
  post: (rule, body) => withAccess((granted) => changeRule(granted, rule, body)),
});
const story = new Story({
  order,
  end: (change) => void changes.end(change),
  close: () => {
    const line = document.querySelector<HTMLElement>("#limited .is-chosen .who");
    choose(undefined);
    if (!isSandbox) line?.focus();
  },
});
const list = new LimitedList({
  order,
  choose: open,
  orderAll: (kind, { rule, common, clients }) => {
    const alone = state.everywhere.totals(workersNow()).alone.map(({ hash }) => hash);
    all.open(kind, { rule, common, clients, except: new Set(alone) });
  },
});
const sentence = (client: ChosenClient, accounts: LiveClient["accounts"]): string =>
  sentenceOf(state, limited, client, accounts, workersNow());
new Finder({
  find: (text) => withAccess((granted) => find(granted, text)),
  known: () => [...limited, ...overview(state, chosen, workersNow()).clients, ...episodesOf(state)],
  isRemembered: (hash) =>
    state.everywhere.isLimited(hash, workersNow()) ||
    [...episodesOf(state), ...changesOf(state)].some((one) => one.hash === hash),
  choose: open,
  sentence,
});
map.onResize = drawSoon;
const hindsight = new Hindsight({
  state,
  ask: (query) => withAccess((granted) => history(granted, query)),
  now: workersNow,
  onNews: drawSoon,
});
const strip = new Strip(place.at, Date.now(), () => {
  writeAddress();
  drawSoon();
  tellStatus();
});
const filter = new RuleFilter(place.only, () => {
  lookAt(filter.only);
  writeAddress();
  drawSoon();
});
if (place.only !== undefined) lookAt(place.only);

/** Applies the selected rule to all parts of the page. */
function lookAt(only: string | undefined): void {
  hindsight.lookAt(only);
  whatIf.choose(only);
  usage.choose(only);
}

/** How far the story of a client that was just opened has been drawn; `undefined` once it is whole. */
let opening: "not-drawn" | "empty" | undefined;

/** Selects a client and shows its story, which on a phone is below the list. */
function open(client: ChosenClient): void {
  choose(client);
  opening = "not-drawn";
}

/** Scrolls to a story when it is first drawn, and again when its text has come: an empty one may have been too short to scroll to. */
function revealStory(): void {
  const isEmpty = state.client === null;
  if (opening === undefined || (opening === "empty" && isEmpty)) return;
  opening = isEmpty ? "empty" : undefined;
  const card = byId("story", HTMLElement);
  const { top, bottom } = card.getBoundingClientRect();
  if (top >= 0 && Math.min(bottom, top + STORY_SEEN_PX) <= innerHeight) return;
  const calm = matchMedia("(prefers-reduced-motion: reduce)").matches;
  card.scrollIntoView({ block: "start", behavior: calm ? "auto" : "smooth" });
}

function choose(client: ChosenClient | undefined): void {
  chosen = client && {
    ...{ rule: client.rule, key: client.key, hash: client.hash },
    ...(client.others !== undefined && { others: client.others }),
  };
  state.client = null;
  opening = undefined;
  if (chosen !== undefined) panel?.chose(chosen);
  writeAddress();
  connect();
  drawSoon();
}

/** Updates the address, so that a shared link shows the same. */
function writeAddress(): void {
  if (isSandbox) return;
  const fragment = writePlace({ client: chosen, at: strip.moment?.at, only: filter.only });
  if (fragment === location.hash) return;
  written = fragment;
  window.history.replaceState(null, "", fragment === "" ? "#" : fragment);
  written = location.hash;
}

function connect(): void {
  stop();
  if (access === undefined) return;
  stop = follow({
    ...liveCall(access, chosen),
    token: access.token,
    onMessage: (message) => {
      lastHeardAt = Date.now();
      const fresh = fold(state, message);
      aheadMs = state.now - lastHeardAt;
      document.body.dataset.may = state.mayChange ? "change" : "look";
      for (const news of fresh) map.pulse(news.claimedBy, news.blockedUntil !== null);
      if (message.kind === "client") learnHash(message);
      hindsight.keep();
      drawSoon();
    },
    onStatus: (now) => {
      status = now;
      if (now.kind === "refused") refuse();
      tellStatus();
    },
  });
}

/** Adds the hash of a client that was selected by its key, so that the address can contain it. */
function learnHash({ rule, hash }: LiveClient): void {
  if (chosen === undefined || chosen.hash !== null || chosen.rule !== rule || hash === undefined) return;
  chosen = { ...chosen, hash };
  writeAddress();
}

/**
 * In the local cluster the page receives the token. Elsewhere a person types it, and it is kept only in the
 * page's memory.
 */
function begin(token: string | null): void {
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

function refuse(): void {
  if (cluster !== undefined) return;
  access = undefined;
  begin(null);
  setText(byId("token-problem", HTMLElement), "That is not the token of this Worker.");
}

byId("token-form", HTMLFormElement).addEventListener("submit", (event) => {
  event.preventDefault();
  const field = byId("token", HTMLInputElement);
  setText(byId("token-problem", HTMLElement), "");
  begin(field.value.trim());
  field.value = "";
});

let isDue = false;
let drawnAt = 0;
/** Draws in one of the next frames, together with everything else that arrives until then. */
function drawSoon(): void {
  if (isDue) return;
  isDue = true;
  const wait = Math.max(0, drawnAt + DRAW_EVERY_MS - performance.now());
  setTimeout(() => requestAnimationFrame(draw), wait);
}

function draw(): void {
  // Messages during this drawing cause another one.
  isDue = false;
  drawnAt = performance.now();
  if (byId("board", HTMLElement).hidden) return;
  const now = workersNow();
  const { only } = filter;
  const changedRules = applyChanges(state, now);
  const seen = overview(state, chosen, now, only);
  limited = limitedNow(state, now);
  const crowd = crowdLately(now, only);
  const shown = withKey(chosen, seen);
  const { moment } = strip;
  const past = moment && pastOf(hindsight.at(moment.at), moment.lengthMs);
  const then: Crowd | undefined = past && {
    ...crowdThen(state, moment.at, moment.at + moment.lengthMs, only),
    deniedPerSecond: past.denied,
    // The history is still loading.
    ...(!hindsight.isReady && { clients: undefined }),
  };
  const inForce = state.everywhere.inForce(now).filter(({ rule }) => only === undefined || rule === only);
  // Spreads the work over as few frames as possible without a long one.
  inTurn([
    () => drawBanner([...refusals(state), ...troubles(state, now)]),
    () => drawHeadline(headlineOf(then ?? crowd, only, then !== undefined)),
    () => list.draw(then ?? crowd, now, shown, moment?.at),
    () =>
      filter.draw(
        Array.from(state.rules.values(), ({ name }) => name),
        (then ?? crowd).rules,
      ),
    () => strip.draw(hindsight.memory, state.series.minutes(), changesOf(state), now),
    () => changes.draw(inForce, now),
    () => ruleChanges.draw(state.deployed, changedRules, only, now),
    () =>
      past === undefined ? drawFigures(seen, state.series, crowd.clients) : drawPast(past, then?.clients),
    () => map.draw(past ? mapOf(seen, past) : seen, past?.rates ?? state.series.rates),
    () => chart.draw(state.series),
    () => tables.draw(seen, state.accuracy, crowd.rules),
    () => whatIf.draw(state.rules.values(), state.accuracy, crowd, now),
    () => usage.draw(state.rules.values(), access),
    () => {
      story.draw(shown, seen, state.client, knownOf(shown));
      if (shown !== undefined) revealStory();
    },
    () => setText(byId("map-hint", HTMLElement), mapHint(shown)),
  ]);
}

/** Sorting thousands of clients for each drawing would take too long. */
function crowdLately(now: number, only: string | undefined): Crowd {
  const isFresh =
    counted !== undefined && counted.only === only && Math.abs(now - counted.at) < COUNT_EVERY_MS;
  if (counted === undefined || !isFresh)
    counted = { at: now, only, crowd: crowdNow(state, limited, now, only) };
  return counted.crowd;
}

/** A client from the page's address is known only by its hash, until a message contains its readable key. */
function withKey(client: ChosenClient | undefined, { chosen: row }: Overview): ChosenClient | undefined {
  if (client === undefined || client.key !== client.hash) return client;
  const known = limited.find(({ rule, hash }) => rule === client.rule && hash === client.hash);
  const key = known?.key ?? row?.key ?? state.client?.accounts[0]?.key ?? client.key;
  return { ...client, key, others: client.others ?? known?.others ?? [] };
}

/** Everything known about a client, under all rules. */
function knownOf(client: ChosenClient | undefined): ClientDetails {
  if (client === undefined) return { sentence: "", demand: "", episodes: [], changes: [], own: undefined };
  const row = rowOf(client);
  const names = new Set([client.hash, ...(client.others ?? []).map(([, hash]) => hash)]);
  return {
    sentence: sentence(client, state.client?.accounts ?? []),
    demand: row === undefined ? "" : demandWords(row, workersNow()),
    episodes: episodesOf(state, names),
    changes: changesOf(state).filter(({ hash }) => names.has(hash)),
    own: state.everywhere
      .inForce(workersNow())
      .find(({ what, rule, hash }) => what === "override" && rule === client.rule && hash === client.hash),
  };
}

function drawHeadline({ text, rule }: Headline): void {
  const [words, name] = byId("headline", HTMLElement).children;
  if (words) setText(words, text);
  if (name) setText(name, rule ?? "");
}

function inTurn(parts: readonly (() => void)[]): void {
  const beganAt = performance.now();
  let drawn = 0;
  do parts[drawn++]?.();
  while (drawn < parts.length && performance.now() - beganAt < FRAME_MS);
  if (drawn < parts.length) requestAnimationFrame(() => inTurn(parts.slice(drawn)));
}

const mapHint = (shown: ChosenClient | undefined): string =>
  shown === undefined || strip.moment !== undefined
    ? "Requests a second at each POP."
    : `Requests of ${shownKey(shown.key)} that each POP admitted in this window.`;

function tellStatus(): void {
  const silentMs = lastHeardAt === undefined ? undefined : Date.now() - lastHeardAt;
  const isPast = strip.moment !== undefined;
  drawStatus(state, { status, silentMs, isPast }, workersNow());
  // Mark the "Now" link only while the page shows the present.
  const toNow = byId("to-now", HTMLElement);
  if (isPast || isSandbox) toNow.removeAttribute("aria-current");
  else toNow.setAttribute("aria-current", "page");
}

setInterval(() => {
  tellStatus();
  // Remaining times change even without messages.
  drawSoon();
}, TICK_MS);

// In the local cluster a stream for a hidden page costs nothing.
if (cluster === undefined) onAttention({ away: () => stop(), back: connect });
begin(cluster?.info.token ?? null);
