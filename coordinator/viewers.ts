/**
 * The live pages that watch a region. A Worker opens a hibernatable WebSocket for each. They receive
 * announcements at once, and counts at most once a second. While a page is open, the region's isolates know
 * and report more often.
 */
import { CLAIMS_LISTED_MAX, type Feed, type KeptFrame } from "../shared/hub/feed.ts";
import type { Reports } from "../shared/hub/reports.ts";
import type { Region } from "../shared/places/region.ts";
import type { KeptNews } from "../shared/protocol/news.ts";
import {
  type Counts,
  type KeyCount,
  type Keys,
  LIVE_PAUSE,
  type LimitedClients,
  type LiveNews,
  type NewsBatch,
  type RosterNews,
  WATCHED_FOR,
} from "../shared/telemetry/live.ts";
import { type EpochMs, epochMs, later, NEVER } from "../shared/time.ts";
import type { ChangeStore } from "./change-store.ts";
import { lasts, type RegionMemory } from "./memory.ts";
import { startTimer } from "./timer.ts";

/** The most clients of a region to send to a live page. */
export const KEYS_SHOWN_MAX = 200;

/** The most limited clients and manual changes of a region to send to a live page. */
export const LIMITED_SHOWN_MAX = 100;
export const CHANGES_SHOWN_MAX = 50;

/** The most clients of a region that live pages can select. */
export const WANTED_MAX = 16;

const TAG = "live";

/** Data attached to a page's socket. */
interface Viewer {
  /** True if the page wants announcements from this hub. All hubs have the same ones, so one is enough. */
  readonly news: boolean;
  /** Selected clients, which are always included: rule version, dot, tag. */
  readonly wanted: readonly string[];
}

export class Viewers {
  readonly #ctx: DurableObjectState;
  readonly #region: Region;
  readonly #feed: Feed;
  readonly #reports: Reports;
  readonly #memory: RegionMemory;
  readonly #changes: ChangeStore;
  /** Sends a frame to the region's isolates. */
  readonly #tell: (frame: KeptFrame) => void;
  /** All pages know the limited clients up to this time. */
  #toldAt: EpochMs = NEVER;
  #pushDue = false;
  #renewalDue = false;

  constructor(
    ctx: DurableObjectState,
    region: Region,
    core: {
      readonly feed: Feed;
      readonly reports: Reports;
      readonly memory: RegionMemory;
      readonly changes: ChangeStore;
    },
    tell: (frame: KeptFrame) => void,
  ) {
    this.#ctx = ctx;
    this.#region = region;
    this.#feed = core.feed;
    this.#reports = core.reports;
    this.#memory = core.memory;
    this.#changes = core.changes;
    this.#tell = tell;
  }

