/** The owners of all clients in virtual time, and one hub for all isolates. Nothing is stored, as nothing fails. */

import { longestWindow } from "../../shared/calendar.ts";
import { Account, expiresAt, nextAt, type Step, serve, take } from "../../shared/owner/account.ts";
import { accountName } from "../../shared/owner/accounts.ts";
import type { Answer, Ask, News } from "../../shared/protocol/messages.ts";
import { type EpochMs, epochMs, NEVER } from "../../shared/time.ts";
import type { Agenda } from "./agenda.ts";

/** A client is looked at so often, ms, when somebody waits for its owner. */
const FORGET_PAUSE = 1_000;

export class Owners {
  readonly #agenda: Agenda;
  readonly #announce: (news: News) => void;
  readonly #accounts = new Map<string, Account>();
  /** Who waits for an answer, by the names that the core knows the calls by. */
  readonly #calls = new Map<number, (answer: Answer) => void>();
  #called = 0;

  /** @param announce tells all isolates */
  constructor(agenda: Agenda, announce: (news: News) => void) {
    this.#agenda = agenda;
    this.#announce = announce;
  }

  /** `reply` happens once, at this moment or when others have returned what they hold. */
  ask(ask: Ask, reply: (answer: Answer) => void): void {
    const name = accountName(ask);
    const now = this.#now();
    const known = this.#accounts.get(name);
    const account = known ?? new Account(ask);
    this.#called += 1;
    this.#calls.set(this.#called, reply);
    const step = take(account, ask, this.#called, now);
    if (step === "stale") throw new Error("there is one owner, which knows of all that it said");
    if (known === undefined) {
      this.#accounts.set(name, account);
      this.#forgetLater(name, account);
    }
    this.#carryOut(account, step);
  }

  get size(): number {
    return this.#accounts.size;
  }

  #now(): EpochMs {
    return epochMs(this.#agenda.now);
  }

  #carryOut(account: Account, { store, answers, news }: Step): void {
    if (store) account.epochUnwritten = false;
    for (const { calls, answer } of answers)
      for (const call of calls) {
        const reply = this.#calls.get(call);
        this.#calls.delete(call);
        if (reply !== undefined) this.#agenda.after(0, () => reply(answer));
      }
    if (news !== undefined) this.#agenda.after(0, () => this.#announce(news));
    const again = nextAt(account);
    if (again === NEVER) return;
    this.#agenda.at(Math.max(this.#agenda.now + 1, again), () => {
      const due = nextAt(account);
      if (due !== NEVER && due <= this.#now()) this.#carryOut(account, serve(account, this.#now()));
    });
  }

  /** What no longer counts goes, or a long log would fill the memory. */
  #forgetLater(name: string, account: Account): void {
    this.#agenda.at(Math.max(this.#agenda.now + FORGET_PAUSE, this.#countsUntil(account)), () => {
      const isNeeded = account.waiting.length > 0 || this.#countsUntil(account) > this.#now();
      if (isNeeded) this.#forgetLater(name, account);
      else this.#accounts.delete(name);
    });
  }

  /** An owner remembers for two windows more what isolates may yet tell: here nothing is under way. */
  #countsUntil(account: Account): EpochMs {
    return epochMs(expiresAt(account, this.#now()) - 2 * longestWindow(account.policy));
  }
}
