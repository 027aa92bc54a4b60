/**
 * KeyOwner is the Durable Object that counts for all isolates. It loads and stores accounts, answers frames
 * of Asks, and announces news. `shared/owner/account.ts` and `grant.ts` decide, and `accounts.ts` keeps the accounts
 * of one object.
 *
 *    Ask ──▶ accounts ──▶ rows that changed are written ──▶ answers, and news to all hubs
 *
 * Invariant: a grant that an isolate has heard of is stored. The platform holds back every reply until
 * earlier writes are confirmed. If the object restarts, it continues from its rows.
 *
 * Objects with other names have other tasks: they audit a rule, collect usage, or serve as hubs if the Worker
 * declares no class for those (see `objects.ts`).
 */
import { auditorName } from "../shared/accuracy/report.ts";
import { BLOCK_TRUST } from "../shared/isolate/blocks.ts";
import { Accounts, type AskCall, accountName, type Effects } from "../shared/owner/accounts.ts";
import { letsIn } from "../shared/owner/commands.ts";
import { ROW_KEEP_MAX, rowKeptFor } from "../shared/owner/row.ts";
import { isOfTurns, type TurnAction } from "../shared/owner/turn-commands.ts";
import { REGIONS } from "../shared/places/region.ts";
import { decodeAsks, encodeReply, refusal } from "../shared/protocol/asks.ts";
// Imported from here because the package declares `inspect` and should not need a codec's types for it.
import type { CommandResult } from "../shared/protocol/command-result.ts";
import type { Command, CommandReply } from "../shared/protocol/commands.ts";
import { decodeCommand, encodeCommandReply } from "../shared/protocol/commands.ts";
import { type Answer, type News, RECALL_MAX } from "../shared/protocol/messages.ts";
import { SCHEMA, SCHEMA_MIN } from "../shared/protocol/schema.ts";
import type { AccuracyFigures } from "../shared/telemetry/live.ts";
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
import type { UsageAnswer, UsageQuery } from "../shared/usage/parts.ts";
import { Announcer } from "./announcer.ts";
import { AUDIT_KEEP, Audit } from "./audit.ts";
import { Collecting } from "./collecting.ts";
import { Gathering } from "./gathering.ts";
import { Journal } from "./journal.ts";
import { nameOf, requireName } from "./object-name.ts";
import { RegionHub } from "./region-hub.ts";
import { hasReports } from "./report-store.ts";
import { sleep, within } from "./timer.ts";
import { WARNING_PREFIX, Warnings } from "./warnings.ts";

/**
 * How long to wait for isolates to report silent spending before an account is shown or reset. The question
 * and the answers pass through hubs, possibly around the world. Isolates are asked at most once in
 * SURVEYS_APART.
 */
export const SURVEY_MAX: DurationMs = durationMs(400);
const SURVEYS_APART: DurationMs = durationMs(100);

/**
 * The time from a hub's confirmation until the region's isolates have heard the news: the hub may first
 * collect more for the frame. A command is answered after this, so that its effect is visible at once.
 */
export const HEARD_MAX: DurationMs = durationMs(100);

/**
 * Usage is written to its table once an hour. A collector without new data looks for expired rows once a day.
 */
const USAGE_TIDIED: DurationMs = durationMs(3_600_000);
const USAGE_LOOKED_THROUGH: DurationMs = durationMs(86_400_000);

const ROW_PREFIX = "account:";

type Surveyed = Pick<Command, "rule" | "key">;

export class KeyOwner extends RegionHub {
  /** Loaded from their rows when first needed. */
  readonly #accounts = new Accounts();
  /** Asks without an answer yet, by their number in `#accounts`. */
  readonly #asked = new Map<number, (answer: Answer) => void>();
  #asks = 0;
  /** A busy object collects Asks and writes one row for all of them. */
  readonly #gathering = new Gathering<AskCall>((calls) => this.#take(calls));
  /** Requests that wait for a turn, by ticket. */
  readonly #turns = new Map<string, () => void>();
  /** The time of the next look at waiting Asks; NEVER without a timer. */
  #servesAt: EpochMs = NEVER;
  /** Clients whose silent spending will be asked for. */
  readonly #surveys = new Gathering<Surveyed>((clients) => this.#survey(clients), SURVEYS_APART);
  readonly #announcer = new Announcer(this.env);
  readonly #journal = new Journal(this.env);
  readonly #warnings = new Warnings(this.ctx, this.env);
  /** Only for objects that audit a rule: see `auditorName`. */
  readonly #audit = new Audit(this.ctx.storage);
  /** Only for objects that collect usage: see `shared/usage/collectors.ts`. */
  readonly #collecting = new Collecting(this.ctx.storage, this.env, nameOf(this.ctx));
  #alarmStands = false;
  #unreadableReported = false;

