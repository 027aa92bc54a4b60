/**
 * The owner is the Durable Object that holds a key's counter for all isolates. It loads and stores accounts,
 * replies to batches of lease requests, and sends announcements. `shared/owner/lease-requests.ts` and `grant.ts`
 * make the decisions, and `accounts.ts` holds the accounts of one object.
 *
 *     lease request ──▶ accounts ──▶ changed rows are written ──▶ replies, and announcements to all hubs
 *
 * Invariant: every grant that an isolate has received is stored. The platform holds back each reply until
 * earlier writes are confirmed. If the object restarts, it continues from its rows.
 */

import type { Env } from "../platform/env.ts";
import type { OwnerMethods } from "../platform/object-methods.ts";
import { sleep, startTimer, withTimeout } from "../platform/timer.ts";
import { BLOCK_TTL } from "../shared/isolate/blocks.ts";
import { Accounts, getAccountName, type LeaseCall, type OwnerEffects } from "../shared/owner/accounts.ts";
import type { AccountEvent } from "../shared/owner/announcements.ts";
import { isInspection, isReleaseAction } from "../shared/owner/commands.ts";
import { addPassiveReports } from "../shared/owner/inspection.ts";
import {
  buildFinalPoll,
  getCallWait,
  isQueueAction,
  type QueueAction,
} from "../shared/owner/queue-commands.ts";
import { getTransferStatus } from "../shared/owner/transfer.ts";
import type { CommandResult } from "../shared/protocol/command-result.ts";
import type { Command, CommandReply } from "../shared/protocol/commands.ts";
import {
  COMMAND_TIMEOUT,
  changesCredits,
  decodeCommand,
  encodeCommandReply,
} from "../shared/protocol/commands.ts";
import { decodeLeaseRequests, encodeRefusal, encodeReply } from "../shared/protocol/lease-codec.ts";
import type { Announcement, LeaseReply, LeaseRequest } from "../shared/protocol/messages.ts";
import { SCHEMA, SCHEMA_MIN } from "../shared/protocol/schema.ts";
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
import type { Alarm } from "./alarm.ts";
import { Announcer } from "./announcer.ts";
import { Batcher } from "./batcher.ts";
import { ExtendedAccounts } from "./extended-accounts.ts";
import { Journal } from "./journal.ts";
import { addRetry, runRetries } from "./list-retries.ts";
import type { ObjectHost, ObjectPluginName, OwnerObserver } from "./plugin.ts";
import type { ObjectPluginSet } from "./plugin-set.ts";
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

/** An account's row name is this prefix followed by the account's name. */
export const ROW_PREFIX = "account:";

/** A counter may be stored for this many windows after its client's last request (docs/operations/personal-data.md). */
const RETAINED_WINDOWS = 4;

/** The largest lag that is corrected. An isolate whose clock is ahead waits this long, which must not time out its command. */
const CLOCK_WAIT_MAX: DurationMs = durationMs(COMMAND_TIMEOUT - 1_000);

/**
 * An object's clock stops at its earliest timer until that timer has run, so it lags on a busy machine. A
 * slot that is settled then would be dated before the call that it counts, and would leave the window too
 * early. The slot stays reserved during this wait, which takes no real time beyond the overdue timers.
 */
async function waitForClock(time: EpochMs = NEVER): Promise<void> {
  const lagMs = time - Date.now();
  if (lagMs > 0) await sleep(Math.min(lagMs, CLOCK_WAIT_MAX));
}

/**
 * Waits until isolates have received announcements. Returns false if a hub was not reached in time, in which
 * case delivery may take longer.
 */
async function waitForDelivery(sent: Promise<boolean>): Promise<boolean> {
  const delivered = sent.then(async (reachedAllHubs) => {
    await sleep(DELIVERY_DELAY);
    return reachedAllHubs;
  });
  return (await withTimeout(delivered, SURVEY_TIMEOUT)) ?? false;
}

type SurveyTarget = Pick<Command, "rule" | "key"> & Partial<Pick<Command, "action">>;

/** What ends a call's wait for a slot before its time runs out. */
type SlotEvent = "granted" | "settled";

