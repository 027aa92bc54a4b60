/**
 * RegionHub is the Durable Object of a region. It relays announcements to the region's isolates and collects
 * their reports.
 *
 *     owners ──announce──▶ feed ──────────────▶ isolates, each over a hibernatable WebSocket
 *     isolates ──report──▶ metrics, dashboards
 *              ──usage───▶ collectors
 *              ──sighted─▶ owners of clients whose traffic is spread over many isolates
 *
 * Isolates also send reports and usage over their WebSockets. `shared/hub/flush-scheduler.ts` schedules those
 * messages.
 *
 * Reports, rule changes and manual bans are stored. The rest of the feed is lost in a restart. Those
 * announcements would expire anyway, and until then the owners reject the affected clients.
 */
import * as platform from "cloudflare:workers";
import { type Env, omitVariables } from "../platform/env.ts";
import { sleep, startTimer } from "../platform/timer.ts";
import { ChangeSync } from "../shared/hub/change-sync.ts";
import type { ClaimView } from "../shared/hub/claim-view.ts";
import type { HubFrame } from "../shared/hub/feed.ts";
import { POLL_INTERVAL } from "../shared/hub/flush-scheduler.ts";
import type { RegionMetrics } from "../shared/hub/region-metrics.ts";
import { getTagDigits } from "../shared/keys/key.ts";
import {
  decodeAnnouncements,
  encodeFeed,
  type RetainedAnnouncement,
  restoreAnnouncement,
  retainAnnouncement,
} from "../shared/protocol/announcements.ts";
import { LEASE_SCHEMA, SCHEMA, SCHEMA_MIN } from "../shared/protocol/schema.ts";
import type { SpreadClaim } from "../shared/spread/hub.ts";
import { decodeSpreadSamples, encodeSpreadSamples } from "../shared/spread/samples.ts";
import type {
  AttributedRuleChange,
  Cell,
  HistoryView,
  ManualChangeView,
  TimelineEvent,
} from "../shared/telemetry/live.ts";
import {
  ACCEPTS_REPORTS_HEADER,
  decodeReport,
  encodeReceipt,
  type ReceiptReply,
  type Report,
  stringifyReceipt,
} from "../shared/telemetry/report.ts";
import { type DurationMs, durationMs, type EpochMs, epochMs, later } from "../shared/time.ts";
import { ACCEPTS_USAGE_HEADER, parseRuleParts, stringifyUsageCut } from "../shared/usage/parts.ts";
import { handleCall, withCallTimeout } from "./calls.ts";
import { getNextCleanupTime } from "./hub-history.ts";
import { FOUND_ROW, HubParts } from "./hub-parts.ts";
import { requireName } from "./object-name.ts";
import { resolveNamespaces } from "./objects.ts";

/** The WebSocket tag that distinguishes isolates' connections from those of dashboards. */
const WATCH_TAG = "watch";

/** How long isolates need to report their clients on request: one polling interval plus a round trip. */
const REPORT_WAIT: DurationMs = durationMs(POLL_INTERVAL + 300);

export class RegionHub extends platform.DurableObject<Env> {
  #loadedParts: HubParts | undefined;
  #name: string | undefined;
  readonly #changeSync = new ChangeSync();
  #isAlarmSet = false;
  #unreadableReported = false;

  constructor(ctx: DurableObjectState, env: Env) {
    const validEnv = omitVariables(env);
    super(ctx, { ...validEnv, ...resolveNamespaces(validEnv, platform.exports, withCallTimeout) });
  }

