/**
 * KeyOwner is the Durable Object that holds a key's counter for all isolates. It loads and stores accounts,
 * replies to batches of lease requests, and sends announcements. `shared/owner/lease-requests.ts` and `grant.ts`
 * make the decisions, and `accounts.ts` holds the accounts of one object.
 *
 *     lease request ──▶ accounts ──▶ changed rows are written ──▶ replies, and announcements to all hubs
 *
 * Invariant: every grant that an isolate has received is stored. The platform holds back each reply until
 * earlier writes are confirmed. If the object restarts, it continues from its rows.
 *
 * The object's name determines its role. Other instances of this class audit a rule, collect usage, or serve
 * as hubs if the Worker declares no hub class (see `objects.ts`).
 */

import { sleep, withTimeout } from "../platform/timer.ts";
import { getAuditorName } from "../shared/accuracy/report.ts";
import { BLOCK_TTL } from "../shared/isolate/blocks.ts";
import { Accounts, getAccountName, type LeaseCall, type OwnerEffects } from "../shared/owner/accounts.ts";
import { isReleaseAction } from "../shared/owner/commands.ts";
import { isQueueAction, type QueueAction } from "../shared/owner/queue-commands.ts";
import { createPlaceholderRow, ROW_RETENTION_MAX } from "../shared/owner/row.ts";
import { REGIONS } from "../shared/places/region.ts";
// Imported from here because the package declares `inspect` and should not need a codec's types for it.
import type { CommandResult } from "../shared/protocol/command-result.ts";
import type { Command, CommandReply } from "../shared/protocol/commands.ts";
import { decodeCommand, encodeCommandReply } from "../shared/protocol/commands.ts";
import { decodeLeaseRequests, encodeRefusal, encodeReply } from "../shared/protocol/lease-codec.ts";
import { type Announcement, type LeaseReply, REVOKE_TIMEOUT } from "../shared/protocol/messages.ts";
import { SCHEMA, SCHEMA_MIN } from "../shared/protocol/schema.ts";
import type { AccuracyStats } from "../shared/telemetry/live.ts";
import {
  after,
  between,
  type DurationMs,
  durationMs,
  type EpochMs,
  earlier,
  epochMs,
  NEVER,
} from "../shared/time.ts";
import type { UsageQuery, UsageResultRow } from "../shared/usage/parts.ts";
import { Announcer } from "./announcer.ts";
import { AUDIT_RETENTION, AuditStore } from "./audit.ts";
import { Batcher } from "./batcher.ts";
import { CollectorRuntime } from "./collector-runtime.ts";
import { Journal } from "./journal.ts";
import { getObjectName, requireName } from "./object-name.ts";
import { RegionHub } from "./region-hub.ts";
import { hasReports } from "./report-store.ts";
import { WARNING_PREFIX, WarningSender } from "./warnings.ts";

/**
 * Before an account is shown or reset, a survey asks isolates what they have spent from their local
 * allowance. This is how long the owner waits for their reports. The survey passes through hubs, and messages
 * may travel around the world. At most one survey starts per SURVEY_MIN_INTERVAL.
 */
export const SURVEY_TIMEOUT: DurationMs = durationMs(400);
const SURVEY_MIN_INTERVAL: DurationMs = durationMs(100);

/**
 * The time from a hub's acknowledgement until the region's isolates have received an announcement. The hub
 * may first batch more announcements into the frame. A command's reply waits this long, so that the caller
 * sees its effect immediately.
 */
export const DELIVERY_DELAY: DurationMs = durationMs(100);

/**
 * Usage is written to its table once an hour. A collector without new data looks for expired rows once a day.
 */
const USAGE_FLUSH_INTERVAL: DurationMs = durationMs(3_600_000);
const USAGE_SWEEP_INTERVAL: DurationMs = durationMs(86_400_000);

const ROW_PREFIX = "account:";

type SurveyTarget = Pick<Command, "rule" | "key">;

export class KeyOwner extends RegionHub {
  /** Accounts are loaded from storage on first use. */
  readonly #accounts = new Accounts();
  /** The resolvers of lease requests that have no reply yet, by their call number in `#accounts`. */
  readonly #pendingReplies = new Map<number, (reply: LeaseReply) => void>();
  #lastCallId = 0;
  /** Under load, lease requests are batched so that they share one write. */
  readonly #batcher = new Batcher<LeaseCall>((calls) => this.#processRequests(calls));
  /** The resolvers of requests that wait for a slot, by ticket. */
  readonly #slotWaiters = new Map<string, () => void>();
  /** The time at which waiting lease requests are next served, or NEVER if no timer is set. */
  #serveAt: EpochMs = NEVER;
  /** Batches the clients for the next survey of local allowance usage. */
  readonly #surveys = new Batcher<SurveyTarget>((clients) => this.#survey(clients), SURVEY_MIN_INTERVAL);
  readonly #announcer = new Announcer(this.env);
  readonly #journal = new Journal(this.env);
  readonly #warnings = new WarningSender(this.ctx, this.env);
  /** Only for objects that audit a rule: see `getAuditorName`. */
  readonly #audit = new AuditStore(this.ctx.storage);
  /** Only for objects that collect usage: see `shared/usage/collectors.ts`. */
  readonly #collector = new CollectorRuntime(this.ctx.storage, this.env, getObjectName(this.ctx));
  #isAlarmSet = false;
  #unreadableReported = false;

