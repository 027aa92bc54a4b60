/**
 * The invariants of credits. Where nothing is lost, the balance and the remaining quota equal those of `Wallet` after every round, and no
 * request is allowed beyond them or rejected within them. Under faults, the balance never exceeds what was bought and not spent.
 */
import { FOREVER } from "../../../../shared/forever.ts";
import type { Decision } from "../../../../shared/isolate/decision.ts";
import type { Accounts } from "../../../../shared/owner/accounts.ts";
import type { ActionByKind, Adjustment, CommandResult } from "../../../../shared/protocol/commands.ts";
import type { LeaseRequest } from "../../../../shared/protocol/messages.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import type { Report } from "../../checks/checker.ts";
import { Observer } from "../../observer.ts";
import type { ExecutedCommand, Owner } from "../../owner.ts";
import type { Request } from "../../request.ts";
import type { World } from "../../world.ts";
import type { CreditPlan } from "./plan.ts";
import { Wallet } from "./wallet.ts";

/** An owner dates a reported request late, by the time that the report was in flight. */
const REPORT_MS = 500;

export interface Charge {
  readonly cost: number;
  readonly limit: number;
  readonly from: number;
  readonly until: number;
  /** The wallets book a settlement when its command is executed. */
  readonly isSettlement?: true;
}

export class CreditChecker extends Observer {
  /** The allowed requests and the settlements. */
  readonly charges: Charge[] = [];
  readonly #world: World;
  readonly #plan: CreditPlan;
  readonly #report: Report;
  /** A request at the end of a period can count in either period, so several wallets may be right. */
  #wallets = [new Wallet()];
  /** The number of charges that the wallets have. */
  #booked = 0;
  #rejections: Charge[] = [];
  /** By period: the last limit that has reached the owner since the last booking. Its request may be decided later. */
  readonly #receivedLimits = new Map<number, number>();
  readonly #applied = new Set<string | undefined>();
  /** Under faults: the credits that were sent or refunded, minus those that were taken back for sure. */
  #maxFunds = 0;

  constructor(world: World, plan: CreditPlan, report: Report) {
    super();
    this.#world = world;
    this.#plan = plan;
    this.#report = report;
  }

