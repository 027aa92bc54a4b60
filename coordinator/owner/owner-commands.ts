/** Executes the commands that an owner receives, such as a ban, a reset, an inspection or a request for a slot. */

import { sleep, withTimeout } from "../../platform/timer.ts";
import { BLOCK_TTL } from "../../shared/isolate/bans/blocks.ts";
import { type Accounts, getAccountName, type OwnerEffects } from "../../shared/owner/accounts.ts";
import { isInspection, isReleaseAction } from "../../shared/owner/commands/commands.ts";
import {
  addFindings,
  listSilentHolders,
  type SurveyFindings,
} from "../../shared/owner/commands/inspection.ts";
import { getTransferStatus } from "../../shared/owner/credits/transfer.ts";
import { describeEntries } from "../../shared/owner/entries/share.ts";
import {
  buildFinalPoll,
  getCallWait,
  isQueueAction,
  type QueueAction,
} from "../../shared/owner/queue/queue-commands.ts";
import { POLL_GRACE } from "../../shared/owner/queue/slot-queue.ts";
import { decodeCommand } from "../../shared/protocol/command-schema.ts";
import type { ActionByKind, Command, CommandReply } from "../../shared/protocol/commands.ts";
import {
  COMMAND_TIMEOUT,
  changesCredits,
  encodeCommandReply,
  isCreditMark,
  isEntryAction,
} from "../../shared/protocol/commands.ts";
import { type Announcement, type LeaseRequest, REVOKE_TIMEOUT } from "../../shared/protocol/messages.ts";
import { SCHEMA } from "../../shared/protocol/schema.ts";
import {
  after,
  between,
  type DurationMs,
  durationMs,
  type EpochMs,
  epochMs,
  NEVER,
} from "../../shared/time.ts";
import type { Alarm } from "../alarm.ts";
import type { Announcer } from "../announcer.ts";
import { Batcher } from "../batcher.ts";
import type { AccountsWrapper, ObjectHost } from "../plugin.ts";
import type { ObjectPluginSet } from "../plugin-set.ts";
import { addChargeKey, checkChargeKey, deleteChargeKeys } from "./charge-keys.ts";
import { LINKS_PREFIX, readLinks } from "./counter-links.ts";
import { addRetry } from "./list-retries.ts";
import { WARNING_PREFIX } from "./warnings.ts";

/**
 * Before an account is shown or reset, a survey asks isolates what they have spent from their local
 * allowance. This is how long the owner waits for their reports. The survey passes through hubs, and messages
 * may travel around the world. At most one survey starts per SURVEY_MIN_INTERVAL.
 */
const SURVEY_TIMEOUT: DurationMs = durationMs(400);
const SURVEY_MIN_INTERVAL: DurationMs = durationMs(100);

/**
 * The time from a hub's acknowledgement until the region's isolates have received an announcement. The hub
 * may first batch more announcements into the frame. A command's reply waits this long, so that the caller
 * sees its effect immediately.
 */
const DELIVERY_DELAY: DurationMs = durationMs(100);

/** The largest lag that is corrected. An isolate whose clock is ahead waits this long, which must not time out its command. */
const CLOCK_WAIT_MAX: DurationMs = durationMs(COMMAND_TIMEOUT - 1_000);

/**
 * Waits until the object's clock has reached `time`. The clock stops at the object's earliest timer until that
 * timer has run, so it lags on a busy machine. A slot that is settled then would be dated before the call that it
 * counts, and would leave the window too early. The slot stays reserved during this wait, which takes no real time
 * beyond the overdue timers.
 */
