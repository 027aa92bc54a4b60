/** The yardstick: one Durable Object for each client, which decides every request. It shares no code with Onecount. */
import type { ObjectClass } from "../../../../simulation/virtual-platform/durable-object.ts";
import type { Platform } from "../../../../simulation/virtual-platform/platform.ts";
import type { MeteredStorage } from "../../../../simulation/virtual-platform/storage.ts";
import { Deployment, type Scope } from "../../support/deployment.ts";
import {
  type Case,
  type Exchange,
  getCapacity,
  getCost,
  getHandlerMs,
  getPeriod,
  type Rule,
  WINDOWS_MS,
} from "./case.ts";
import { runCase, type Worker } from "./send.ts";

interface Counter {
  /** The allowed requests, oldest first. */
  readonly log: { readonly at: number; readonly cost: number }[];
  running: number;
}

function getUsed(rule: Rule, { log, running }: Counter, now: number): number {
  const windowMs = WINDOWS_MS[rule.window];
  if (rule.algorithm === "concurrent") {
    return running;
  }
  if (rule.algorithm === "token-bucket") {
    // The level is scaled by the window, so that it stays an integer.
    let level = 0;
    for (const [index, { at, cost }] of log.entries()) {
      const refill = ((log[index + 1]?.at ?? now) - at) * rule.limit;
      level = Math.max(0, level + getCost(rule, cost) * windowMs - refill);
    }
    return level / windowMs;
  }
  return log
    .filter(({ at }) =>
      rule.algorithm === "fixed-window" ? getPeriod(rule, at) === getPeriod(rule, now) : now - at < windowMs,
    )
    .reduce((sum, { cost }) => sum + getCost(rule, cost), 0);
}

function createObjectClass(rules: readonly Rule[], now: () => number): ObjectClass {
  // The counters live beside the storage, so that a long log is not copied for each call. A write still takes its time.
  const counters = new Map<string, Counter>();
  return class {
    readonly #storage: MeteredStorage;
    readonly #counter: Counter;

    constructor({ id, storage }: { id: { name: string }; storage: MeteredStorage }) {
      this.#storage = storage;
      this.#counter = counters.get(id.name) ?? { log: [], running: 0 };
      counters.set(id.name, this.#counter);
    }

    take(cost: number): boolean {
      const at = now();
      if (rules.some((rule) => getUsed(rule, this.#counter, at) + getCost(rule, cost) > getCapacity(rule))) {
        return false;
      }
      this.#counter.log.push({ at, cost });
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
