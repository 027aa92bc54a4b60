/** The payment system of a credit world. It buys credits, takes them back, refunds charges and makes reservations. */
import type { KeyHasher } from "../../../../shared/keys/key.ts";
import type { Adjustment, CommandAction, CommandResult } from "../../../../shared/protocol/commands.ts";
import type { RequestLimit } from "../../../../shared/protocol/limit.ts";
import { buildLimitFields } from "../../../../shared/rules/policy.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../../../shared/rules/window-alignment.ts";
import { durationMs, epochMs } from "../../../../shared/time.ts";
import { drawBelow, type Random } from "../../../tools/random.ts";
import { pick } from "../../plan.ts";
import type { World } from "../../world.ts";
import type { CreditChecker } from "./checker.ts";
import { type CreditPlan, ROUND } from "./plan.ts";

export class Payments {
  readonly #world: World;
  readonly #plan: CreditPlan;
  readonly #checker: CreditChecker;
  readonly #random: Random;
  readonly #sent: Adjustment[] = [];
  #tickets = 0;

  constructor(world: World, plan: CreditPlan, checker: CreditChecker, random: Random) {
    this.#world = world;
    this.#plan = plan;
    this.#checker = checker;
    this.#random = random;
  }

  /** Makes the call of the round that began at `from`. */
  call(from: number, limit: number): void {
    const random = this.#random;
    const { charges } = this.#checker;
    const purchases = this.#sent.filter(({ type }) => type === "add-credits");
    const kinds = ["buy", "buy", "take-back", "refund", "refund", "repeat", "reserve", "reserve"] as const;
    const kind = purchases.length === 0 ? "buy" : pick(random, kinds);
    if (kind === "reserve") {
      this.#reserve(from, limit);
    } else if (kind === "repeat") {
      this.#send(pick(random, this.#sent), "unknown");
    } else if (kind === "take-back") {
      this.#adjust({ ...pick(random, purchases), type: "remove-credits" });
    } else if (kind === "refund" && charges.length > 0) {
      const { cost, until } = pick(random, charges);
      this.#adjust({ type: "refund-charge", amount: cost, chargedAt: epochMs(Math.floor(until)) });
    } else {
      const expiresAt = epochMs(from + drawBelow(random, 4) * ROUND.lengthMs + ROUND.expiryAt);
      this.#adjust({
        type: "add-credits",
        amount: 5 + drawBelow(random, 60),
        ...(random() < 0.4 && { expiresAt }),
      });
    }
  }

  audit(limit: number): void {
    this.#send({ kind: "peek", cost: 1 }, limit);
  }

  #adjust(fields: Omit<Adjustment, "kind">): void {
    const action: Adjustment = { ...fields, kind: "adjust", id: toId(this.#sent.length) };
    this.#sent.push(action);
    this.#checker.expect(action);
    this.#world.tally.features[action.type as "add-credits" | "remove-credits" | "refund-charge"] += 1;
    this.#send(action, "unknown");
  }

  /** Settles in this round or in one of the next two, so that plans, periods and credits can end in between. */
  #reserve(from: number, limit: number): void {
    const { scheduler } = this.#world;
    const reserved = 1 + drawBelow(this.#random, 24);
    const [ticket, cost] = [toId(this.#tickets++), drawBelow(this.#random, reserved + 1)];
    const settleAt = from + drawBelow(this.#random, 3) * ROUND.lengthMs + ROUND.settleAt;
    const times = {
      waitedMs: durationMs(0),
      waitMs: durationMs(0),
      remainingMs: durationMs(0),
      holdMs: durationMs(60_000),
    };
    const settle = (): void =>
      this.#send({ kind: "settle", ticket, cost }, "unknown", ({ turn }) => {
        if (turn?.state === "settled") {
          this.#checker.charges.push({ cost, limit, from, until: scheduler.now, isSettlement: true });
        }
      });
    this.#send({ kind: "acquire", ticket, cost: reserved, ...times }, limit, ({ turn }) => {
      if (turn?.state === "held") {
        scheduler.at(Math.max(scheduler.now, settleAt), settle);
      } else {
        this.#send({ kind: "settle", ticket, cost: 0 }, "unknown");
      }
    });
  }

  #send(action: CommandAction, limit: RequestLimit, onResult?: (result: CommandResult) => void): void {
    const world = this.#world;
    const isolate = pick(this.#random, world.isolates);
    const rule = this.#plan.rules[0] as Rule;
    const hasher = world.hashers[0] as KeyHasher;
    const key = hasher.hash(this.#plan.clients[0] as string);
    const stated = buildLimitFields(rule, getWindowAlignment(rule, hasher.lo, isolate.now()), limit);
    world.observer.note(() => `${isolate.name} sends ${JSON.stringify(action)}`);
    world.send(isolate, rule, { ...stated, key, action }, (reply) => {
      if (typeof reply !== "string" && "result" in reply) {
        onResult?.(reply.result);
      }
    });
  }
}

const toId = (number: number): string => number.toString(16).padStart(16, "0");
