/**
 * The payment system of a billing world. It sends top-ups, set counts and refunds, each with an idempotency key. Like a webhook, a call
 * is repeated until it gets a reply, and may also be delivered again: at once through another isolate, or many windows later.
 */
import type { Adjustment } from "../../../shared/protocol/commands.ts";
import { drawBelow, type Random } from "../../tools/random.ts";
import { pick } from "../plan.ts";
import type { World } from "../world.ts";
import type { Customers } from "./customers.ts";
import type { Operator } from "./operator.ts";
import { drawLimit, type LimitPlan } from "./plan.ts";

const PAYMENTS = 6;
/** A call without a reply is repeated after this time, and is attempted this often. */
const TIMEOUT_MS = 1_500;
const ATTEMPTS = 3;

export class Billing {
  readonly #world: World;
  readonly #operator: Operator;
  readonly #customers: Customers;
  readonly #random: Random;

  constructor(world: World, operator: Operator, customers: Customers, random: Random) {
    this.#world = world;
    this.#operator = operator;
    this.#customers = customers;
    this.#random = random;
  }

  schedule(plan: LimitPlan, from: number): void {
    const random = this.#random;
    const hasPeriods = plan.rules[0]?.algorithm === "fixed-window";
    const types = ["set-count", "refund", ...(hasPeriods ? (["top-up", "top-up"] as const) : [])] as const;
    for (let number = 0; number < PAYMENTS; number += 1) {
      const type = pick(random, types);
      // A count near the limit leaves no quota for the leases that isolates hold.
      const isNearLimit = type === "set-count" && random() < 0.5;
      const amount = isNearLimit
        ? pick(random, plan.rules).limit
        : plan.unit * (drawLimit(random) - (type === "set-count" ? 1 : 0));
      const action: Adjustment = { kind: "adjust", type, amount, id: number.toString(16).padStart(16, "0") };
      const client = pick(random, plan.clients);
      const at = from + random() * plan.lengthMs;
      const deliver = (time: number, adjustment = action): void => {
        this.#world.scheduler.at(time, () => this.#send(client, adjustment, ATTEMPTS));
      };
      deliver(at);
      for (let left = drawBelow(random, 3); left > 0; left -= 1) {
        deliver(at + random() * pick(random, [0, 50, plan.lengthMs]));
      }
      if (random() < 0.2) {
        deliver(at + random() * plan.lengthMs, { ...action, amount: amount + plan.unit });
      }
    }
  }

  #send(client: string, action: Adjustment, attempts: number): void {
    const [world, random] = [this.#world, this.#random];
    const isolate = pick(random, world.isolates);
    isolate.listen();
    if (isolate.unlimited) {
      return;
    }
    // A webhook does not always know the customer's plan.
    const index = random() < 0.5 ? 0 : this.#customers.choose(isolate, client).index;
    let hasReply = false;
    this.#operator.send(isolate, client, index, action, (reply) => {
      hasReply = typeof reply !== "string";
    });
    if (attempts > 1) {
      world.scheduler.after(TIMEOUT_MS, () => {
        if (!hasReply) {
          this.#send(client, action, attempts - 1);
        }
      });
    }
  }
}