  /**
   * Loads the accounts that Asks are for, and answers each Ask once what it changed is stored. An answer may have to wait until other isolates
   * have said what they need.
   */
  async ask(frame: Uint8Array): Promise<Uint8Array> {
    const read = decodeAsks(frame);
    if (!read.ok) return refusal(read.error);
    const calls = read.value.map((ask) => {
      this.#asks += 1;
      return { ask, call: this.#asks };
    });
    const answers = calls.map(({ call }) => new Promise<Answer>((resolve) => this.#asked.set(call, resolve)));
    const isBusy = this.#accounts.isBusy(epochMs(Date.now()));
    await (isBusy ? this.#gathering.add(calls) : this.#take(calls));
    return encodeReply(await Promise.all(answers));
  }

  async #take(calls: readonly AskCall[]): Promise<void> {
    for (const name of this.#accounts.missing(calls.map(({ ask }) => ask))) this.#load(name);
    const now = epochMs(Date.now());
    const taken = this.#accounts.take(calls, now);
    if (taken === "stale") return this.#abort();
    await this.#carryOut(taken, now);
  }

  /**
   * Carries out a command and returns the account's new state, or the reason for a refusal. Unreadable
   * commands are refused like unreadable Asks. When it returns, the connected isolates of
   * all hubs that were reached have heard of the change. It does not wait for a block to spread, because
   * isolates that ask in the meantime are told to deny.
   */
  async command(frame: Uint8Array): Promise<Uint8Array> {
    const command = decodeCommand(frame);
    if (!command.ok) return encodeCommandReply({ error: command.error, speaks: SCHEMA }, SCHEMA_MIN);
    if (isOfTurns(command.value.action))
      return encodeCommandReply(await this.#turn(command.value, command.value.action), command.schema);
    for (const name of this.#accounts.missing([command.value])) this.#load(name);
    if (this.#accounts.needsSurvey(command.value, epochMs(Date.now())))
      await this.#surveys.add([command.value]);
    const now = epochMs(Date.now());
    const { news, ...commanded } = this.#accounts.command(command.value, now);
    const { reply } = commanded;
    const { action } = command.value;
    if (action.kind === "reset" && action.forget)
      this.ctx.storage.kv.delete(WARNING_PREFIX + accountName(command.value));
    const isWaited = news.length > 0 && action.kind !== "block";
    await this.#carryOut({ ...commanded, news: isWaited ? [] : news }, now);
    const isHeard = !isWaited || (await this.#tell(news));
    if ("error" in reply || !letsIn(action)) return encodeCommandReply(reply, command.schema);
    // An isolate that missed the news stops believing the block after this time.
    const everywhereBy = isHeard ? epochMs(Date.now()) : after(now, BLOCK_TRUST);
    return encodeCommandReply({ result: { ...reply.result, everywhereBy } }, command.schema);
  }

  /**
   * Handles commands about turns. The call for a turn waits here until it comes, or until the caller's time
   * is over.
   */
  async #turn(command: Command, action: TurnAction): Promise<CommandReply> {
    const say = async (said: TurnAction): Promise<CommandReply> => {
      for (const name of this.#accounts.missing([command])) this.#load(name);
      const now = epochMs(Date.now());
      const { reply, ...effects } = this.#accounts.command({ ...command, action: said }, now);
      await this.#carryOut(effects, now);
      return reply;
    };
    const since = epochMs(Date.now());
    const reply = await say(action);
    if (action.kind !== "acquire" || !("result" in reply) || reply.result.turn?.state !== "waits")
      return reply;
    const { ticket, waitMs } = action;
    const called = new Promise<void>((resolve) => this.#turns.set(ticket, resolve));
    await within(called, Math.max(waitMs, RECALL_MAX));
    this.#turns.delete(ticket);
    const waitedMs = durationMs(action.waitedMs + between(since, epochMs(Date.now())));
    return say({ ...action, waitMs: durationMs(0), waitedMs });
  }

  /**
   * Sends news and waits until isolates have heard it. Returns false if a hub was not reached in time, so
   * that it may take longer.
   */
  async #tell(news: readonly News[]): Promise<boolean> {
    const told = this.#announcer.announce(news);
    this.ctx.waitUntil(told);
    const heard = told.then(async (isTold) => {
      await sleep(HEARD_MAX);
      return isTold;
    });
    return (await within(heard, SURVEY_MAX)) ?? false;
  }

  /**
   * Takes an isolate's observations for the rule that this object audits. They are stored before this returns
   * true, and repeated ones count once. Returns false for unreadable ones, which need not be sent again.
   */
  async observe(report: Uint8Array): Promise<boolean> {
    const now = epochMs(Date.now());
    const taken = this.#audit.observe(report, now);
    if (taken) await this.#wakeBy(after(now, AUDIT_KEEP));
    return taken;
  }

  /** The accuracy of the rule that this object audits; `null` before there is any data. */
  accuracy(): AccuracyFigures | null {
    return this.#audit.figures(epochMs(Date.now())) ?? null;
  }

  /** Takes usage from isolates and stores it. Returns the last stored part of each source. */
  async used(parts: string): Promise<string> {
    requireName(this.ctx);
    if (!this.#alarmStands) this.#keepFromOlder();
    const { answer, later } = this.#collecting.take(parts);
    if (later !== undefined) this.ctx.waitUntil(later);
    await this.#wakeBy(after(epochMs(Date.now()), USAGE_TIDIED));
    return answer;
  }

  /** The parts that the other collector is missing. */
  usageSince(through: string): { readonly parts: string; readonly through: string } {
    return this.#collecting.since(through);
  }

  /** Deletes all data about a client in this collector, auditor or hub. Returns the number of entries. */
  override async forget(names: readonly string[]): Promise<number> {
    const isAuditor = nameOf(this.ctx)?.startsWith(auditorName("")) === true;
    if (!this.#collecting.isOne && !isAuditor) return super.forget(names);
    let found = 0;
    for (const name of names)
      found += isAuditor ? this.#audit.forgetClient(name) : this.#collecting.forget(name);
    return found;
  }

  /** Hubs receive usage from isolates as text. */
  override usage(told: string): Promise<string>;
  /** Collectors return usage; `null` above ANSWERS_MAX rows. */
  override usage(query: UsageQuery): readonly UsageAnswer[] | null;
  override usage(asked: string | UsageQuery): Promise<string> | readonly UsageAnswer[] | null {
    return typeof asked === "string" ? super.usage(asked) : this.#collecting.read(asked);
  }

  /** Stores first: the platform lets neither answers nor news leave before the rows are durable. */
  async #carryOut(effects: Effects, now: EpochMs): Promise<void> {
    const { rows, alarmAt, answers, news, changes, turns, warnings } = effects;
    for (const [name, row] of rows) this.ctx.storage.kv.put(ROW_PREFIX + name, row);
    let repeatAt: EpochMs | undefined;
    for (const [name, warning] of warnings) repeatAt = this.#warnings.add(name, warning, now);
    for (const { calls, answer } of answers) {
      for (const call of calls) {
        this.#asked.get(call)?.(answer);
        this.#asked.delete(call);
      }
    }
    for (const ticket of turns) this.#turns.get(ticket)?.();
    this.#serveInTime();
    if (alarmAt !== undefined) await this.#wakeBy(alarmAt);
    // The alarm that stands may be weeks away.
    if (repeatAt !== undefined)
      await this.ctx.storage.setAlarm(Math.min(repeatAt, (await this.ctx.storage.getAlarm()) ?? repeatAt));
    if (news.length > 0) this.ctx.waitUntil(this.#announcer.announce(news));
    for (const change of changes) this.#journal.write(change, now);
  }

  /**
   * Sets a timer for Asks that wait for other isolates' credit. When it ends, they are answered without it.
   */
  #serveInTime(): void {
    const at = this.#accounts.nextAt;
    if (at === NEVER || (this.#servesAt !== NEVER && this.#servesAt <= at)) return;
    this.#servesAt = at;
    const serve = async (): Promise<void> => {
      if (this.#servesAt !== at) return;
      this.#servesAt = NEVER;
      const now = epochMs(Date.now());
      await this.#carryOut(this.#accounts.serve(now), now);
    };
    setTimeout(() => this.ctx.waitUntil(serve()), Math.max(1, between(epochMs(Date.now()), at)));
  }

  /** Asks isolates for their silent spending and waits for the answers. */
  async #survey(clients: readonly Surveyed[]): Promise<void> {
    const now = epochMs(Date.now());
    const asked = new Map(clients.map((client) => [accountName(client), client]));
    const news = Array.from(asked.values(), (client) => this.#accounts.survey(client, now));
    this.ctx.waitUntil(this.#announcer.announce(news));
    await sleep(SURVEY_MAX);
  }

  /** All accounts in memory and storage, for display. */
  async inspect(): Promise<readonly CommandResult[]> {
    for (const [stored] of this.ctx.storage.kv.list({ prefix: ROW_PREFIX }))
      this.#load(stored.slice(ROW_PREFIX.length));
    await this.#surveys.add(
      Array.from(this.#accounts.values(), ({ policy, key }) => ({ rule: policy, key })),
    );
    return this.#accounts.inspect(epochMs(Date.now()));
  }

  /** Looks through all rows and deletes expired ones. The storage of an idle object ends up empty. */
  override async alarm(): Promise<void> {
    // An object woken by an alarm may not know its name, and hubs of the previous release did not store it.
    const name = nameOf(this.ctx);
    if (REGIONS.some((region) => region === name) || hasReports(this.ctx.storage)) return super.alarm();
    this.#alarmStands = false;
    if (this.#collecting.isOne) {
      if (!this.#collecting.tidy()) return this.ctx.storage.deleteAll();
      this.#keepFromOlder();
      return this.#wakeBy(after(epochMs(Date.now()), USAGE_LOOKED_THROUGH));
    }
    const auditUntil = this.#audit.keptUntil();
    if (auditUntil > epochMs(Date.now())) return this.#wakeBy(auditUntil);
    if (auditUntil !== NEVER) this.#audit.forget();
    const { expired, unreadable, nextAt } = this.#accounts.sweep(this.#rows(), epochMs(Date.now()));
    if (unreadable !== undefined) this.#reportUnreadable(unreadable);
    for (const name of expired) this.ctx.storage.kv.delete(ROW_PREFIX + name);
    const wakeAt = this.#warnings.repeat(epochMs(Date.now())) ?? nextAt;
    if (wakeAt === undefined) await this.ctx.storage.deleteAll();
    else await this.#wakeBy(earlier(wakeAt, nextAt ?? wakeAt));
  }

  /**
   * The previous release does not know these tables. Its alarm would delete everything unless it finds the
   * row of a current account.
   */
  #keepFromOlder(): void {
    this.ctx.storage.kv.put(`${ROW_PREFIX}usage`, rowKeptFor(ROW_KEEP_MAX, epochMs(Date.now())));
  }

  *#rows(): Iterable<readonly [name: string, row: unknown]> {
    for (const [stored, row] of this.ctx.storage.kv.list({ prefix: ROW_PREFIX }))
      yield [stored.slice(ROW_PREFIX.length), row];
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
  async #wakeBy(time: EpochMs): Promise<void> {
    if (this.#alarmStands) return;
    this.#alarmStands = true;
    if ((await this.ctx.storage.getAlarm()) !== null) return;
    await this.ctx.storage.setAlarm(time);
  }

  /** A newer object owns this key, so this one must neither answer nor keep its state. */
  #abort(): never {
    this.ctx.abort("a newer object owns this key");
    throw new Error("a newer object owns this key");
  }
}