  get #hub(): HubParts {
    this.#name ??= requireName(this.ctx);
    return this.#parts;
  }

  /** Created on first use, because most `KeyOwner` objects are not hubs. */
  get #parts(): HubParts {
    this.#loadedParts ??= new HubParts(this.ctx, this.env, (frame) =>
      deliver(this.#getIsolateSockets(), [frame]),
    );
    return this.#loadedParts;
  }

  /**
   * Receives an owner's announcements. Returns the newest schema that this hub can read. An owner that
   * receives an older schema number treats the announcements as not delivered.
   */
  announce(frame: Uint8Array): number {
    const now = epochMs(Date.now());
    const decoded = decodeAnnouncements(frame);
    if (!decoded.ok) {
      const { error, schema } = decoded;
      if (!this.#unreadableReported)
        console.error(JSON.stringify({ event: "unreadable-announcement", error, schema }));
      this.#unreadableReported = true;
      return LEASE_SCHEMA;
    }
    const announcements = decoded.value.map((announcement) => retainAnnouncement(announcement, now));
    for (const announcement of announcements) this.#hub.stories.recordAnnouncement(announcement, now);
    const { feed, memory } = this.#hub;
    const delayMs = feed.enqueue(announcements, now);
    // A repeated announcement may be older than the latest denial.
    for (const announcement of announcements)
      if (feed.isNewest(announcement)) memory.recordAnnouncement(announcement, now);
    if (delayMs !== undefined) startTimer(() => this.#flush(), delayMs);
    if (this.#hub.blocks.record(announcements, now)) this.#runInBackground(this.#scheduleCleanup(now));
    return LEASE_SCHEMA;
  }

  #flush(): void {
    const frames = this.#hub.feed.flush();
    deliver(this.#getIsolateSockets(), frames);
    this.#hub.viewers.pushAnnouncements(frames.flatMap((frame) => frame.news));
  }

  #getIsolateSockets(): readonly WebSocket[] {
    return this.ctx.getWebSockets(WATCH_TAG);
  }

  /** Receives an isolate's report over RPC. Returns the receipt once the report is stored. */
  report(frame: Uint8Array): Uint8Array {
    const decoded = decodeReport(frame);
    if (!decoded.ok) return encodeReceipt({ error: decoded.error, speaks: SCHEMA }, SCHEMA_MIN);
    const receipt = this.#hub.store.store(this.#recordHistory(decoded.value), epochMs(Date.now()));
    this.#onReport(decoded.value);
    return encodeReceipt(receipt);
  }

  /**
   * Records a report in the region's history. Returns the report without its rejected and limited clients,
   * because the result is rewritten to storage with every report of the region.
   */
  #recordHistory(received: Report): Report {
    const now = epochMs(Date.now());
    const { denied: allDenied, roster, ...rest } = received;
    const { forgotten, memory } = this.#hub;
    const denied = allDenied?.filter(({ hash, since }) => forgotten.allows(hash, since));
    if (roster !== undefined) memory.roster.merge(roster, now, (...client) => forgotten.allows(...client));
    const report = { ...rest, ...(denied && { denied }) };
    const previous = this.#hub.reports.getLastReport(report.source);
    if (this.#hub.reports.isNewReport(report)) memory.addReport(previous, report, now);
    if (report.denied !== undefined) this.#runInBackground(this.#scheduleCleanup(now));
    return rest;
  }

  async #scheduleCleanup(now: EpochMs): Promise<void> {
    if (this.#isAlarmSet) return;
    this.#isAlarmSet = true;
    if ((await this.ctx.storage.getAlarm()) === null)
      await this.ctx.storage.setAlarm(getNextCleanupTime(now));
  }

  /** Deletes expired personal data. The alarm does so even if the hub is never called again. */
  override async alarm(): Promise<void> {
    this.#isAlarmSet = false;
    const now = epochMs(Date.now());
    const hasBans = this.#parts.blocks.deleteExpired(now);
    const hasData = this.#parts.memory.deleteExpired(now) || hasBans;
    this.#parts.store.storeNow(now);
    const hasTombstones = this.#parts.forgotten.add([], now);
    const hasRuleChanges = this.#parts.changes.merge([], now).length > 0;
    if (hasData || hasTombstones || hasRuleChanges) await this.#scheduleCleanup(now);
  }

  /**
   * Deletes a client's data.
   * @param hashes the client's key hashes under all rules
   * @returns the number of deleted entries
   */
  async forget(hashes: readonly string[]): Promise<number> {
    const now = epochMs(Date.now());
    const { memory, stories, store, viewers, forgotten } = this.#hub;
    forgotten.add(hashes, now);
    for (const socket of this.#getIsolateSockets()) send(socket, stringifyUsageCut(now));
    for (const hash of hashes) stories.delete(getTagDigits(hash));
    const deleted = memory.deleteClients(new Set(hashes));
    store.storeNow(now);
    viewers.schedulePush();
    await this.#scheduleCleanup(now);
    return deleted;
  }

  /** Records a manual change. */
  async changed(change: ManualChangeView): Promise<void> {
    this.#hub.memory.recordChange(change);
    this.#hub.viewers.schedulePush();
    await this.#scheduleCleanup(epochMs(Date.now()));
  }

  /**
   * Records a manual change that was made in another region. It only supersedes this region's earlier
   * changes.
   */
  replaced(change: ManualChangeView): void {
    this.#hub.memory.recordChange(change, false);
    this.#hub.viewers.schedulePush();
  }

  /** Stores rule changes and sends them to the region's isolates. Returns all stored changes. */
  ruleChanges(changes: readonly AttributedRuleChange[]): readonly AttributedRuleChange[] {
    const now = epochMs(Date.now());
    const previous = this.#hub.changes.merge([], now);
    const merged = this.#hub.changes.merge(changes, now);
    if (merged === previous) return merged;
    deliver(this.#getIsolateSockets(), [{ ...this.#hub.feed.emptyFrame, changes: merged }]);
    this.#hub.viewers.schedulePush();
    this.#runInBackground(this.#scheduleCleanup(now));
    return merged;
  }

  /** Exchanges rule changes with another hub if that is due, in case one of the two missed a call. */
  #syncChanges(now: EpochMs): void {
    const own = this.#hub.changes.merge([], now);
    const peer = this.#changeSync.choosePeer(requireName(this.ctx), own, now);
    if (peer === undefined) return;
    const exchange = async (): Promise<void> => {
      this.ruleChanges(await this.env.REGION_HUB.getByName(peer, { locationHint: peer }).ruleChanges(own));
    };
    this.#runInBackground(exchange());
  }

  /**
   * Returns the busiest clients of each isolate. Isolates report them only while a dashboard is open, so this
   * may have to request them and wait.
   */
  async busiest(): Promise<
    readonly { readonly rule: string; readonly tag: string; readonly used: number }[]
  > {
    const { feed, viewers, reports } = this.#hub;
    if (viewers.watchNotice === undefined) {
      deliver(this.#getIsolateSockets(), [{ ...feed.emptyFrame, watched: { forMs: REPORT_WAIT, keys: [] } }]);
      await sleep(REPORT_WAIT);
    }
    return reports.listKeys(epochMs(Date.now()));
  }

  /**
   * Returns the region's history.
   * @param from Unix time in milliseconds
   * @param rule restricts the result to this rule
   */
  history(from: number, rule?: string): HistoryView {
    return this.#hub.memory.getHistory(from, epochMs(Date.now()), rule);
  }

  /**
   * Returns decisions by POP and rule.
   * @param at the start of a minute or an hour
   */
  moment(at: number): readonly Cell[] {
    return this.#hub.memory.getDecisionsAt(at);
  }

  #onReport({ keys, pop }: Report): void {
    const now = epochMs(Date.now());
    for (const key of keys) this.#hub.stories.recordSeen(key, pop, now);
    this.#hub.viewers.schedulePush();
  }

  /**
   * Receives spread samples, which reveal clients whose traffic is spread over many isolates. Claims the
   * clients that have enough samples, and forwards the samples that other hubs count.
   */
  sighted(frame: Uint8Array, isForwarded = false): void {
    const decoded = decodeSpreadSamples(frame);
    if (!decoded.ok) return;
    const { claims, forward } = this.#hub.spread.addSamples(decoded.value, epochMs(Date.now()), isForwarded);
    for (const claim of claims) {
      const claiming = this.#hub.asking
        .requestLeases(claim.owner, [claim.ask])
        .then(() => this.#onSpreadClaimed(claim));
      this.#runInBackground(claiming, () => this.#hub.spread.onClaimFailed(claim));
    }
    for (const [region, samples] of forward) {
      const hub = this.env.REGION_HUB.getByName(region, { locationHint: region });
      this.#runInBackground(hub.sighted(encodeSpreadSamples(samples), true));
    }
  }

  #onSpreadClaimed(claim: SpreadClaim): void {
    this.#hub.spread.onClaimDelivered(claim);
    this.ctx.storage.kv.put(FOUND_ROW, this.#hub.spread.found);
  }

  /** A failed call reduces accuracy, but never increases the maximum overshoot. */
  #runInBackground(call: Promise<unknown>, onError = (): void => undefined): void {
    this.ctx.waitUntil(call.catch(onError));
  }

  /**
   * Receives usage over RPC. Resolves once a collector has stored it, or with an empty string if no collector
   * has.
   */
  async usage(text: string): Promise<string> {
    const ruleParts = parseRuleParts(text);
    if (ruleParts === undefined) return "";
    return new Promise((resolve) => {
      const relaying = this.#hub.usage.enqueue(ruleParts, resolve);
      if (relaying !== undefined) this.ctx.waitUntil(relaying);
    });
  }

  /** Returns the totals of this region's isolates. */
  metrics(): RegionMetrics {
    return { ...this.#hub.reports.getMetrics(epochMs(Date.now())), found: this.#hub.spread.found };
  }

  /**
   * Returns a client's timeline, oldest event first.
   * @param tag the first 16 digits of the key's hash
   */
  story(ruleVersion: string, tag: string): readonly TimelineEvent[] {
    return this.#hub.stories.getEvents(ruleVersion, tag);
  }

  /**
   * Returns the clients that are currently claimed, over the limit or banned, newest first. After a restart,
   * the hub knows only manual bans and later announcements.
   * @param ruleVersions 16 hex digits each
   * @param limit at most CLAIMS_LISTED_MAX
   */
  claims(ruleVersions: readonly string[], limit: number): readonly ClaimView[] {
    const now = epochMs(Date.now());
    return this.#hub.feed
      .listClaims(ruleVersions, limit, now)
      .map((announcement) => toClaimView(announcement, now));
  }

  /**
   * Handles three kinds of request:
   *
   * - `POST` is a call from another object (`calls.ts`).
   * - `GET /live` is a WebSocket for the dashboard (`dashboard-sockets.ts`).
   * - `GET /watch?feed=ID&number=N&schema=S&source=ID` is a WebSocket for an isolate. The isolate receives
   *   the frames that it missed since frame N, all later frames, and the receipt for its last stored report.
   *   An isolate that cannot read the current schema is refused.
   */
  override fetch(request: Request): Response | Promise<Response> {
    if (request.method === "POST") return handleCall(this, request);
    if (request.headers.get("Upgrade") !== "websocket") {
      return new Response("a WebSocket upgrade is expected\n", {
        status: 426,
        headers: { Upgrade: "websocket" },
      });
    }
    const { pathname, searchParams: query } = new URL(request.url);
    if (pathname === "/live") return this.#hub.viewers.accept(query);
    // Isolates with an older schema would log each frame as unreadable. They retry periodically, and rely on
    // the owners in the meantime.
    if (!(Number(query.get("schema")) >= LEASE_SCHEMA))
      return new Response(`a watcher has to read schema ${LEASE_SCHEMA}\n`, { status: 400 });
    const number = Number(query.get("number") ?? "0");
    const { 0: client, 1: server } = new WebSocketPair();
    this.ctx.acceptWebSocket(server, [WATCH_TAG]);
    const cursor = Number.isSafeInteger(number) && number >= 0 ? number : 0;
    const now = epochMs(Date.now());
    const missed = this.#hub.changes.attachToFirstFrame(
      this.#hub.feed.catchUp(query.get("feed") ?? "", cursor, now),
      now,
    );
    this.#syncChanges(now);
    const { watchNotice: notice } = this.#hub.viewers;
    deliver([server], notice === undefined ? missed : [...missed, notice]);
    this.#hub.store.resendReceipt(query.get("source") ?? "", (receipt) => sendReceipt(server, receipt), now);
    return new Response(null, {
      status: 101,
      webSocket: client,
      headers: { [ACCEPTS_REPORTS_HEADER]: "1", [ACCEPTS_USAGE_HEADER]: "1" },
    });
  }

  /**
   * Receives a report as a binary message, or usage as a text message. Acknowledgements are text, because
   * isolates parse binary messages as announcements.
   */
  override webSocketMessage(socket: WebSocket, message: ArrayBuffer | string): void {
    const ruleParts = typeof message === "string" ? parseRuleParts(message) : undefined;
    if (ruleParts !== undefined) {
      const relaying = this.#hub.usage.enqueue(ruleParts, (text) => send(socket, text));
      if (relaying !== undefined) this.ctx.waitUntil(relaying);
      return;
    }
    const decoded = typeof message === "string" ? undefined : decodeReport(new Uint8Array(message));
    if (decoded === undefined) socket.close(1008, "a watcher only listens, and reports");
    else if (!decoded.ok) sendReceipt(socket, { error: decoded.error, speaks: SCHEMA });
    else {
      const report = this.#recordHistory(decoded.value);
      this.#hub.store.enqueue(report, (receipt) => sendReceipt(socket, receipt), epochMs(Date.now()));
      this.#onReport(decoded.value);
    }
  }

  override webSocketClose(socket: WebSocket, code: number): void {
    // The codes 1005 and 1006 are reserved, and must not be sent.
    socket.close(code === 1005 || code === 1006 ? 1000 : code);
  }
}

const sendReceipt = (socket: WebSocket, reply: ReceiptReply): void => send(socket, stringifyReceipt(reply));

function send(socket: WebSocket, text: string): void {
  try {
    socket.send(text);
  } catch {
    // The isolate resends unacknowledged messages over its next connection.
  }
}

function deliver(sockets: readonly WebSocket[], frames: readonly HubFrame[]): void {
  if (sockets.length === 0) return;
  const now = epochMs(Date.now());
  for (const frame of frames) {
    const bytes = encodeFeed({
      ...frame,
      news: frame.news.map((announcement) => restoreAnnouncement(announcement, now)),
    });
    for (const socket of sockets)
      try {
        socket.send(bytes);
      } catch {
        // The isolate has disconnected. Its next connection begins with the frames that it missed.
      }
  }
}

/**
 * Converts an announcement for display. An announcement stays valid until its last deadline, so earlier
 * deadlines may have passed. Those are omitted.
 */
function toClaimView({ key, ruleVersion, label, ...until }: RetainedAnnouncement, now: EpochMs): ClaimView {
  const unlessExpired = (time: EpochMs): EpochMs | undefined => (time > now ? time : undefined);
  return {
    ...{ key, ruleVersion, label },
    claimedUntil: unlessExpired(later(until.claimedUntil, until.askFirstUntil)),
    fullUntil: unlessExpired(until.fullUntil),
    penaltyUntil: unlessExpired(until.barredUntil),
  };
}
