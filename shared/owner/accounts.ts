/**
 * The clients of one owner object: one, unless a rule's clients share their owners. It says what of an Ask's effects comes
 * first; the shell carries that out.
 *
 *    missing? ──▶ the shell loads rows ──▶ take ──▶ write the rows ──▶ answer ──▶ announce
 *                                            └──▶ stale: end the object; nothing of this may leave
 *
 * An answer may come with a later step, as it waits for what other isolates return: call `serve` at `nextAt`.
 */

import type { Command, CommandReply, CommandResult } from "../protocol/commands.ts";
import type { Ask, News } from "../protocol/messages.ts";
import type { QuotaWarning } from "../protocol/quota-warning.ts";
import type { DurationMs } from "../time.ts";
import { after, durationMs, type EpochMs, earlier, epochMs, later, NEVER } from "../time.ts";
import {
  type Account,
  type AnsweredAsk,
  expire,
  expiresAt,
  nextAt,
  openAccount,
  type Step,
  serve,
  take,
} from "./account.ts";
import { carryOut, inspect, inspectNone, needsSurvey, opens, survey } from "./commands.ts";
import { OwnerLoad } from "./load.ts";
import { type AccountEvent, eventsSince } from "./news.ts";
import { decodeRow, encodeRow, keepUnreadableUntil, ROW_KEEP_MAX } from "./row.ts";
import { warn } from "./warning.ts";

/** Accounts a shared owner keeps in memory: about 1 KB each; an object has 128 MB. */
export const ACCOUNTS_MAX = 16_384;

/** A shared owner looks through its rows for expired ones at most so often, however many keys it has. */
export const SWEEP_PAUSE: DurationMs = durationMs(10_000);

/** Work for the shell. The rows must be durable before an answer or the news leave. */
export interface Effects {
  /** By account name. Empty when nothing was granted and nothing changed. */
  readonly rows: ReadonlyMap<string, Uint8Array>;
  /** When the shell must have looked through its rows, if it has no alarm set: earlier does no harm. */
  readonly alarmAt: EpochMs | undefined;
  readonly answers: readonly AnsweredAsk[];
  readonly news: readonly News[];
  /** Lines for the log. */
  readonly changes: readonly AccountEvent[];
  /** Tickets of turns that have come: whoever stands there for one is to ask again. */
  readonly turns: readonly string[];
  /** By account name. They are to be stored with the rows. */
  readonly warnings: readonly (readonly [string, QuotaWarning])[];
}

/** An Ask, and the shell's name for the call that brought it. */
export interface AskCall {
  readonly ask: Ask;
  readonly call: number;
}

/** The result of a look through all rows. */
export interface Sweep {
  /** Names of rows that are no longer worth keeping. */
  readonly expired: readonly string[];
  /** One that could not be read, if any: worth a line in the log. */
  readonly unreadable: string | undefined;
  /** When to look again; undefined when no row is left. */
  readonly nextAt: EpochMs | undefined;
}

/** Under which name an Ask's account is kept, in memory and storage. */
export const accountName = ({ rule, key }: Pick<Ask, "rule" | "key">): string => `${rule.version}.${key}`;

export class Accounts {
  readonly #accounts = new Map<string, Account>();
  /** Those at which somebody waits. */
  readonly #waited = new Map<string, Account>();
  readonly #load = new OwnerLoad();

