/**
 * Draws the calls of one client. They depend only on the seed and on the model's state. A few calls are never drawn,
 * and a comment gives the reason for each.
 */
import { drawBelow, type Random } from "../../../../simulation/tools/random.ts";
import { ISOLATE_COUNT } from "./deployment.ts";
import type { Call, Interface } from "./interfaces.ts";
import { type Client, getEnd, HELD_RETRY_MS, Model, type Operation, type Seconds } from "./model.ts";
import { getMonthEnd, HOUR, MODEL_RULES, type RuleName } from "./rules.ts";

export const pick = <Item>(random: Random, items: readonly Item[]): Item =>
  items[drawBelow(random, items.length)] as Item;

const WEIGHTS: Readonly<Record<Operation["kind"], number>> = {
  limit: 14,
  peek: 3,
  reserve: 4,
  settle: 4,
  refund: 3,
  topUp: 1,
  setCount: 3,
  block: 2,
  unban: 3,
  reset: 3,
  override: 2,
  removeOverride: 2,
};
const KINDS = Object.entries(WEIGHTS).flatMap(([kind, weight]) =>
  Array<Operation["kind"]>(weight).fill(kind as never),
);

/** The clock moves in multiples of 20 minutes, so nothing with such a duration ends while calls are in progress. */
const DURATIONS: readonly Seconds[] = [600, 1_800, 7_800, 173_400, "forever"];

export class CallGenerator {
  readonly #random: Random;
  readonly #rule: RuleName;
  readonly #key: string;
  #lastId = 0;
  /** The cost of each isolate's last allowed request, which it may not have reported yet. */
  readonly #unreported = new Map<string, number>();
  #restarts = 0;
  /** When `limit` last allowed a request. */
  #allowedAt = 0;
  #waitedAt = 0;
  /** Expired reservations whose charge a refund may have removed. */
  readonly #refunded = new Set<number>();

  constructor(random: Random, rule: RuleName, key: string) {
    this.#random = random;
    this.#rule = rule;
    this.#key = key;
  }

  draw(client: Client): Call {
    const rule = this.#rule;
    const drawn = this.#pick<Interface>(["library", "middleware", "binding", "http"]);
    const operation = this.#drawOperation(client, drawn);
    if (this.#waitsForReservation(client, operation)) {
      if (this.#waitedAt === client.now) {
        return this.draw(client);
      }
      this.#waitedAt = client.now;
    }
    const isCounting = operation.kind === "limit" || operation.kind === "reserve";
    const via = drawn === "middleware" && operation.kind !== "limit" ? "library" : drawn;
    // Counting with the bare value of a header has its own counter, which released programs rely on.
    const key =
      rule === "keyed" && isCounting && via !== "middleware" ? `header:x-api-key=${this.#key}` : this.#key;
    return { via, isolate: drawBelow(this.#random, ISOLATE_COUNT), rule, key, operation };
  }

  /** An isolate that has restarted never reports its last request. */
  recordRestart(): void {
    this.#restarts += 1;
  }

  /** Takes note of a call's effect on the model. */
  record({ operation, isolate }: Call, before: Client, after: Client): void {
    const added = after.count - before.count;
    if (operation.kind === "limit" && added > 0) {
      this.#unreported.set(`${isolate} ${this.#restarts}`, added);
      this.#allowedAt = after.now;
    }
    if (operation.kind === "reset") {
      this.#unreported.clear();
    }
    if (added < 0) {
      for (const { id, isExpired } of after.reservations) {
        if (isExpired) {
          this.#refunded.add(id);
        }
      }
    }
  }

  #pick<Item>(items: readonly Item[]): Item {
    return pick(this.#random, items);
  }

  /** Such a request waits for several seconds before it is rejected, so a round has only one for each client. */
  #waitsForReservation(client: Client, operation: Operation): boolean {
    if (operation.kind !== "limit") {
      return false;
    }
    const model = new Model(MODEL_RULES[this.#rule], structuredClone(client), operation.plan);
    return model.apply(operation).decision?.retryAt === client.now + HELD_RETRY_MS;
  }

  /** Whether a refund reaches an unreported request depends on how fast its isolate responds. */
  #mayRefund({ count }: Client, amount: number): boolean {
    const unreported = [...this.#unreported.values()].reduce((sum, cost) => sum + cost, 0);
    return count === 0 || unreported === 0 || amount <= count - unreported;
  }

  #drawOperation(client: Client, via: Interface): Operation {
    const { limit, proLimit, kind: ruleKind } = MODEL_RULES[this.#rule];
    const isBanned = client.bannedUntil > client.now;
    const kind =
      isBanned && this.#random() < 0.4 ? this.#pick(["block", "unban"] as const) : this.#pick(KINDS);
    // A request that is allowed just before such a call can count after it; see docs/concepts/accuracy.md.
    const isClearing = kind === "reset" || kind === "setCount";
    if (isClearing && this.#allowedAt === client.now) {
      return this.#drawOperation(client, via);
    }
    const plan = proLimit !== undefined && this.#random() < 0.3 ? "pro" : undefined;
    const cost = ruleKind === "concurrent" ? 1 : this.#pick([1, 1, 1, 1, 2, 2, 3, 5, 20]);
    switch (kind) {
      case "limit": {
        if (via === "middleware" || this.#random() > 0.08) {
          return { kind, cost, plan };
        }
        return { kind, cost: this.#mayRefund(client, 1) ? this.#pick([0, -1]) : 0, plan };
      }
      case "peek":
        // Without a plan, `peek` uses that of the latest request, which `account-model.test.ts` covers.
        return { kind, cost, plan: proLimit === undefined ? plan : (plan ?? "free") };
      case "reserve":
        return { kind, cost, plan, id: ++this.#lastId };
      case "settle": {
        // An owner forgets an expired reservation after a day.
        const open = client.reservations.filter(
          ({ id, until }) => until > client.now - 20 * HOUR && !this.#refunded.has(id),
        );
        if (open.length === 0) {
          return this.#drawOperation(client, via);
        }
        const reservation = this.#pick(open);
        // A cost above the limit would be carried over to the next period, which the model does not cover.
        const used = client.reservations.reduce((sum, { cost }) => sum + cost, client.count);
        const highest = reservation.cost + Number(used < Math.min(limit, client.override?.limit ?? limit));
        return { kind, id: reservation.id, cost: this.#pick([undefined, 0, 1, highest]) };
      }
      case "refund":
      case "topUp":
      case "setCount": {
        const amount = this.#pick(kind === "setCount" ? [0, 2, limit] : [1, 3]);
        if (kind === "refund" && !this.#mayRefund(client, amount)) {
          return this.#drawOperation(client, via);
        }
        // An owner remembers an idempotency key for 35 days.
        const idempotencyKey =
          this.#random() < 0.5 ? `${kind} ${amount} ${getMonthEnd(client.now)}` : undefined;
        return { kind, amount, plan, idempotencyKey };
      }
      case "block":
      case "override": {
        const seconds = this.#pick(DURATIONS);
        const until = getEnd(client, seconds);
        const override = kind === "override" ? { limit: this.#pick([0, 3, 8, 8]), until } : client.override;
        // An owner's retry time overlooks that a higher limit ends during a ban.
        const bannedUntil = kind === "block" ? until : client.bannedUntil;
        if (override !== null && override.limit > limit && override.until <= bannedUntil) {
          return this.#drawOperation(client, via);
        }
        return kind === "block"
          ? { kind, seconds, replace: this.#random() < 0.3 }
          : { kind, limit: override?.limit ?? 0, seconds };
      }
      default:
        return { kind };
    }
  }
}
