/**
 * RegionHub: the Durable Object of a region. It passes announcements on to the region's isolates, and collects what these tell.
 *
 *    owners ──announce──▶ feed ──────────────▶ isolates, each by a hibernatable WebSocket
 *    isolates ──report──▶ metrics, live pages
 *             ──usage───▶ collectors
 *             ──sighted─▶ owners of clients that are spread thinly
 *
 * Isolates send reports and usage over their connections too, and `shared/hub/letters.ts` says when.
 *
 * Reports, changes of rules and blocks by hand are stored. The rest of the feed is lost in a restart: it expires by itself, and until then owners deny
 * those clients.
 */
import * as platform from "cloudflare:workers";
import { ChangeSync } from "../shared/hub/change-sync.ts";
import type { ClaimTold } from "../shared/hub/claim-told.ts";
import type { KeptFrame } from "../shared/hub/feed.ts";
import { LOOK_PAUSE } from "../shared/hub/letters.ts";
import type { RegionMetrics } from "../shared/hub/region-metrics.ts";
import { tagDigits } from "../shared/keys/key.ts";
import { aged, decodeNews, encodeFeed, type KeptNews, keep } from "../shared/protocol/news.ts";
import { CREDIT_SCHEMA, SCHEMA, SCHEMA_MIN } from "../shared/protocol/schema.ts";
import type { SpreadClaim } from "../shared/spread/hub.ts";
import { decodeSightings, encodeSightings } from "../shared/spread/sightings.ts";
import type { Cell, ChangeTold, HistoryTold, SignedChange, StoryEvent } from "../shared/telemetry/live.ts";
import {
  decodeReport,
  encodeReceipt,
  type ReceiptReply,
  type Report,
  TAKES_REPORTS,
  writeReceipt,
} from "../shared/telemetry/report.ts";
import { type DurationMs, durationMs, type EpochMs, epochMs, later } from "../shared/time.ts";
import { readTold, TAKES_USAGE, writeCut } from "../shared/usage/parts.ts";
import { answerCall, ending } from "./calls.ts";
import { type Env, omitVariables } from "./env.ts";
import { FOUND_ROW, HubParts } from "./hub-parts.ts";
import { forgetAt } from "./memory.ts";
import { requireName } from "./object-name.ts";
import { objectsOf } from "./objects.ts";
import { sleep, startTimer } from "./timer.ts";

/** Marks isolates' connections, in contrast to those of live pages. */
const WATCH_TAG = "watch";

/** Isolates that are asked for their clients have reported after so long: at their next look, and the way there and back. */
const REPORTED: DurationMs = durationMs(LOOK_PAUSE + 300);

export class RegionHub extends platform.DurableObject<Env> {
  #opened: HubParts | undefined;
  #name: string | undefined;
  readonly #changeSync = new ChangeSync();
  #alarmStands = false;
  #unreadableReported = false;

  constructor(ctx: DurableObjectState, env: Env) {
    const usable = omitVariables(env);
    super(ctx, { ...usable, ...objectsOf(usable, platform.exports, ending) });
  }

