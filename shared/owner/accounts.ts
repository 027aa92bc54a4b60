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
import { after, type DurationMs, durationMs, type EpochMs, earlier, later, NEVER, soonest } from "../time.ts";
import { Account, type AnsweredAsk, expire, expiresAt, nextAt, type Step, serve, take } from "./account.ts";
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
    const steps: Done[] = [];
    for (const { ask, call } of calls) {
      const name = accountName(ask);
      const account = this.#accounts.get(name) ?? new Account(ask);
      this.#accounts.set(name, account);
      const done = this.#begin(name, account, ask.pop, now);
      const step = take(account, ask, call, now);
      if (step === "stale") return "stale";
      steps.push(done(step));
    }
    this.#shrink();
    return effectsOf(steps, now);
  }

  /**
   * Called before anything happens to an account. The function that it returns is called afterwards.
   * @param pop the data centre whose request leads to the step
   */
  #begin(name: string, account: Account, pop: string | undefined, now: EpochMs): (step: Step) => Done {
    const { announced } = account;
    account.isBusy = this.isBusy(now);
    return (step) => {
      if (nextAt(account) !== NEVER) this.#waited.set(name, account);
      else this.#waited.delete(name);
      return { name, account, step, changes: eventsSince(announced, account, pop, now) };
    };
  }

  /** Whether isolates have to be asked before a command is carried out. */
  needsSurvey(command: Command, now: EpochMs): boolean {
    return needsSurvey(command, this.#accounts.get(accountName(command)), now);
  }

  /** News that asks all isolates to report what they spent of a client, known here or not. */
  survey(client: Pick<Command, "rule" | "key">, now: EpochMs): News {
    // Of one that nobody has asked for there is no epoch to learn. Its version is the time, or hubs would drop a second survey as a repeat.
    return survey(
      this.#accounts.get(accountName(client)) ?? { ...new Account(client), epoch: 0, version: now },
      now,
    );
  }

  /** Carries out a command. One that leaves nothing to be kept opens no account. */
  command(command: Command, now: EpochMs): Effects & { readonly reply: CommandReply } {
    const name = accountName(command);
    const account = this.#accounts.get(name) ?? new Account(command);
    const done = this.#begin(name, account, undefined, now);
    if (!this.#accounts.has(name) && !opens(command))
      return { ...effectsOf([], now), reply: { result: inspectNone(account, command, now) } };
    const { reply, step } = carryOut(account, command, now);
    if (step.store) this.#accounts.set(name, account);
    const effects = effectsOf([done(step)], now);
    this.#shrink();
    return { ...effects, reply };
  }

  /** Answers those whose time has come. */
  serve(now: EpochMs): Effects {
    const steps: Done[] = [];
    for (const [name, account] of this.#waited) {
      if (nextAt(account) > now) continue;
      const done = this.#begin(name, account, account.waiting[0]?.ask.pop, now);
      steps.push(done(serve(account, now)));
    }
    return effectsOf(steps, now);
  }

  /** When `serve` has something to do; NEVER for no need. */
  get nextAt(): EpochMs {
    return Array.from(this.#waited.values(), nextAt).reduce(soonest, NEVER);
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
    let next = NEVER;
    for (const [name, row] of rows) {
      const account = this.#accounts.get(name) ?? decodeRow(row);
      if (account === undefined) unreadable = name;
      const until = account === undefined ? keepUnreadableUntil(row, now) : expiresAt(account, now);
      if (until > now) next = soonest(next, until);
      else {
        expired.push(name);
        this.#accounts.delete(name);
      }
    }
    // Nothing is stored: whoever is in memory is known for nothing, unless somebody waits there.
    if (next === NEVER)
      for (const name of this.#accounts.keys()) if (!this.#waited.has(name)) this.#accounts.delete(name);
    const sweepAt = next === NEVER ? undefined : notTooFar(later(next, after(now, SWEEP_PAUSE)), now);
    return { expired, unreadable, nextAt: sweepAt };
  }

  /** The accounts in memory, as people are shown them. */
  inspect(now: EpochMs): readonly CommandResult[] {
    for (const account of this.#accounts.values()) expire(account, now);
    return Array.from(this.#accounts.values(), (account) => ({
      ...inspect(account, now),
      busy: this.isBusy(now),
    }));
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

/** A step of one account, and its lines for the log. */
interface Done {
  readonly name: string;
  readonly account: Account;
  readonly step: Step;
  readonly changes: readonly AccountEvent[];
}

function effectsOf(steps: readonly Done[], now: EpochMs): Effects {
  const rows = new Map<string, Uint8Array>();
  let alarmAt = NEVER;
  const stored = new Map<string, Account>();
  const warnings: [string, QuotaWarning][] = [];
  for (const { name, account, step } of steps) {
    const warning = warn(account, now);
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
    answers: steps.flatMap(({ step }) => step.answers),
    news: steps.flatMap(({ step }) => step.news ?? []),
    changes: steps.flatMap(({ changes }) => changes),
    turns: steps.flatMap(({ step }) => step.turns ?? []),
    warnings,
  };
}

const notTooFar = (time: EpochMs, now: EpochMs): EpochMs => earlier(time, after(now, ROW_KEEP_MAX));
