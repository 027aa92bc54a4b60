/** The yardstick: one Durable Object for each client, which decides every request. It shares no code with Onecount. */
import { ExactCounter } from "../../../../simulation/replay/exact-counter.ts";
import type { ObjectClass } from "../../../../simulation/virtual-platform/durable-object.ts";
import type { Platform } from "../../../../simulation/virtual-platform/platform.ts";
import type { MeteredStorage } from "../../../../simulation/virtual-platform/storage.ts";
import { Deployment, type Scope } from "../../support/deployment.ts";
import { type Case, type Exchange, getCharge, getCost, getHandlerMs, type Rule } from "./case.ts";
import { runCase, type Worker } from "./send.ts";

interface Counter {
  /** One for each rule. */
  readonly exact: readonly ExactCounter[];
  running: number;
}

function createObjectClass(rules: readonly Rule[], now: () => number): ObjectClass {
  // The counters live beside the storage, so that a long log is not copied for each call. A write still takes its time.
  const counters = new Map<string, Counter>();
  return class {
    readonly #storage: MeteredStorage;
    readonly #counter: Counter;

    constructor({ id, storage }: { id: { name: string }; storage: MeteredStorage }) {
      this.#storage = storage;
      this.#counter = counters.get(id.name) ?? { exact: rules.map(() => new ExactCounter()), running: 0 };
      counters.set(id.name, this.#counter);
    }

    take(cost: number): boolean {
      const at = now();
      const parts = rules.map((rule, index) => ({ rule, exact: this.#counter.exact[index] as ExactCounter }));
      const fits = parts.every(({ rule, exact }) =>
        rule.algorithm === "concurrent"
          ? this.#counter.running + getCost(rule, cost) <= rule.limit
          : exact.fitsFrom(at, getCharge(rule, at), getCost(rule, cost)) <= at,
      );
      if (!fits) {
        return false;
      }

      for (const { rule, exact } of parts) {
        exact.admit(at, getCharge(rule, at), getCost(rule, cost));
      }
      this.#counter.running += 1;
      this.#storage.kv.put("counter", at);
      return true;
    }

    release(): void {
      this.#counter.running -= 1;
    }
  };
}

function createWorker({ env, sleep }: Scope, handlerMs: number): Worker {
  return {
    async handle({ client, cost }, _request, _ctx, onDecided) {
      const object = (env as Platform["env"]).KEY_OWNER.getByName(`key.${client}`);
      const isAllowed = (await object.take?.(cost)) === true;
      onDecided({ isAllowed, isFallback: false });
      if (!isAllowed || handlerMs === 0) {
        return;
      }
      await sleep(handlerMs);
      await object.release?.();
    },
  };
}

const EMPTY_BUNDLE = (): object => ({});

export function runPlain(testCase: Case): Promise<Exchange[]> {
  const worker = (scope: Scope): Worker => createWorker(scope, getHandlerMs(testCase));
  const objects = ({ now }: Scope) => ({ KeyOwner: createObjectClass(testCase.rules, now) });
  return runCase(new Deployment({ worker, objects }, EMPTY_BUNDLE), testCase);
}