  /**
   * Handles `GET /live?news=1&wanted=RULE.TAG` with an upgrade: sends the current state, then the changes.
   */
  accept(query: URLSearchParams): Response {
    const { 0: client, 1: server } = new WebSocketPair();
    this.#ctx.acceptWebSocket(server, [TAG]);
    const wanted = query.getAll("wanted").slice(0, WANTED_MAX);
    const viewer: Viewer = { news: query.get("news") === "1", wanted };
    server.serializeAttachment(viewer);
    for (const text of this.#told(NEVER)) send(server, text);
    if (viewer.news) send(server, JSON.stringify(this.#standing()));
    this.#renew();
    return new Response(null, { status: 101, webSocket: client });
  }

  /** Tells a new watcher that live pages are open; `undefined` if there are none. */
  get notice(): KeptFrame | undefined {
    const viewers = this.#viewers();
    if (viewers.length === 0) return undefined;
    const keys = [...new Set(viewers.flatMap(([, { wanted }]) => wanted))].slice(0, WANTED_MAX);
    return { ...this.#feed.here, watched: { forMs: WATCHED_FOR, keys } };
  }

  /** Called for each report. Pages get its data within a second, together with that of other reports. */
  reported(): void {
    if (this.#pushDue || this.#viewers().length === 0) return;
    this.#pushDue = true;
    startTimer(() => {
      this.#pushDue = false;
      // All pages get the same texts, so they are built once.
      const told = this.#told(this.#toldAt);
      this.#toldAt = epochMs(Date.now());
      for (const [socket] of this.#viewers()) for (const text of told) send(socket, text);
    }, LIVE_PAUSE);
  }

  announced(news: readonly KeptNews[]): void {
    if (news.length === 0) return;
    const viewers = this.#viewers().filter(([, viewer]) => viewer.news);
    if (viewers.length === 0) return;
    const message: NewsBatch = { kind: "news", at: Date.now(), standing: false, news: news.map(liveNews) };
    const text = JSON.stringify(message);
    for (const [socket] of viewers) send(socket, text);
  }

  #renew(): void {
    const { notice } = this;
    if (notice === undefined) return;
    this.#tell(notice);
    if (this.#renewalDue) return;
    this.#renewalDue = true;
    startTimer(() => {
      this.#renewalDue = false;
      this.#renew();
    }, WATCHED_FOR / 2);
  }

  /** @param since the time up to which the pages know the limited clients */
  #told(since: EpochMs): readonly string[] {
    const roster = this.#memory.roster.tell(since, epochMs(Date.now()));
    const news: RosterNews = { kind: "roster", region: this.#region, ...roster };
    return [this.#counts(), this.#keys(), this.#limited(), news].map((one) => JSON.stringify(one));
  }

  #viewers(): readonly (readonly [WebSocket, Viewer])[] {
    return this.#ctx.getWebSockets(TAG).map((socket) => [socket, socket.deserializeAttachment() as Viewer]);
  }

  #counts(): Counts {
    const now = epochMs(Date.now());
    return { kind: "counts", at: now, region: this.#region, pops: this.#reports.byPop(now) };
  }

  #keys(): Keys {
    const now = epochMs(Date.now());
    const wanted = new Set(this.#viewers().flatMap(([, viewer]) => viewer.wanted));
    const isWanted = ({ rule, tag }: { rule: string; tag: string }) => wanted.has(`${rule}.${tag}`);
    const keys = this.#reports
      .keys(now)
      .toSorted((a, b) => Number(isWanted(b)) - Number(isWanted(a)) || b.used - a.used)
      .slice(0, KEYS_SHOWN_MAX)
      .map(({ tag, label, ...key }): KeyCount => ({ ...key, key: label ?? key.hash ?? tag }));
    return { kind: "keys", at: now, region: this.#region, keys };
  }

  #limited(): LimitedClients {
    const now = epochMs(Date.now());
    return {
      ...{ kind: "limited", at: now, region: this.#region },
      clients: this.#memory.episodes.told(now).slice(0, LIMITED_SHOWN_MAX),
      ruleChanges: this.#changes.take([], now),
      adrift: this.#reports.adrift(now),
      changes: this.#memory
        .changes()
        .filter((change, index, { length }) => index >= length - CHANGES_SHOWN_MAX || lasts(change, now)),
    };
  }

  #standing(): NewsBatch {
    const now = epochMs(Date.now());
    const news = this.#feed.holding(CLAIMS_LISTED_MAX, now).map(liveNews);
    return { kind: "news", at: now, standing: true, news };
  }
}

function liveNews(news: KeptNews): LiveNews {
  return {
    rule: news.ruleVersion,
    key: news.label ?? news.key,
    hash: news.key,
    epoch: news.epoch,
    version: news.version,
    claimedBy: news.claimedBy ?? null,
    claimedUntil: news.claimedUntil || null,
    blockedUntil: later(news.fullUntil, news.barredUntil) || null,
    released: news.released === true,
  };
}

function send(socket: WebSocket, text: string): void {
  try {
    socket.send(text);
  } catch {
    // The page has closed the connection. If it still exists, it will reconnect.
  }
}