  /**
   * Handles a batch of lease requests. Loads their accounts, and replies once the changes are stored. A reply
   * may have to wait until other isolates have reported how much of their leases they need.
   */
  async ask(frame: Uint8Array): Promise<Uint8Array> {
    const decoded = decodeLeaseRequests(frame);
    if (!decoded.ok) return encodeRefusal(decoded.error);
    const calls = decoded.value.map((request) => {
      this.#lastCallId += 1;
      return { ask: request, call: this.#lastCallId };
    });
    const replies = calls.map(
      ({ call }) => new Promise<LeaseReply>((resolve) => this.#pendingReplies.set(call, resolve)),
    );
    const isBusy = this.#accounts.isBusy(epochMs(Date.now()));
    await (isBusy ? this.#batcher.add(calls) : this.#processRequests(calls));
    return encodeReply(await Promise.all(replies));
  }

  async #processRequests(calls: readonly LeaseCall[]): Promise<void> {
    for (const name of this.#accounts.findUnloaded(calls.map(({ ask: request }) => request)))
      this.#load(name);
    const now = epochMs(Date.now());
    const effects = this.#accounts.handleLeaseRequests(calls, now);
    if (effects === "stale") return this.#abort();
    await this.#applyEffects(effects, now);
  }

  /**
   * Executes a command and returns the account's new state, or the reason why the command was refused.
   * Unreadable commands are refused like unreadable lease requests.
   *
   * When this returns, the isolates of all reachable hubs have received the change. A ban is the exception:
   * it is not awaited, because the owner already rejects any lease request that arrives in the meantime.
   */
  async command(frame: Uint8Array): Promise<Uint8Array> {
    const command = decodeCommand(frame);
    if (!command.ok) return encodeCommandReply({ error: command.error, speaks: SCHEMA }, SCHEMA_MIN);
    if (isQueueAction(command.value.action))
      return encodeCommandReply(
        await this.#handleSlotCommand(command.value, command.value.action),
        command.schema,
      );
    for (const name of this.#accounts.findUnloaded([command.value])) this.#load(name);
    if (this.#accounts.needsSurvey(command.value, epochMs(Date.now())))
      await this.#surveys.add([command.value]);
    const now = epochMs(Date.now());
    const { news, ...effects } = this.#accounts.executeCommand(command.value, now);
    const { reply } = effects;
    const { action } = command.value;
    if (action.kind === "reset" && action.forget)
      this.ctx.storage.kv.delete(WARNING_PREFIX + getAccountName(command.value));
    const awaitsDelivery = news.length > 0 && action.kind !== "block";
    await this.#applyEffects({ ...effects, news: awaitsDelivery ? [] : news }, now);
    const isDelivered = !awaitsDelivery || (await this.#announceAndWait(news));
    if ("error" in reply || !isReleaseAction(action)) return encodeCommandReply(reply, command.schema);
    // An isolate that missed the announcement stops trusting its cached block after this time.
    const everywhereBy = isDelivered ? epochMs(Date.now()) : after(now, BLOCK_TTL);
    return encodeCommandReply({ result: { ...reply.result, everywhereBy } }, command.schema);
  }

  /**
   * Handles commands for queue and concurrency slots. An `acquire` waits here until it gets a slot or the
   * caller's wait time runs out.
   */
  async #handleSlotCommand(command: Command, action: QueueAction): Promise<CommandReply> {
    const execute = async (slotAction: QueueAction): Promise<CommandReply> => {
      for (const name of this.#accounts.findUnloaded([command])) this.#load(name);
      const now = epochMs(Date.now());
      const { reply, ...effects } = this.#accounts.executeCommand({ ...command, action: slotAction }, now);
      await this.#applyEffects(effects, now);
      return reply;
    };
    const since = epochMs(Date.now());
    const reply = await execute(action);
    if (action.kind !== "acquire" || !("result" in reply) || reply.result.turn?.state !== "waits")
      return reply;
    const { ticket, waitMs } = action;
    const slotReady = new Promise<void>((resolve) => this.#slotWaiters.set(ticket, resolve));
    await withTimeout(slotReady, Math.max(waitMs, REVOKE_TIMEOUT));
    this.#slotWaiters.delete(ticket);
    const waitedMs = durationMs(action.waitedMs + between(since, epochMs(Date.now())));
    return execute({ ...action, waitMs: durationMs(0), waitedMs });
  }

  /**
   * Sends announcements and waits until isolates have received them. Returns false if a hub was not reached
   * in time, in which case delivery may take longer.
   */
  async #announceAndWait(announcements: readonly Announcement[]): Promise<boolean> {
    const sent = this.#announcer.announce(announcements);
    this.ctx.waitUntil(sent);
    const delivered = sent.then(async (reachedAllHubs) => {
      await sleep(DELIVERY_DELAY);
      return reachedAllHubs;
    });
    return (await withTimeout(delivered, SURVEY_TIMEOUT)) ?? false;
  }

  /**
   * Receives an isolate's observations for the rule that this object audits. They are stored before this
   * returns true, and duplicates count once. Returns false for an unreadable report, which need not be
   * resent.
   */
  async observe(report: Uint8Array): Promise<boolean> {
    const now = epochMs(Date.now());
    const isReadable = this.#audit.observe(report, now);
    if (isReadable) await this.#ensureAlarm(after(now, AUDIT_RETENTION));
    return isReadable;
  }

  /** The accuracy of the rule that this object audits; `null` before there is any data. */
  accuracy(): AccuracyStats | null {
    return this.#audit.getStats(epochMs(Date.now())) ?? null;
  }

  /**
   * Stores usage parts that a hub relays from isolates. Returns the last stored sequence number of each
   * source.
   */
  async used(parts: string): Promise<string> {
    requireName(this.ctx);
    if (!this.#isAlarmSet) this.#writeRollbackGuard();
    const { answer, later } = this.#collector.ingest(parts);
    if (later !== undefined) this.ctx.waitUntil(later);
    await this.#ensureAlarm(after(epochMs(Date.now()), USAGE_FLUSH_INTERVAL));
    return answer;
  }

  /** The parts that the other collector is missing. */
  usageSince(through: string): { readonly parts: string; readonly through: string } {
    return this.#collector.getMissingParts(through);
  }

  /**
   * Deletes all data about a client in this collector, auditor or hub. Returns the number of deleted entries.
   */
  override async forget(names: readonly string[]): Promise<number> {
    const isAuditor = getObjectName(this.ctx)?.startsWith(getAuditorName("")) === true;
    if (!this.#collector.isCollector && !isAuditor) return super.forget(names);
    let deleted = 0;
    for (const name of names)
      deleted += isAuditor ? this.#audit.deleteClient(name) : this.#collector.deleteClient(name);
    return deleted;
  }

  /** Hubs receive usage from isolates as text. */
  override usage(text: string): Promise<string>;
  /** Collectors return usage, or `null` if the result would have more than `USAGE_RESULT_ROWS_MAX` rows. */
  override usage(query: UsageQuery): readonly UsageResultRow[] | null;
  override usage(input: string | UsageQuery): Promise<string> | readonly UsageResultRow[] | null {
    return typeof input === "string" ? super.usage(input) : this.#collector.read(input);
  }

  /**
   * Writes the rows first. The platform then holds back replies and announcements until the rows are durable.
   */
  async #applyEffects(effects: OwnerEffects, now: EpochMs): Promise<void> {
    const { rows, alarmAt, answers, news, changes, turns, warnings } = effects;
    for (const [name, row] of rows) this.ctx.storage.kv.put(ROW_PREFIX + name, row);
    let retryAt: EpochMs | undefined;
    for (const [name, warning] of warnings) retryAt = this.#warnings.add(name, warning, now);
    for (const { calls, answer } of answers) {
      for (const call of calls) {
        this.#pendingReplies.get(call)?.(answer);
        this.#pendingReplies.delete(call);
      }
    }
    for (const ticket of turns) this.#slotWaiters.get(ticket)?.();
    this.#scheduleServe();
    if (alarmAt !== undefined) await this.#ensureAlarm(alarmAt);
    // The existing alarm may be weeks away.
    if (retryAt !== undefined)
      await this.ctx.storage.setAlarm(Math.min(retryAt, (await this.ctx.storage.getAlarm()) ?? retryAt));
    if (news.length > 0) this.ctx.waitUntil(this.#announcer.announce(news));
    for (const change of changes) this.#journal.write(change, now);
  }

  /**
   * Sets a timer for lease requests that wait for other isolates to return their leases. When the timer
   * fires, they get a reply even if the leases were not returned.
   */
  #scheduleServe(): void {
    const at = this.#accounts.nextWakeAt;
    if (at === NEVER || (this.#serveAt !== NEVER && this.#serveAt <= at)) return;
    this.#serveAt = at;
    const serve = async (): Promise<void> => {
      if (this.#serveAt !== at) return;
      this.#serveAt = NEVER;
      const now = epochMs(Date.now());
      await this.#applyEffects(this.#accounts.servePending(now), now);
    };
    setTimeout(() => this.ctx.waitUntil(serve()), Math.max(1, between(epochMs(Date.now()), at)));
  }

  /**
   * Asks isolates what they have spent from their local allowance, and waits SURVEY_TIMEOUT for their
   * reports.
   */
  async #survey(clients: readonly SurveyTarget[]): Promise<void> {
    const now = epochMs(Date.now());
    const uniqueClients = new Map(clients.map((client) => [getAccountName(client), client]));
    const announcements = Array.from(uniqueClients.values(), (client) =>
      this.#accounts.buildSurvey(client, now),
    );
    this.ctx.waitUntil(this.#announcer.announce(announcements));
    await sleep(SURVEY_TIMEOUT);
  }

  /** All accounts in memory and storage, for display. */
  async inspect(): Promise<readonly CommandResult[]> {
    for (const [rowName] of this.ctx.storage.kv.list({ prefix: ROW_PREFIX }))
      this.#load(rowName.slice(ROW_PREFIX.length));
    await this.#surveys.add(
      Array.from(this.#accounts.values(), ({ policy, key }) => ({ rule: policy, key })),
    );
    return this.#accounts.inspect(epochMs(Date.now()));
  }

  /** Scans all rows and deletes expired ones. The storage of an idle object ends up empty. */
  override async alarm(): Promise<void> {
    // An object woken by an alarm may not know its name, and hubs of the previous release did not store it.
    const name = getObjectName(this.ctx);
    if (REGIONS.some((region) => region === name) || hasReports(this.ctx.storage)) return super.alarm();
    this.#isAlarmSet = false;
    if (this.#collector.isCollector) {
      if (!this.#collector.compact()) return this.ctx.storage.deleteAll();
      this.#writeRollbackGuard();
      return this.#ensureAlarm(after(epochMs(Date.now()), USAGE_SWEEP_INTERVAL));
    }
    const auditUntil = this.#audit.getExpiry();
    if (auditUntil > epochMs(Date.now())) return this.#ensureAlarm(auditUntil);
    if (auditUntil !== NEVER) this.#audit.clear();
    const { expired, unreadable, nextAt } = this.#accounts.sweep(this.#listRows(), epochMs(Date.now()));
    if (unreadable !== undefined) this.#reportUnreadable(unreadable);
    for (const name of expired) this.ctx.storage.kv.delete(ROW_PREFIX + name);
    const wakeAt = this.#warnings.retryDue(epochMs(Date.now())) ?? nextAt;
    if (wakeAt === undefined) await this.ctx.storage.deleteAll();
    else await this.#ensureAlarm(earlier(wakeAt, nextAt ?? wakeAt));
  }

  /**
   * Protects the usage tables from a rollback. The previous release does not know these tables, and its alarm
   * would delete everything unless it finds the row of an unexpired account. This writes such a row.
   */
  #writeRollbackGuard(): void {
    this.ctx.storage.kv.put(
      `${ROW_PREFIX}usage`,
      createPlaceholderRow(ROW_RETENTION_MAX, epochMs(Date.now())),
    );
  }

  *#listRows(): Iterable<readonly [name: string, row: unknown]> {
    for (const [rowName, row] of this.ctx.storage.kv.list({ prefix: ROW_PREFIX }))
      yield [rowName.slice(ROW_PREFIX.length), row];
  }

  #load(name: string): void {
    const row = this.ctx.storage.kv.get(ROW_PREFIX + name);
    if (row !== undefined && !this.#accounts.load(name, row)) this.#reportUnreadable(name);
  }

  /** Logs once for all unreadable rows of this object. */
  #reportUnreadable(name: string): void {
    if (this.#unreadableReported) return;
    this.#unreadableReported = true;
    console.error(JSON.stringify({ event: "unreadable-row", rule: name.slice(0, name.indexOf(".")) }));
  }

  /**
   * Sets the alarm unless there is one. An earlier alarm does no harm, because it sets the next one itself.
   */
  async #ensureAlarm(time: EpochMs): Promise<void> {
    if (this.#isAlarmSet) return;
    this.#isAlarmSet = true;
    if ((await this.ctx.storage.getAlarm()) !== null) return;
    await this.ctx.storage.setAlarm(time);
  }

  /** A newer object owns this key, so this one must neither reply nor keep its state. */
  #abort(): never {
    this.ctx.abort("a newer object owns this key");
    throw new Error("a newer object owns this key");
  }
}