async function waitForClock(time: EpochMs = NEVER): Promise<void> {
  const lagMs = time - Date.now();
  if (lagMs > 0) {
    await sleep(Math.min(lagMs, CLOCK_WAIT_MAX));
  }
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

/** True if the action sets an entry in the hubs' lists of bans, overrides and clients with credits. */
const setsListEntry = (action: Command["action"]): boolean =>
  action.kind === "block" || action.kind === "override" || changesCredits(action);

export type SurveyTarget = Pick<Command, "rule" | "key"> & Partial<Pick<Command, "action">>;

/** What ends a call's wait for a slot before its time runs out. */
type SlotEvent = "granted" | "settled";

interface SlotDecision {
  readonly reply: CommandReply;
  /** Resolves to the reply once the decision's effects have been applied. */
  readonly applied: Promise<CommandReply>;
}

/** The owner's accounts, and its access to their rows. */
interface AccountStore {
  readonly accounts: Accounts;
  /** `undefined` without the usage plug-in. */
  readonly extended: AccountsWrapper | undefined;
  load(clients: readonly SurveyTarget[]): void;
  readRow(name: string): unknown;
  /** Writes the changed rows, and then sends the replies and announcements. */
  apply(effects: OwnerEffects, now: EpochMs): Promise<void>;
}

export class OwnerCommands {
  /** The resolvers of requests that wait for a slot, by ticket. */
  readonly #slotWaiters = new Map<string, (event: SlotEvent) => void>();
  /** Batches the clients for the next survey of local allowance usage. */
  readonly #surveys = new Batcher<SurveyTarget>((clients) => this.#survey(clients), SURVEY_MIN_INTERVAL);
  /** For each running inspection: the latest passive report of each isolate, and the account's name. */
  readonly #inspections = new Map<Map<string, LeaseRequest>, string>();
  readonly #ctx: DurableObjectState;
  readonly #alarm: Alarm;
  readonly #plugins: ObjectPluginSet;
  readonly #announcer: Announcer;
  readonly #store: AccountStore;

  constructor(
    { ctx, alarm }: ObjectHost,
    plugins: ObjectPluginSet,
    announcer: Announcer,
    store: AccountStore,
  ) {
    this.#ctx = ctx;
    this.#alarm = alarm;
    this.#plugins = plugins;
    this.#announcer = announcer;
    this.#store = store;
  }

  /** Passes an isolate's report to the running inspections of its account. */
  onPassiveReport(report: LeaseRequest): void {
    for (const [reports, name] of this.#inspections) {
      if (name === getAccountName(report)) {
        reports.set(report.source, report);
      }
    }
  }

  onSlotGranted(ticket: string): void {
    this.#slotWaiters.get(ticket)?.("granted");
  }

  /**
   * Executes a command and returns the account's new state, or the reason why the command was refused.
   * Unreadable commands are refused like unreadable lease requests.
   *
   * When this returns, the isolates of all reachable hubs have received the change. A ban is the exception:
   * it is not awaited, because the owner already rejects any lease request that arrives in the meantime.
   */
  async execute(frame: Uint8Array): Promise<Uint8Array> {
    const decoded = decodeCommand(frame);
    if (!decoded.ok) {
      return encodeCommandReply({ error: decoded.error, speaks: SCHEMA });
    }
    const command = decoded.value;
    const { action } = command;
    if (isQueueAction(action)) {
      return encodeCommandReply(await this.#handleSlotCommand(command, action));
    }
    if (action.kind === "charge") {
      return encodeCommandReply(await this.#handleCharge(command, action));
    }

    this.#store.load([command]);
    let findings: SurveyFindings | undefined;
    if (this.#store.accounts.needsSurvey(command, epochMs(Date.now()))) {
      findings = await this.#surveyClient(command);
      // Load the account again, because other clients may have evicted it from memory. An empty account would then
      // replace its row.
      this.#store.load([command]);
    }

    const now = epochMs(Date.now());
    const effects = (this.#store.extended ?? this.#store.accounts).executeCommand(command, now);
    const reply = this.#completeReply(effects.reply, command, findings, now);
    const setsEntry = "result" in reply && setsListEntry(action);
    // A command that changes nothing is announced too, so that repeating it repairs the hubs' lists.
    // So is the inspection of an override, which the hubs of early versions did not list.
    const relistsOverride =
      isInspection(action) && findings === undefined && "result" in reply && reply.result.override !== null;
    const announcements =
      (setsEntry || relistsOverride) && effects.announcements.length === 0
        ? [this.#store.accounts.buildSurvey(command, now)]
        : effects.announcements;

    if (action.kind === "reset" && action.forget) {
      this.#deleteWarningsAndLinks(command);
      deleteChargeKeys(this.#ctx.storage.kv, getAccountName(command), now);
    }
    await this.#store.apply({ ...effects, announcements: [] }, now);

    // Send the announcements, unless the caller has offered to deliver them.
    if (command.returnsNews && setsEntry) {
      return encodeCommandReply({ ...reply, news: announcements });
    }
    const liftsBan = isReleaseAction(action) || action.kind === "unban";
    const listed = setsEntry || liftsBan || isEntryAction(action) ? command : undefined;
    const sent = announcements.length > 0 && this.#announceCommand(announcements, listed);
    const skipsWait =
      !sent || relistsOverride || action.kind === "block" || action.kind === "adopt" || isCreditMark(action);
    const isDelivered = skipsWait || (await waitForDelivery(sent));

    // Only an inspection and a lifted ban return the client's links.
    if ("error" in reply || !(liftsBan || isInspection(action))) {
      return encodeCommandReply(reply);
    }
    const links = readLinks(this.#ctx.storage.kv, command.key, now);
    if (!liftsBan) {
      return encodeCommandReply({ ...reply, links });
    }

    // An isolate that missed the announcement stops trusting its cached block after this time.
    const everywhereBy = isDelivered ? epochMs(Date.now()) : after(now, BLOCK_TTL);
    return encodeCommandReply({ result: { ...reply.result, everywhereBy }, links });
  }

  /** Adds a survey's findings to a reply, and the state of the credit transfer if the command concerns one. */
  #completeReply(
    original: CommandReply,
    command: Command,
    findings: SurveyFindings | undefined,
    now: EpochMs,
  ): CommandReply {
    const name = getAccountName(command);
    let reply = original;
    if (findings !== undefined) {
      const stored = { account: this.#store.accounts.get(name), row: this.#store.readRow(name) };
      reply = addFindings(reply, command, stored, findings, now);
    }

    const { action } = command;
    if ("result" in reply && (action.kind === "share" || action.kind === "adopt")) {
      const account = this.#store.accounts.get(name);
      return { ...reply, entries: describeEntries(account, now), transfer: getTransferStatus(account, now) };
    }

    const isForTransfer = action.kind === "transfer" || (action.kind === "peek" && action.forTransfer);
    return "result" in reply && isForTransfer
      ? { ...reply, transfer: getTransferStatus(this.#store.accounts.get(name), now) }
      : reply;
  }

  #deleteWarningsAndLinks(command: Command): void {
    const { kv } = this.#ctx.storage;
    for (const [row] of [...kv.list({ prefix: WARNING_PREFIX + getAccountName(command) })]) {
      kv.delete(row);
    }
    kv.delete(LINKS_PREFIX + command.key);
  }

  /** Counts a charge, and stores its idempotency key with it. A charge needs no survey, because it is never rejected. */
  async #handleCharge(command: Command, action: ActionByKind<"charge">): Promise<CommandReply> {
    const { amount, id, usage } = action;
    // Otherwise the caller would believe that the charge will be billed.
    if (usage !== undefined && this.#store.extended === undefined) {
      this.#plugins.throwMissing("usage");
    }

    const { kv } = this.#ctx.storage;
    const [name, now] = [getAccountName(command), epochMs(Date.now())];
    const keyStatus = id === undefined ? undefined : checkChargeKey(kv, name, id, amount, now);
    const isDuplicate = keyStatus === "duplicate";
    if (keyStatus !== undefined && !isDuplicate) {
      return { error: keyStatus };
    }

    this.#store.load([command]);
    const { reply, announcements, ...effects } = (
      this.#store.extended ?? this.#store.accounts
    ).executeCommand({ ...command, action: { ...action, isDuplicate } }, now);
    const hasNewKey = id !== undefined && !isDuplicate && "result" in reply;
    const keyExpiresAt = hasNewKey ? addChargeKey(kv, name, id, amount, now) : undefined;
    await this.#store.apply({ ...effects, announcements: [] }, now);
    if (keyExpiresAt !== undefined) {
      await this.#alarm.advanceTo(keyExpiresAt);
    }

    // The caller's next request must not be allowed from a lease or a local allowance that the charge has used up.
    if (announcements.length > 0) {
      await waitForDelivery(this.#announceCommand(announcements, undefined));
    }
    return reply;
  }

  /**
   * Handles commands for queue and concurrency slots. An `acquire` waits here until it gets a slot or the
   * caller's wait time runs out, or until its ticket is settled.
   */
  async #handleSlotCommand(command: Command, action: QueueAction): Promise<CommandReply> {
    const execute = (slotAction: QueueAction, now: EpochMs): SlotDecision => {
      this.#store.load([command]);
      const { reply, ...effects } = (this.#store.extended ?? this.#store.accounts).executeCommand(
        { ...command, action: slotAction },
        now,
      );
      return { reply, applied: this.#store.apply(effects, now).then(() => reply) };
    };

    if (action.kind === "settle") {
      if (action.cost !== 0 && command.rule.atOnce !== true) {
        await waitForClock(action.sentAt);
      }
      this.#slotWaiters.get(action.ticket)?.("settled");
      return execute(action, epochMs(Date.now())).applied;
    }

    if ((action.usage ?? action.slotUsage) && !this.#store.extended) {
      this.#plugins.reportMissing("usage");
    }
    // Read the clock once, because `getCallWait` needs the exact time of the decision. In local workerd, the clock may
    // advance between two reads.
    const since = epochMs(Date.now());
    const { reply, applied } = execute(action, since);
    if (!("result" in reply) || reply.result.turn?.state !== "waits") {
      return applied;
    }

    // The wait must start before any `await`, during which another call could grant or settle the slot.
    const [event] = await Promise.all([
      this.#waitForSlot(action.ticket, getCallWait(action, reply.result.turn, since)),
      applied,
    ]);
    // Leave the ticket to the later call. The end of a call that its caller has repeated does not mean that the
    // caller leaves.
    if (event === "repeated") {
      return reply;
    }
    // Do not poll for a settled ticket. That would queue it for a caller that has left, and its slot would be charged.
    if (event === "settled") {
      return reply;
    }

    const now = epochMs(Date.now());
    const poll = buildFinalPoll(action, between(since, now));
    // A caller that confirms its slot polls by itself, except at the end of its wait, when it would not poll again.
    if (event === "granted" && action.confirms && poll.remainingMs > POLL_GRACE) {
      return reply;
    }
    return execute(poll, now).applied;
  }

  /** Resolves to "repeated" if a later call has waited for the same ticket, and otherwise to `undefined` on a timeout. */
  async #waitForSlot(ticket: string, waitMs: DurationMs): Promise<SlotEvent | "repeated" | undefined> {
    const nextEvent = new Promise<SlotEvent>((resolve) => this.#slotWaiters.set(ticket, resolve));
    const waiter = this.#slotWaiters.get(ticket);
    const event = await withTimeout(nextEvent, waitMs);
    if (this.#slotWaiters.get(ticket) !== waiter) {
      return "repeated";
    }
    this.#slotWaiters.delete(ticket);
    return event;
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
      if (!(await this.#announcer.confirm(sent))) {
        await this.#alarm.advanceTo(addRetry(this.#ctx.storage.kv, client, epochMs(Date.now())));
      }
    };
    this.#ctx.waitUntil(listed === undefined ? sent : retryUnlessConfirmed(listed));
    return sent;
  }

  /** Surveys a command's client. Returns what the reply must show beyond the account's own state, if anything. */
  async #surveyClient(command: Command): Promise<SurveyFindings | undefined> {
    const { action } = command;
    const name = getAccountName(command);
    const askedAt = epochMs(Date.now());
    const listSilent = (): string[] => {
      if (action.kind !== "peek" || action.forTransfer) {
        return [];
      }
      this.#store.load([command]);
      return listSilentHolders(this.#store.accounts.get(name), askedAt);
    };

    const reports = new Map<string, LeaseRequest>();
    if (isInspection(action)) {
      this.#inspections.set(reports, name);
    }
    await this.#surveys.add([command]).finally(() => this.#inspections.delete(reports));

    // Wait longer if an isolate that holds a lease has not reported. It gets as much time to respond as when a request
    // needs its lease.
    if (listSilent().length > 0) {
      await sleep(REVOKE_TIMEOUT - SURVEY_TIMEOUT);
    }
    const silent = listSilent();
    return reports.size + silent.length > 0 ? { reports: [...reports.values()], silent } : undefined;
  }

  /** Asks isolates what they have spent from their local allowance, and waits SURVEY_TIMEOUT for their reports. */
  async #survey(clients: readonly SurveyTarget[]): Promise<void> {
    this.#ctx.waitUntil(this.announceSurveys(clients));
    await sleep(SURVEY_TIMEOUT);
  }

  /** Announces a survey for each client, which states its whole account. Resolves to false if a hub missed them. */
  announceSurveys(clients: readonly SurveyTarget[]): Promise<boolean> {
    this.#store.load(clients);
    const now = epochMs(Date.now());

    // The last survey of a client is sent. An ordinary survey also serves an inspection, but a passive one
    // serves nothing else.
    const ordered = clients.toSorted(
      (a, b) => Number(isInspection(b.action)) - Number(isInspection(a.action)),
    );
    const uniqueClients = new Map(ordered.map((client) => [getAccountName(client), client]));

    const { accounts } = this.#store;
    const surveys = Array.from(uniqueClients, ([name, client]): Announcement => {
      const survey = accounts.buildSurvey(client, now);
      const recall = new Set([...survey.recall, ...listSilentHolders(accounts.get(name), now)]);
      return { ...survey, recall: [...recall] };
    });
    return this.#announcer.announce(surveys);
  }

  /** Surveys every account in memory. */
  surveyAll(): Promise<void> {
    return this.#surveys.add(
      this.#store.accounts.listCounting().map(({ policy, key }) => ({ rule: policy, key })),
    );
  }
}