  get #hub(): HubParts {
    this.#name ??= requireName(this.ctx);
    return this.#parts;
  }

  /** Opened with the first use, as most objects of `KeyOwner` are no hubs. */
  get #parts(): HubParts {
    this.#opened ??= new HubParts(this.ctx, this.env, (frame) => deliver(this.#watchers(), [frame]));
    return this.#opened;
  }

  /** Takes an owner's announcements. Returns the newest schema that it reads: an owner that hears another number takes the hub for deaf. */
  announce(frame: Uint8Array): number {
    const now = epochMs(Date.now());
    const read = decodeNews(frame);
    if (!read.ok) {
      const { error, schema } = read;
      if (!this.#unreadableReported)
        console.error(JSON.stringify({ event: "unreadable-announcement", error, schema }));
      this.#unreadableReported = true;
      return CREDIT_SCHEMA;
    }
    const news = read.value.map((one) => keep(one, now));
    for (const item of news) this.#hub.stories.heard(item, now);
    const { feed, memory } = this.#hub;
    const pause = feed.take(news, now);
    // A repeated announcement may be older than the latest denial.
    for (const item of news) if (feed.isNewest(item)) memory.heard(item, now);
    if (pause !== undefined) startTimer(() => this.#flush(), pause);
    if (this.#hub.blocks.take(news, now)) this.#inBackground(this.#forgetLater(now));
    return CREDIT_SCHEMA;
  }

  #flush(): void {
    const frames = this.#hub.feed.flush();
    deliver(this.#watchers(), frames);
    this.#hub.viewers.announced(frames.flatMap((frame) => frame.news));
  }

  #watchers(): readonly WebSocket[] {
    return this.ctx.getWebSockets(WATCH_TAG);
  }

  /** Takes an isolate's report by a call. Returns the receipt once the report is stored. */
  report(frame: Uint8Array): Uint8Array {
    const read = decodeReport(frame);
    if (!read.ok) return encodeReceipt({ error: read.error, speaks: SCHEMA }, SCHEMA_MIN);
    const receipt = this.#hub.store.store(this.#remember(read.value), epochMs(Date.now()));
    this.#reported(read.value);
    return encodeReceipt(receipt);
  }

  /** Keeps denied clients apart, and returns the report without them: it is stored anew with every report of the region. */
  #remember(said: Report): Report {
    const now = epochMs(Date.now());
    const { denied: all, roster, ...rest } = said;
    const { forgotten, memory } = this.#hub;
    const denied = all?.filter(({ hash, since }) => forgotten.allows(hash, since));
    if (roster !== undefined) memory.roster.take(roster, now, (...client) => forgotten.allows(...client));
    const report = { ...rest, ...(denied && { denied }) };
    const before = this.#hub.reports.lastOf(report.source);
    if (this.#hub.reports.isNews(report)) memory.take(before, report, now);
    if (report.denied !== undefined) this.#inBackground(this.#forgetLater(now));
    return rest;
  }

  async #forgetLater(now: EpochMs): Promise<void> {
    if (this.#alarmStands) return;
    this.#alarmStands = true;
    if ((await this.ctx.storage.getAlarm()) === null) await this.ctx.storage.setAlarm(forgetAt(now));
  }

  /** Deletes expired personal data. The alarm does so even if the hub is never called again. */
  override async alarm(): Promise<void> {
    this.#alarmStands = false;
    const now = epochMs(Date.now());
    const isBlocked = this.#parts.blocks.forget(now);
    const isLeft = this.#parts.memory.forget(now) || isBlocked;
    this.#parts.store.storeNow(now);
    const isForgotten = this.#parts.forgotten.add([], now);
    const isChanged = this.#parts.changes.take([], now).length > 0;
    if (isLeft || isForgotten || isChanged) await this.#forgetLater(now);
  }

  /** Deletes a client's data. @param hashes the client's under all rules @returns the number of deleted entries */
  async forget(hashes: readonly string[]): Promise<number> {
    const now = epochMs(Date.now());
    const { memory, stories, store, viewers, forgotten } = this.#hub;
    forgotten.add(hashes, now);
    for (const socket of this.#watchers()) send(socket, writeCut(now));
    for (const hash of hashes) stories.delete(tagDigits(hash));
    const found = memory.forgetClients(new Set(hashes));
    store.storeNow(now);
    viewers.reported();
    await this.#forgetLater(now);
    return found;
  }

  /** Records a change by hand. */
  async changed(change: ChangeTold): Promise<void> {
    this.#hub.memory.changed(change);
    this.#hub.viewers.reported();
    await this.#forgetLater(epochMs(Date.now()));
  }

  /** Records a change by hand that was made in another region. */
  replaced(change: ChangeTold): void {
    this.#hub.memory.changed(change, false);
    this.#hub.viewers.reported();
  }

  /** Stores changes of rules, and tells the region's isolates. Returns all that it keeps. */
  ruleChanges(changes: readonly SignedChange[]): readonly SignedChange[] {
    const now = epochMs(Date.now());
    const before = this.#hub.changes.take([], now);
    const kept = this.#hub.changes.take(changes, now);
    if (kept === before) return kept;
    deliver(this.#watchers(), [{ ...this.#hub.feed.here, changes: kept }]);
    this.#hub.viewers.reported();
    this.#inBackground(this.#forgetLater(now));
    return kept;
  }

  /** Exchanges rule changes with another hub if that is due, in case one of the two missed a call. */
  #syncChanges(now: EpochMs): void {
    const own = this.#hub.changes.take([], now);
    const peer = this.#changeSync.choosePeer(requireName(this.ctx), own, now);
    if (peer === undefined) return;
    const exchange = async (): Promise<void> => {
      this.ruleChanges(await this.env.REGION_HUB.getByName(peer, { locationHint: peer }).ruleChanges(own));
    };
    this.#inBackground(exchange());
  }

  /** Returns the busiest clients of each isolate. Isolates report them only while somebody looks, so they may have to be asked. */
  async busiest(): Promise<
    readonly { readonly rule: string; readonly tag: string; readonly used: number }[]
  > {
    const { feed, viewers, reports } = this.#hub;
    if (viewers.notice === undefined) {
      deliver(this.#watchers(), [{ ...feed.here, watched: { forMs: REPORTED, keys: [] } }]);
      await sleep(REPORTED);
    }
    return reports.keys(epochMs(Date.now()));
  }

  /** Returns the region's history. @param from ms since 1970 @param rule limits it to one rule */
  history(from: number, rule?: string): HistoryTold {
    return this.#hub.memory.history(from, epochMs(Date.now()), rule);
  }

  /** Returns decisions by POP and rule. @param at the start of a minute or an hour */
  moment(at: number): readonly Cell[] {
    return this.#hub.memory.moment(at);
  }

  #reported({ keys, pop }: Report): void {
    const now = epochMs(Date.now());
    for (const key of keys) this.#hub.stories.seen(key, pop, now);
    this.#hub.viewers.reported();
  }

  /** Takes sightings of thinly spread clients, claims those with enough of them, and passes on what other hubs count. */
  sighted(frame: Uint8Array, isPassedOn = false): void {
    const read = decodeSightings(frame);
    if (!read.ok) return;
    const { claims, forward } = this.#hub.spread.take(read.value, epochMs(Date.now()), isPassedOn);
    for (const claim of claims) {
      const told = this.#hub.asking.ask(claim.owner, [claim.ask]).then(() => this.#found(claim));
      this.#inBackground(told, () => this.#hub.spread.failed(claim));
    }
    for (const [region, sightings] of forward) {
      const hub = this.env.REGION_HUB.getByName(region, { locationHint: region });
      this.#inBackground(hub.sighted(encodeSightings(sightings), true));
    }
  }

  #found(claim: SpreadClaim): void {
    this.#hub.spread.claimed(claim);
    this.ctx.storage.kv.put(FOUND_ROW, this.#hub.spread.found);
  }

  /** A call that fails costs accuracy, never the bound. */
  #inBackground(call: Promise<unknown>, failed = (): void => undefined): void {
    this.ctx.waitUntil(call.catch(failed));
  }

  /** Takes usage by a call. Answers once a collector has stored it, or with an empty text if none has. */
  async usage(text: string): Promise<string> {
    const told = readTold(text);
    if (told === undefined) return "";
    return new Promise((resolve) => {
      const passed = this.#hub.usage.take(told, resolve);
      if (passed !== undefined) this.ctx.waitUntil(passed);
    });
  }

  /** Returns the sums of all that this region's isolates counted. */
  metrics(): RegionMetrics {
    return { ...this.#hub.reports.metrics(epochMs(Date.now())), found: this.#hub.spread.found };
  }

  /** Returns a client's events, oldest first. @param tag the first 16 digits of its key's hash */
  story(ruleVersion: string, tag: string): readonly StoryEvent[] {
    return this.#hub.stories.of(ruleVersion, tag);
  }

  /**
   * Returns clients that are claimed, full or barred now, newest first. After a restart the hub knows only of later announcements and of
   * blocks by hand.
   * @param ruleVersions 16 hex digits each
   * @param limit at most CLAIMS_LISTED_MAX
   */
  claims(ruleVersions: readonly string[], limit: number): readonly ClaimTold[] {
    const now = epochMs(Date.now());
    return this.#hub.feed.claims(ruleVersions, limit, now).map((news) => claimTold(news, now));
  }

  /**
   * `POST` is a call of another object (`calls.ts`).
   * `GET /live` is for live pages (`viewers.ts`).
   * `GET /watch?feed=ID&number=N&schema=S&source=ID` with an upgrade: the frames missed since then, and all that follow,
   * and what is stored of the watcher's reports. One that reads no frames of today is turned away.
   */
  override fetch(request: Request): Response | Promise<Response> {
    if (request.method === "POST") return answerCall(this, request);
    if (request.headers.get("Upgrade") !== "websocket") {
      return new Response("a WebSocket upgrade is expected\n", {
        status: 426,
        headers: { Upgrade: "websocket" },
      });
    }
    const { pathname, searchParams: query } = new URL(request.url);
    if (pathname === "/live") return this.#hub.viewers.accept(query);
    // Isolates of commit 314bc4d would log each frame as unreadable. They try again now and then, and ask owners meanwhile.
    if (!(Number(query.get("schema")) >= CREDIT_SCHEMA))
      return new Response(`a watcher has to read schema ${CREDIT_SCHEMA}\n`, { status: 400 });
    const number = Number(query.get("number") ?? "0");
    const { 0: client, 1: server } = new WebSocketPair();
    this.ctx.acceptWebSocket(server, [WATCH_TAG]);
    const place = Number.isSafeInteger(number) && number >= 0 ? number : 0;
    const now = epochMs(Date.now());
    const missed = this.#hub.changes.before(this.#hub.feed.catchUp(query.get("feed") ?? "", place, now), now);
    this.#syncChanges(now);
    const { notice } = this.#hub.viewers;
    deliver([server], notice === undefined ? missed : [...missed, notice]);
    this.#hub.store.recall(query.get("source") ?? "", (receipt) => tell(server, receipt), now);
    return new Response(null, {
      status: 101,
      webSocket: client,
      headers: { [TAKES_REPORTS]: "1", [TAKES_USAGE]: "1" },
    });
  }

  /** Takes a report as bytes, or usage as text. The confirmation is text, as isolates take bytes for news. */
  override webSocketMessage(socket: WebSocket, message: ArrayBuffer | string): void {
    const told = typeof message === "string" ? readTold(message) : undefined;
    if (told !== undefined) {
      const passed = this.#hub.usage.take(told, (text) => send(socket, text));
      if (passed !== undefined) this.ctx.waitUntil(passed);
      return;
    }
    const read = typeof message === "string" ? undefined : decodeReport(new Uint8Array(message));
    if (read === undefined) socket.close(1008, "a watcher only listens, and reports");
    else if (!read.ok) tell(socket, { error: read.error, speaks: SCHEMA });
    else {
      const report = this.#remember(read.value);
      this.#hub.store.take(report, (receipt) => tell(socket, receipt), epochMs(Date.now()));
      this.#reported(read.value);
    }
  }

  override webSocketClose(socket: WebSocket, code: number): void {
    // The codes 1005 and 1006 are reserved, and must not be sent.
    socket.close(code === 1005 || code === 1006 ? 1000 : code);
  }
}

const tell = (socket: WebSocket, reply: ReceiptReply): void => send(socket, writeReceipt(reply));

function send(socket: WebSocket, text: string): void {
  try {
    socket.send(text);
  } catch {
    // The isolate repeats what was not confirmed over its next connection.
  }
}

function deliver(sockets: readonly WebSocket[], frames: readonly KeptFrame[]): void {
  if (sockets.length === 0) return;
  const now = epochMs(Date.now());
  for (const frame of frames) {
    const bytes = encodeFeed({ ...frame, news: frame.news.map((one) => aged(one, now)) });
    for (const socket of sockets)
      try {
        socket.send(bytes);
      } catch {
        // The isolate is gone. Its next connection begins with what it missed.
      }
  }
}

/** An announcement holds as long as any of its times: those that are over are left out. */
function claimTold({ key, ruleVersion, label, ...until }: KeptNews, now: EpochMs): ClaimTold {
  const held = (time: EpochMs): EpochMs | undefined => (time > now ? time : undefined);
  return {
    ...{ key, ruleVersion, label },
    claimedUntil: held(later(until.claimedUntil, until.askFirstUntil)),
    fullUntil: held(until.fullUntil),
    penaltyUntil: held(until.barredUntil),
  };
}