  /** The names of accounts that Asks are for and that are not in memory: their rows have to be loaded first. */
  missing(asks: readonly Pick<Ask, "rule" | "key">[]): readonly string[] {
    return asks.map(accountName).filter((name) => !this.#accounts.has(name));
  }

  /**
   * Brings an account into memory, one epoch above its row. False when the row cannot be read: then a fresh account takes
   * its place, and isolates fill it again.
   */
  load(name: string, row: unknown): boolean {
    if (this.#accounts.has(name)) return true;
    const account = decodeRow(row);
    if (account !== undefined) this.#accounts.set(name, account);
    return account !== undefined;
  }

  take(calls: readonly AskCall[], now: EpochMs): Effects | "stale" {
    this.#load.note(calls.length, now);
    const isBusy = this.#load.isHigh(now);
    const steps: Steps = [];
    for (const { ask, call } of calls) {
      const name = accountName(ask);
      const account = this.#accounts.get(name) ?? openAccount(ask);
      this.#accounts.set(name, account);
      const { announced } = account;
      const step = take(account, ask, call, now, isBusy);
      if (step === "stale") return "stale";
      steps.push(this.#done(name, account, step, eventsSince(announced, account, ask.pop, now)));
    }
    this.#shrink();
    return effectsOf(steps, now, isBusy);
  }

  #done(name: string, account: Account, step: Step, changes: readonly AccountEvent[]): Steps[number] {
    if (nextAt(account) !== NEVER) this.#waited.set(name, account);
    else this.#waited.delete(name);
    return { name, account, step, changes };
  }

  /** Whether isolates have to be asked before a command is carried out. */
  needsSurvey(command: Command, now: EpochMs): boolean {
    return needsSurvey(command, this.#accounts.get(accountName(command)), now);
  }

  /** News that asks all isolates to report what they spent of a client, known here or not. */
  survey(client: Pick<Command, "rule" | "key">, now: EpochMs): News {
    // Of one that nobody has asked for there is no epoch to learn.
    return survey(this.#accounts.get(accountName(client)) ?? { ...openAccount(client), epoch: 0 }, now);
  }

  /** Carries out a command. One that leaves nothing to be kept opens no account. */
  command(command: Command, now: EpochMs): Effects & { readonly reply: CommandReply } {
    const name = accountName(command);
    const busy = this.#load.isHigh(now);
    const account = this.#accounts.get(name) ?? (opens(command) ? openAccount(command) : undefined);
    if (account === undefined)
      return { ...effectsOf([], now), reply: { result: inspectNone(command, now, busy) } };
    const { announced } = account;
    const { reply, step } = carryOut(account, command, now, busy);
    if (step.store) this.#accounts.set(name, account);
    const done = this.#done(name, account, step, eventsSince(announced, account, undefined, now));
    this.#shrink();
    return { ...effectsOf([done], now, busy), reply };
  }

  /** Answers those whose time has come. */
  serve(now: EpochMs): Effects {
    const steps: Steps = [];
    const busy = this.#load.isHigh(now);
    for (const [name, account] of this.#waited) {
      if (nextAt(account) > now) continue;
      const [{ announced }, pop] = [account, account.waiting[0]?.ask.pop];
      const step = serve(account, now, { busy });
      steps.push(this.#done(name, account, step, eventsSince(announced, account, pop, now)));
    }
    return effectsOf(steps, now, busy);
  }

  /** When `serve` has something to do; NEVER for no need. */
  get nextAt(): EpochMs {
    let first = NEVER;
    for (const account of this.#waited.values()) {
      const at = nextAt(account);
      first = first === NEVER ? at : earlier(first, at);
    }
    return first;
  }

  /** Past ACCOUNTS_MAX the accounts that came first leave memory; their rows stay, and bring them back one epoch higher. */
  #shrink(): void {
    for (const [name, account] of this.#accounts) {
      if (this.#accounts.size <= ACCOUNTS_MAX) return;
      if (nextAt(account) === NEVER) this.#accounts.delete(name);
    }
  }

  /** Looks through all rows for what has expired, and forgets the accounts of those. */
  sweep(rows: Iterable<readonly [name: string, row: unknown]>, now: EpochMs): Sweep {
    const expired: string[] = [];
    let unreadable: string | undefined;
    let next: EpochMs | undefined;
    for (const [name, row] of rows) {
      const account = this.#accounts.get(name) ?? decodeRow(row);
      if (account === undefined) unreadable = name;
      const until = account === undefined ? keepUnreadableUntil(row, now) : expiresAt(account, now);
      if (until > now) next = next === undefined ? until : earlier(next, until);
      else {
        expired.push(name);
        this.#accounts.delete(name);
      }
    }
    // Nothing is stored: whoever is in memory is known for nothing, unless somebody waits there.
    if (next === undefined)
      for (const name of this.#accounts.keys()) if (!this.#waited.has(name)) this.#accounts.delete(name);
    return {
      expired,
      unreadable,
      nextAt: next === undefined ? undefined : notTooFar(later(next, after(now, SWEEP_PAUSE)), now),
    };
  }

  /** The accounts in memory, as people are shown them. */
  inspect(now: EpochMs): readonly CommandResult[] {
    const isBusy = this.#load.isHigh(now);
    for (const account of this.#accounts.values()) expire(account, now);
    return Array.from(this.#accounts.values(), (account) => inspect(account, now, isBusy));
  }

  /** Whether so much comes that isolates should ask less often. */
  isBusy(now: EpochMs): boolean {
    return this.#load.isHigh(now);
  }

  /** Those in memory. */
  values(): IterableIterator<Account> {
    return this.#accounts.values();
  }

  get size(): number {
    return this.#accounts.size;
  }
}

/** Steps of accounts, in order. */
type Steps = {
  readonly name: string;
  readonly account: Account;
  readonly step: Step;
  readonly changes: readonly AccountEvent[];
}[];

function effectsOf(steps: Readonly<Steps>, now: EpochMs, isBusy = false): Effects {
  const rows = new Map<string, Uint8Array>();
  let alarmAt = NEVER;
  const stored = new Map<string, Account>();
  const warnings: [string, QuotaWarning][] = [];
  for (const { name, account, step } of steps) {
    const warning =
      account.policy.warnAt === undefined ? undefined : warn(account, account.policy.warnAt, now);
    if (warning !== undefined) warnings.push([name, warning]);
    if (step.store || warning !== undefined) stored.set(name, account);
  }
  // Once for all that was done to it.
  for (const [name, account] of stored) {
    const keptUntil = expiresAt(account, now);
    rows.set(name, encodeRow(account, now, keptUntil));
    account.epochUnwritten = false;
    alarmAt = later(alarmAt, keptUntil);
  }
  return {
    rows,
    alarmAt: alarmAt === NEVER ? undefined : notTooFar(alarmAt, now),
    answers: steps.flatMap(({ step }) => (isBusy ? step.answers.map(sayingBusy) : step.answers)),
    news: steps.flatMap(({ step }) => step.news ?? []),
    changes: steps.flatMap(({ changes }) => changes),
    turns: steps.flatMap(({ step }) => step.turns ?? []),
    warnings,
  };
}

/** Isolates count how often they hear it. */
const sayingBusy = (one: AnsweredAsk): AnsweredAsk =>
  one.answer.kind === "granted" ? { ...one, answer: { ...one.answer, busy: true } } : one;

const notTooFar = (time: EpochMs, now: EpochMs): EpochMs => epochMs(Math.min(time, after(now, ROW_KEEP_MAX)));
