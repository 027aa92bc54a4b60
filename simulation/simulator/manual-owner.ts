/**
 * The owner of one client, for tests of queue slots and reservations. It has the core, a row and a manual clock, but no
 * network.
 */
import { Accounts, getAccountName } from "../../shared/owner/accounts.ts";
import type { CommandResult, QueueSlotResult } from "../../shared/protocol/command-result.ts";
import { type CommandAction, SLOT_WAIT_MAX } from "../../shared/protocol/commands.ts";
import type { RulePolicy } from "../../shared/protocol/policy.ts";
import { type DurationMs, durationMs, type EpochMs, epochMs, NEVER } from "../../shared/time.ts";
import { START } from "./world.ts";

const KEY = "0123456789abcdef0123456789abcdef";

export interface AcquireOptions {
  readonly cost?: number;
  readonly waitMs?: number;
  readonly waitedMs?: number;
}

export const formatTicket = (number: number): string => number.toString(16).padStart(16, "0");

export class ManualOwner {
  now: EpochMs = epochMs(START);
  /** The tickets that were granted a slot. */
  readonly grantedTickets: string[] = [];
  readonly #rule: RulePolicy;
  readonly #holdMs: DurationMs;
  #accounts = new Accounts();
  #row: Uint8Array | undefined;
  #callCount = 0;

  /** @param holdMs how long a slot is reserved */
  constructor(rule: RulePolicy, holdMs: DurationMs) {
    this.#rule = rule;
    this.#holdMs = holdMs;
  }

  execute(action: CommandAction): CommandResult {
    this.#callCount += 1;
    const call = { id: formatTicket(this.#callCount), sentAt: this.now };
    const command = { rule: this.#rule, key: KEY, action, call };
    if (this.#row !== undefined) {
      this.#accounts.load(getAccountName(command), this.#row);
    }
    const { reply, rows, grantedTickets } = this.#accounts.executeCommand(command, this.now);
    this.#apply(rows, grantedTickets);
    if (!("result" in reply)) {
      throw new Error(reply.error);
    }
    return reply.result;
  }

  #apply(rows: ReadonlyMap<string, Uint8Array>, tickets: readonly string[]): void {
    for (const row of rows.values()) {
      this.#row = row;
    }
    this.grantedTickets.push(...tickets);
  }

  acquire(
    ticket: number,
    { cost = 1, waitMs = 3_000, waitedMs = 0 }: AcquireOptions = {},
  ): QueueSlotResult | undefined {
    return this.execute({
      kind: "acquire",
      ticket: formatTicket(ticket),
      cost,
      holdMs: this.#holdMs,
      waitMs: durationMs(waitMs),
      waitedMs: durationMs(waitedMs),
      remainingMs: waitMs + waitedMs > 0 ? SLOT_WAIT_MAX : durationMs(0),
    }).turn;
  }

  settle(ticket: number, cost?: number): QueueSlotResult | undefined {
    return this.execute({ kind: "settle", ticket: formatTicket(ticket), ...(cost !== undefined && { cost }) })
      .turn;
  }

  get count(): number {
    return this.execute({ kind: "peek" }).count;
  }

  /** When the owner's next timer is due, or infinity if it has none. */
  get nextAt(): number {
    const { nextWakeAt: nextAt } = this.#accounts;
    return nextAt === NEVER ? Number.POSITIVE_INFINITY : Math.max(nextAt, this.now);
  }

  /** Advances the clock, and fires the owner's timers. */
  advance(ms: number): void {
    const until = this.now + ms;
    while (this.nextAt <= until) {
      this.now = epochMs(this.nextAt);
      const { rows, grantedTickets } = this.#accounts.servePending(this.now);
      this.#apply(rows, grantedTickets);
    }
    this.now = epochMs(until);
  }

  /** Restarts the owner, which then loads its row. */
  restart(): void {
    this.#accounts = new Accounts();
  }
}