export class OwnerRole implements OwnerMethods {
  /** Accounts are loaded from storage on first use. */
  readonly #accounts = new Accounts();
  /** The resolvers of lease requests that have no reply yet, by their call number in `#accounts`. */
  readonly #pendingReplies = new Map<number, (reply: LeaseReply) => void>();
  #lastCallId = 0;
  /** Under load, lease requests are batched so that they share one write. */
  readonly #batcher = new Batcher<LeaseCall>((calls) => this.#processRequests(calls));
  /** The resolvers of requests that wait for a slot, by ticket. */
  readonly #slotWaiters = new Map<string, (event: SlotEvent) => void>();
  /** The time at which waiting lease requests are next served, or NEVER if no timer is set. */
  #serveAt: EpochMs = NEVER;
  /** Batches the clients for the next survey of local allowance usage. */
  readonly #surveys = new Batcher<SurveyTarget>((clients) => this.#survey(clients), SURVEY_MIN_INTERVAL);
  /** For each running inspection: the latest passive report of each isolate, and the account's name. */
  readonly #inspections = new Map<Map<string, LeaseRequest>, string>();
  readonly #journal = new Journal();
  readonly #ctx: DurableObjectState;
  readonly #env: Env;
  readonly #alarm: Alarm;
  readonly #announcer: Announcer;
  readonly #warnings: WarningSender;
  readonly #plugins: ObjectPluginSet;
  readonly #observers: Partial<Record<ObjectPluginName, OwnerObserver | undefined>> = {};
  /** `undefined` without the usage plug-in. */
  readonly #extended: ExtendedAccounts | undefined;
  #unreadableReported = false;

  constructor({ ctx, env, alarm }: ObjectHost, plugins: ObjectPluginSet) {
    this.#ctx = ctx;
    this.#env = env;
    this.#alarm = alarm;
    this.#announcer = new Announcer(env);
    this.#warnings = new WarningSender(ctx, env);
    this.#plugins = plugins;
    const extendOwner = plugins.get("usage")?.extendOwner;
    this.#extended =
      extendOwner &&
      new ExtendedAccounts({ ctx, env, alarm }, extendOwner, {
        accounts: this.#accounts,
        load: (name) => this.#load(name),
        write: (name, row) => ctx.storage.kv.put(ROW_PREFIX + name, row),
      });
  }

