/** One client's owner for tests: its memory, its row, and what it says. */

import type { Account } from "../../../shared/owner/account.ts";
import { Accounts, getAccountName, type OwnerEffects } from "../../../shared/owner/accounts.ts";
import type { AccountEvent } from "../../../shared/owner/announcements.ts";
import { inspectAccount } from "../../../shared/owner/commands.ts";
import type { CommandAction, CommandReply, CommandResult } from "../../../shared/protocol/commands.ts";
import type {
  Announcement,
  GrantReply,
  LeaseReply,
  LeaseRequest,
} from "../../../shared/protocol/messages.ts";
import type { RulePolicy } from "../../../shared/protocol/policy.ts";
import { durationMs, type EpochMs, epochMs, NEVER } from "../../../shared/time.ts";
import { askWith, POLICY } from "./credit-asks.ts";

export const MINUTE = durationMs(60_000);
/** The first millisecond of a minute: a fixed window begins here. */
export const T0 = epochMs(1_700_000_040_000);
export const at = (ms: number): EpochMs => epochMs(T0 + ms);

/** Isolates. */
export const [A, B, C] = ["00000000000000aa.1", "00000000000000bb.1", "00000000000000cc.1"] as const;

/** What an owner did. */
export interface Told {
  /** Undefined while the Ask waits for what others hold. */
  readonly answer: LeaseReply | undefined;
  readonly stored: boolean;
  readonly news: Announcement | undefined;
  readonly changes: readonly AccountEvent[];
}

/** Nothing is lent ahead, so each number is exact. */
const { lease: _, ...PLAIN } = POLICY;

export class OneOwner {
  readonly rule: RulePolicy;
  accounts = new Accounts();
  row: Uint8Array | undefined;
  alarmAt: EpochMs | undefined;
  #calls = 0;

  constructor(rule: Partial<RulePolicy> = {}) {
    this.rule = { ...PLAIN, algorithm: "fixed-window", limit: 10, ...rule };
  }

  /** An Ask comes in, so long after T0. */
  ask(fields: Partial<LeaseRequest>, ms = 0): Told | "stale" {
    this.#calls += 1;
    const request = askWith({ source: A, rule: this.rule, ...fields });
    const taken = this.accounts.handleLeaseRequests([{ request, call: this.#calls }], at(ms));
    return taken === "stale" ? taken : this.#carryOut(taken, this.#calls);
  }

  /** The answer to an Ask, which is granted something or nothing. */
  answer(fields: Partial<LeaseRequest>, ms = 0): GrantReply {
    const told = this.ask(fields, ms);
    if (told === "stale" || told.answer?.kind !== "granted") throw new Error(JSON.stringify(told));
    return told.answer;
  }

  /** What everyone hears because of an Ask. */
  news(fields: Partial<LeaseRequest>, ms = 0): Announcement | undefined {
    const told = this.ask(fields, ms);
    if (told === "stale") throw new Error(told);
    return told.news;
  }

  command(action: CommandAction, ms = 0, label?: string): Told & { readonly reply: CommandReply } {
    const command = { rule: this.rule, key: askWith().key, action, ...(label !== undefined && { label }) };
    const done = this.accounts.executeCommand(command, at(ms));
    return { ...this.#carryOut(done, 0), reply: done.reply };
  }

  /** What a command is answered that was carried out. */
  result(action: CommandAction, ms = 0): CommandResult {
    const { reply } = this.command(action, ms);
    if (!("result" in reply)) throw new Error(reply.error);
    return reply.result;
  }

  /** Time passes for an owner that is awake: it looks at those who wait whenever it means to. */
  pass(ms: number): this {
    for (
      let next = this.accounts.nextWakeAt;
      next !== NEVER && next <= at(ms);
      next = this.accounts.nextWakeAt
    )
      this.#carryOut(this.accounts.servePending(next), 0);
    return this;
  }

  #carryOut({ replies, rows, announcements, changes, alarmAt }: OwnerEffects, call: number): Told {
    const [row] = rows.values();
    this.row = row ?? this.row;
    this.alarmAt = alarmAt ?? this.alarmAt;
    const answer = replies.find(({ calls }) => calls.includes(call))?.reply;
    return { answer, stored: row !== undefined, news: announcements[0], changes };
  }

  /** Its memory goes, its row stays. */
  restart(): this {
    this.accounts = new Accounts();
    this.accounts.load(getAccountName({ rule: this.rule, key: askWith().key }), this.row);
    return this;
  }

  get account(): Account {
    const [account] = this.accounts.values();
    if (account === undefined) throw new Error("nobody has asked");
    return account;
  }

  /** What people are shown of it. */
  shown(ms = 0): CommandResult {
    return inspectAccount(this.account, at(ms));
  }
}

/** What was spent so long ago, for an Ask. */
export const ago = (agoMs: number, cost: number) => ({ agoMs: durationMs(agoMs), cost });