  #getPeriod(time: number): number {
    return Math.floor(time / (this.#plan.rules[0] as Rule).window);
  }

  /** Call this once for each adjustment, before it is sent. */
  expect({ type, amount }: Adjustment): void {
    if (type !== "remove-credits") {
      this.#maxFunds += amount;
    }
  }

  override onDecision({ cost, limit, at }: Request, { admitted }: Decision): void {
    const request = { cost, limit: limit as number, from: at, until: this.#world.scheduler.now };
    (admitted ? this.charges : this.#rejections).push(request);
  }

  override onLeaseRequestsReceived(_accounts: Accounts, leaseRequests: readonly LeaseRequest[]): void {
    const period = this.#getPeriod(this.#world.scheduler.now);
    for (const { codeLimit } of leaseRequests) {
      if (typeof codeLimit === "number") {
        this.#receivedLimits.set(period, codeLimit);
      }
    }
  }

  override onCommandDurable(
    _owner: Owner,
    { command: { action, codeLimit }, reply, at }: ExecutedCommand,
  ): void {
    if ("error" in reply) {
      return;
    }
    if (this.#plan.isExact) {
      this.#bookCharges(at);
    }
    if (action.kind === "peek") {
      this.#audit(reply.result, codeLimit as number, at);
    }
    if (action.kind === "acquire" && this.#plan.isExact) {
      this.#reserve(action, reply.result, codeLimit as number, at);
    }
    if (action.kind === "settle") {
      for (const wallet of this.#wallets) {
        wallet.settle(action.ticket, action.cost as number, this.#getPeriod(at), at);
      }
    }
    if (action.kind !== "adjust" || this.#applied.has(action.id)) {
      return;
    }
    this.#applied.add(action.id);
    const { type, amount, expiresAt = FOREVER, chargedAt = at } = action;
    if (type === "remove-credits" && expiresAt === FOREVER) {
      this.#maxFunds -= amount;
    }
    for (const wallet of this.#wallets) {
      if (type === "add-credits") {
        wallet.add(amount, expiresAt);
      } else if (type === "refund-charge") {
        wallet.refund(amount, this.#getPeriod(chargedAt), at);
      } else if (expiresAt > at) {
        wallet.takeBack(amount, expiresAt);
      }
    }
  }

  #reserve(
    { ticket, cost }: ActionByKind<"acquire">,
    { turn }: CommandResult,
    limit: number,
    now: number,
  ): void {
    if (turn?.state === "waits") {
      return;
    }
    const isHeld = turn?.state === "held";
    this.#wallets = this.#wallets.filter(
      (wallet) => wallet.reserve(ticket, cost, this.#getPeriod(now), limit) === isHeld,
    );
    if (this.#wallets.length === 0) {
      this.#report("credits", `a reservation of ${cost} was wrongly ${isHeld ? "granted" : "rejected"}`);
    }
  }

  /** Books the charges since the last call of the API. They have one limit, and lie in at most two periods. */
  #bookCharges(now: number): void {
    const [charges, rejections] = [
      this.charges.slice(this.#booked).filter(({ isSettlement }) => !isSettlement),
      this.#rejections,
    ];
    [this.#booked, this.#rejections] = [this.charges.length, []];
    const all = [...charges, ...rejections];
    const [first] = all;
    if (first !== undefined) {
      const last = this.#getPeriod(now);
      const startedInPreviousPeriod =
        this.#receivedLimits.get(last - 1) === first.limit ||
        all.some(({ until }) => this.#getPeriod(until) < last);
      const wallets = this.#wallets.flatMap((wallet) =>
        listSplits(charges, (time) => this.#getPeriod(time) < last).flatMap(([before, after]) => {
          const copy = wallet.copy();
          copy.expire(first.from);
          if (before > 0 || startedInPreviousPeriod) {
            copy.setLimit(last - 1, first.limit);
          }
          copy.setLimit(last, first.limit);
          const fits = copy.charge(before, last - 1, first.limit) && copy.charge(after, last, first.limit);
          const hadQuota = ({ cost, from }: Charge): boolean =>
            this.#getPeriod(from - REPORT_MS) === last && cost <= copy.getRemaining(last, first.limit);
          return fits && !rejections.some(hadQuota) ? [copy] : [];
        }),
      );
      if (wallets.length === 0) {
        this.#report(
          "credits",
          `under a limit of ${first.limit} and with a balance of ${this.#wallets[0]?.balance}, the costs ${charges.map(({ cost }) => cost)} were allowed and ${rejections.map(({ cost }) => cost)} rejected`,
        );
      }
      this.#wallets = wallets;
    }
    this.#receivedLimits.clear();
    for (const wallet of this.#wallets) {
      wallet.expire(now);
    }
  }

  #audit({ credits = 0, remaining }: CommandResult, limit: number, now: number): void {
    if (!this.#plan.isExact) {
      const max = this.charges.reduce(
        (rest, { cost, until }) => (until < now ? rest - cost : rest),
        this.#maxFunds,
      );
      if (credits > max) {
        this.#report("credits", `the balance is ${credits}, but at most ${max} credits are unspent`);
      }
      return;
    }
    const describe = (wallet: Wallet): string =>
      `${wallet.balance} credits and ${wallet.getRemaining(this.#getPeriod(now), limit)} remaining`;
    const found = `${credits} credits and ${remaining} remaining`;
    const matching = this.#wallets.filter((wallet) => describe(wallet) === found);
    if (matching.length === 0) {
      this.#report(
        "credits",
        `the owner has ${found}, instead of ${[...new Set(this.#wallets.map(describe))].join(", or ")}`,
      );
    }
    this.#wallets = matching;
  }
}

/** Lists the ways in which the total cost can be divided between the previous period and the current one. */
function listSplits(
  charges: readonly Charge[],
  isPrevious: (time: number) => boolean,
): readonly (readonly [before: number, after: number])[] {
  let [sums, total] = [[0], 0];
  for (const { cost, from, until } of charges) {
    const options = [...(isPrevious(from) ? [cost] : []), ...(isPrevious(until + REPORT_MS) ? [] : [0])];
    sums = [...new Set(sums.flatMap((sum) => options.map((option) => sum + option)))];
    total += cost;
  }
  return sums.map((before) => [before, total - before]);
}
