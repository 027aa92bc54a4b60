/**
 * One client's owner without isolates or a network. Tests write its lease requests themselves, including
 * those that no real isolate would send. Times are in ms after `T0`.
 */

import type { Account } from "../../../shared/owner/account.ts";
import { inspectAccount } from "../../../shared/owner/account-status.ts";
import { Accounts, getAccountName, type OwnerEffects } from "../../../shared/owner/accounts.ts";
import type { AccountEvent } from "../../../shared/owner/announcements.ts";
import type { CommandAction, CommandReply, CommandResult } from "../../../shared/protocol/commands.ts";
import type {
  Announcement,
  GrantReply,
  LeaseReply,
  LeaseRequest,
} from "../../../shared/protocol/messages.ts";
import type { RulePolicy } from "../../../shared/protocol/policy.ts";
import { durationMs, type EpochMs, epochMs, NEVER } from "../../../shared/time.ts";
import { buildLeaseRequest, createCall, POLICY } from "./lease-request-fixtures.ts";

export const MINUTE = durationMs(60_000);
/** The first millisecond of a minute, and so the start of a fixed window. */
export const T0 = epochMs(1_700_000_040_000);
export const at = (ms: number): EpochMs => epochMs(T0 + ms);

/** The source ids of three isolates. */
export const [A, B, C] = ["00000000000000aa.1", "00000000000000bb.1", "00000000000000cc.1"] as const;

/** The effects of a lease request or a command. */
export interface OwnerOutcome {
  /** Undefined while the lease request is pending, because leases are being revoked. */
  readonly reply: LeaseReply | undefined;
  readonly stored: boolean;
  readonly announcement: Announcement | undefined;
  readonly changes: readonly AccountEvent[];
}

/** A policy without leases, so that every number is exact. */
const { lease: _, ...BASE_POLICY } = POLICY;

export class TestOwner {
  readonly rule: RulePolicy;
  accounts = new Accounts();
  row: Uint8Array | undefined;
  alarmAt: EpochMs | undefined;
  #calls = 0;

  constructor(rule: Partial<RulePolicy> = {}) {
    this.rule = { ...BASE_POLICY, algorithm: "fixed-window", limit: 10, ...rule };
  }

  /** Handles a lease request, and returns all its effects. */
  receive(fields: Partial<LeaseRequest>, ms = 0): OwnerOutcome | "stale" {
    this.#calls += 1;
    const request = buildLeaseRequest({ source: A, rule: this.rule, ...fields });
    const effects = this.accounts.handleLeaseRequests([{ request, call: this.#calls }], at(ms));
    return effects === "stale" ? effects : this.#applyEffects(effects, this.#calls);
  }

  /** Handles a lease request, and returns the reply. Throws unless the reply is of the kind `granted`. */
  getReply(fields: Partial<LeaseRequest>, ms = 0): GrantReply {
    const outcome = this.receive(fields, ms);
    if (outcome === "stale" || outcome.reply?.kind !== "granted") {
      throw new Error(JSON.stringify(outcome));
    }
    return outcome.reply;
  }

  /** Handles a lease request, and returns the announcement that it causes. */
  getAnnouncement(fields: Partial<LeaseRequest>, ms = 0): Announcement | undefined {
    const outcome = this.receive(fields, ms);
    if (outcome === "stale") {
      throw new Error(outcome);
    }
    return outcome.announcement;
  }

  command(
    action: CommandAction,
    ms = 0,
    label?: string,
  ): Omit<OwnerOutcome, "reply"> & { readonly reply: CommandReply } {
    const command = {
      rule: this.rule,
      key: buildLeaseRequest().key,
      action,
      call: createCall(at(ms)),
      ...(label !== undefined && { label }),
    };
    const effects = this.accounts.executeCommand(command, at(ms));
    return { ...this.#applyEffects(effects, 0), reply: effects.reply };
  }

  /** Runs a command, and returns its result. Throws if the command is refused. */
  result(action: CommandAction, ms = 0): CommandResult {
    const { reply } = this.command(action, ms);
    if (!("result" in reply)) {
      throw new Error(reply.error);
    }
    return reply.result;
  }

  /** Advances the time, and runs the owner's timers for pending requests. */
  pass(ms: number): this {
    for (
      let next = this.accounts.nextWakeAt;
      next !== NEVER && next <= at(ms);
      next = this.accounts.nextWakeAt
    ) {
      this.#applyEffects(this.accounts.servePending(next), 0);
    }
    return this;
  }

  #applyEffects(
    { replies, rows, announcements, changes, alarmAt }: OwnerEffects,
    call: number,
  ): OwnerOutcome {
    const [row] = rows.values();
    this.row = row ?? this.row;
    this.alarmAt = alarmAt ?? this.alarmAt;
    const reply = replies.find(({ calls }) => calls.includes(call))?.reply;
    return {
      reply,
      stored: row !== undefined,
      announcement: announcements[0],
      changes,
    };
  }

  /** Restarts the owner: it loses its memory and loads its row. */
  restart(): this {
    this.accounts = new Accounts();
    this.accounts.load(getAccountName({ rule: this.rule, key: buildLeaseRequest().key }), this.row);
    return this;
  }

  get account(): Account {
    const [account] = this.accounts.values();
    if (account === undefined) {
      throw new Error("the owner has no account");
    }
    return account;
  }

  /** Returns the account's status, as `inspect` reports it. */
  inspect(ms = 0): CommandResult {
    return inspectAccount(this.account, at(ms));
  }
}

/** Returns an entry for the `recent` field of a lease request. */
export const ago = (agoMs: number, cost: number) => ({ agoMs: durationMs(agoMs), cost });