  /**
   * Handles a batch of lease requests. Loads their accounts, and replies once the changes are stored. A reply
   * may have to wait until other isolates have reported how much of their leases they need.
   */
  async ask(frame: Uint8Array): Promise<Uint8Array> {
    const decoded = decodeLeaseRequests(frame);
    if (!decoded.ok) return encodeRefusal(decoded.error);
    const [first] = decoded.value;
    // A passive request is never batched with others.
    if (first?.passive) {
      for (const [reports, name] of this.#inspections)
        if (name === getAccountName(first)) reports.set(first.source, first);
      return encodeReply([{ kind: "replaced", seq: first.seq }]);
    }
    const calls = decoded.value.map((request) => {
      this.#lastCallId += 1;
      return { request, call: this.#lastCallId };
    });
    const replies = calls.map(
      ({ call }) => new Promise<LeaseReply>((resolve) => this.#pendingReplies.set(call, resolve)),
    );
    const isBusy = this.#accounts.isBusy(epochMs(Date.now()));
    await (isBusy ? this.#batcher.add(calls) : this.#processRequests(calls));
    return encodeReply(await Promise.all(replies));
  }

  async #processRequests(calls: readonly LeaseCall[]): Promise<void> {
    this.#loadAccounts(calls.map(({ request }) => request));
    const now = epochMs(Date.now());
    const effects = (this.#extended ?? this.#accounts).handleLeaseRequests(calls, now);
    if (effects === "stale") return this.#abort();
    const windowMs = calls[0]?.request.rule.grid.lengthMs ?? 0;
    await this.#applyEffects(effects, now, after(now, durationMs(RETAINED_WINDOWS * windowMs)));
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
    this.#loadAccounts([command.value]);
    const name = getAccountName(command.value);
    const reports = new Map<string, LeaseRequest>();
    if (this.#accounts.needsSurvey(command.value, epochMs(Date.now()))) {
      if (isInspection(command.value.action)) this.#inspections.set(reports, name);
      await this.#surveys.add([command.value]).finally(() => this.#inspections.delete(reports));
      // Other clients may have evicted the account from memory. An empty account would then replace its row.
      this.#loadAccounts([command.value]);
    }
    const now = epochMs(Date.now());
    const effects = (this.#extended ?? this.#accounts).executeCommand(command.value, now);
    const row = reports.size > 0 && this.#ctx.storage.kv.get(ROW_PREFIX + name);
    let reply = addPassiveReports(effects.reply, command.value, row, [...reports.values()], now);
    const { action, returnsNews } = command.value;
    if ("result" in reply && (action.kind === "transfer" || (action.kind === "peek" && action.forTransfer)))
      reply = { ...reply, transfer: getTransferStatus(this.#accounts.get(name)) };
    const setsEntry =
      "result" in reply &&
      (action.kind === "block" || (action.kind === "override" && !action.byCode) || changesCredits(action));
    // A command that changes nothing is announced too, so that repeating it repairs the hubs' lists.
    const announcements =
      setsEntry && effects.announcements.length === 0
        ? [this.#accounts.buildSurvey(command.value, now)]
        : effects.announcements;
    if (action.kind === "reset" && action.forget) this.#ctx.storage.kv.delete(WARNING_PREFIX + name);
    await this.#applyEffects({ ...effects, announcements: [] }, now);
    if (returnsNews && setsEntry)
      return encodeCommandReply({ ...reply, news: announcements }, command.schema);
    const liftsBan = isReleaseAction(action) || action.kind === "unban";
    const sent =
      announcements.length > 0 &&
      this.#announceCommand(announcements, setsEntry || liftsBan ? command.value : undefined);
    const isDelivered = !sent || action.kind === "block" || (await waitForDelivery(sent));
    if ("error" in reply || !liftsBan) return encodeCommandReply(reply, command.schema);
    // An isolate that missed the announcement stops trusting its cached block after this time.
    const everywhereBy = isDelivered ? epochMs(Date.now()) : after(now, BLOCK_TTL);
    return encodeCommandReply({ result: { ...reply.result, everywhereBy } }, command.schema);
  }

  /**
   * Handles commands for queue and concurrency slots. An `acquire` waits here until it gets a slot or the
   * caller's wait time runs out, or until its ticket is settled.
   */
  async #handleSlotCommand(command: Command, action: QueueAction): Promise<CommandReply> {
    if (action.kind === "acquire" && action.usage && !this.#extended) this.#plugins.reportMissing("usage");
    const execute = async (slotAction: QueueAction): Promise<CommandReply> => {
      this.#loadAccounts([command]);
      const now = epochMs(Date.now());
      const { reply, ...effects } = (this.#extended ?? this.#accounts).executeCommand(
        { ...command, action: slotAction },
        now,
      );
      await this.#applyEffects(effects, now);
      return reply;
    };
    if (action.kind === "settle" && action.cost !== 0 && command.rule.atOnce !== true)
      await waitForClock(action.sentAt);
    if (action.kind === "settle") this.#slotWaiters.get(action.ticket)?.("settled");
    const since = epochMs(Date.now());
    const reply = await execute(action);
    if (action.kind !== "acquire" || !("result" in reply) || reply.result.turn?.state !== "waits")
      return reply;
    const { ticket } = action;
    const nextEvent = new Promise<SlotEvent>((resolve) => this.#slotWaiters.set(ticket, resolve));
    const waiter = this.#slotWaiters.get(ticket);
    const event = await withTimeout(nextEvent, getCallWait(action, reply.result.turn, since));
    // The caller has repeated its call, so the end of this one does not mean that it leaves.
    if (this.#slotWaiters.get(ticket) !== waiter) return reply;
    this.#slotWaiters.delete(ticket);
    // Asking again would queue the ticket for a caller that has left, and its slot would be charged.
    if (event === "settled") return reply;
    return execute(buildFinalPoll(action, between(since, epochMs(Date.now()))));
  }

  /**
   * Sends a command's announcements. Resolves to false if a hub missed them.
   * @param listed the client, if the command may have changed the lists. An announcement that is missed or
   *   slow is then repeated later.
   */
  #announceCommand(
    announcements: readonly Announcement[],
    listed: SurveyTarget | undefined,
  ): Promise<boolean> {
    const sent = this.#announcer.announce(announcements);
    const retryUnlessConfirmed = async (client: SurveyTarget): Promise<void> => {
      if (!(await this.#announcer.confirm(sent)))
        await this.#alarm.advanceTo(addRetry(this.#ctx.storage.kv, client, epochMs(Date.now())));
    };
    this.#ctx.waitUntil(listed === undefined ? sent : retryUnlessConfirmed(listed));
    return sent;
  }

  /**
   * Writes the rows first. The platform then holds back replies and announcements until the rows are durable.
   * @param retainUntil expired rows may stay until this time, if that saves moving the alarm
   */
  async #applyEffects(effects: OwnerEffects, now: EpochMs, retainUntil?: EpochMs): Promise<void> {
    const { rows, alarmAt, replies, announcements, changes, grantedTickets, warnings } = effects;
    for (const [name, row] of rows) this.#ctx.storage.kv.put(ROW_PREFIX + name, row);
    this.#extended?.onStored(rows.keys(), now);
    let retryAt: EpochMs | undefined;
    for (const [name, warning] of warnings) retryAt = this.#warnings.add(name, warning, now);
    for (const { calls, reply } of replies) {
      for (const call of calls) {
        this.#pendingReplies.get(call)?.(reply);
        this.#pendingReplies.delete(call);
      }
    }
    for (const ticket of grantedTickets) this.#slotWaiters.get(ticket)?.("granted");
    this.#scheduleServe();
    // The existing alarm may be months away, for example because of a permanent ban.
    if (alarmAt !== undefined) await this.#alarm.advanceTo(alarmAt, retainUntil);
    if (retryAt !== undefined) await this.#alarm.advanceTo(retryAt);
    if (announcements.length > 0) this.#ctx.waitUntil(this.#announcer.announce(announcements));
    for (const change of changes) this.#publishEvent(change, now);
  }

  /** Never throws. */
  #publishEvent(event: AccountEvent, now: EpochMs): void {
    this.#journal.write(event, now);
    this.#plugins.notify(({ name, observeOwner }) => {
      this.#observers[name] ??= observeOwner?.(this.#env);
      this.#observers[name]?.onAccountEvent(event, now);
    });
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
    startTimer(() => this.#ctx.waitUntil(serve()), Math.max(1, between(epochMs(Date.now()), at)));
  }

  /** Asks isolates what they have spent from their local allowance, and waits SURVEY_TIMEOUT for their reports. */
  async #survey(clients: readonly SurveyTarget[]): Promise<void> {
    this.#ctx.waitUntil(this.#announceSurveys(clients));
    await sleep(SURVEY_TIMEOUT);
  }

  /** A survey states the whole account. Resolves to false if a hub missed it. */
  #announceSurveys(clients: readonly SurveyTarget[]): Promise<boolean> {
    this.#loadAccounts(clients);
    const now = epochMs(Date.now());
    // The last survey of a client is sent. An ordinary survey also serves an inspection, but a passive one
    // serves nothing else.
    const ordered = clients.toSorted(
      (a, b) => Number(isInspection(b.action)) - Number(isInspection(a.action)),
    );
    const uniqueClients = new Map(ordered.map((client) => [getAccountName(client), client]));
    return this.#announcer.announce(
      Array.from(uniqueClients.values(), (client) => this.#accounts.buildSurvey(client, now)),
    );
  }

  /** All accounts in memory and storage, for display. */
  async inspect(): Promise<readonly CommandResult[]> {
    for (const [rowName] of this.#ctx.storage.kv.list({ prefix: ROW_PREFIX }))
      this.#load(rowName.slice(ROW_PREFIX.length));
    await this.#surveys.add(
      Array.from(this.#accounts.values(), ({ policy, key }) => ({ rule: policy, key })),
    );
    return this.#accounts.inspect(epochMs(Date.now()));
  }

  /** Scans all rows and deletes expired ones. The storage of an idle object ends up empty. */
  async handleAlarm(): Promise<void> {
    const announceAt = await runRetries(this.#ctx.storage.kv, (clients) =>
      this.#announcer.confirm(this.#announceSurveys(clients)),
    );
    // The rows stay until then. A hub would take the announcement of a deleted account for an outdated one.
    const times = [announceAt ?? (await this.#deleteExpired()), this.#warnings.retryDue(epochMs(Date.now()))];
    const due = times.filter((time) => time !== undefined);
    if (due.length === 0) await this.#alarm.deleteWithStorage();
    else await this.#alarm.advanceTo(due.reduce(earlier));
  }

  /** Returns when to scan the rows again, or `undefined` if none remains. */
  async #deleteExpired(): Promise<EpochMs | undefined> {
    const { expired, unreadable, nextAt } =
      (await this.#extended?.sweep(() => this.#listRows())) ??
      this.#accounts.sweep(this.#listRows(), epochMs(Date.now()));
    if (unreadable !== undefined) this.#reportUnreadable(unreadable);
    for (const name of expired) this.#ctx.storage.kv.delete(ROW_PREFIX + name);
    return nextAt;
  }

  *#listRows(): Iterable<readonly [name: string, row: unknown]> {
    for (const [rowName, row] of this.#ctx.storage.kv.list({ prefix: ROW_PREFIX }))
      yield [rowName.slice(ROW_PREFIX.length), row];
  }

  #loadAccounts(clients: readonly SurveyTarget[]): void {
    for (const name of this.#accounts.findUnloaded(clients)) this.#load(name);
  }

  #load(name: string): void {
    const row = this.#ctx.storage.kv.get(ROW_PREFIX + name);
    if (row !== undefined && !this.#accounts.load(name, row)) this.#reportUnreadable(name);
  }

  /** Logs once for all unreadable rows of this object. */
  #reportUnreadable(name: string): void {
    if (this.#unreadableReported) return;
    this.#unreadableReported = true;
    console.error(JSON.stringify({ event: "unreadable-row", rule: name.slice(0, name.indexOf(".")) }));
  }

  /** A newer object owns this key, so this one must neither reply nor keep its state. */
  #abort(): never {
    this.#ctx.abort("a newer object owns this key");
    throw new Error("a newer object owns this key");
  }
}
