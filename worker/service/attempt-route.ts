/**
 * The middleware that stands for an attempt in a limiter of version 0.9.0, which ignores `Entry.attempt`. Later
 * limiters ask for none of its tasks.
 */
import { LimiterError } from "../library/error.ts";
import type { LimitResult } from "../operations/result-types.ts";
import { toResponseHead } from "./encode.ts";
import type { RunTask, TaskResult } from "./protocol.ts";

/** The application has one function for each kind of task, so the index does not matter. */
const FUNCTION = { $: 0 };

export class AttemptRoute {
  /** The value of `Entry.route`. */
  readonly json: string;
  readonly #keys: Readonly<Record<string, unknown>>;
  #rejection: LimitResult | undefined;
  #hasUnsupportedKey = false;

  constructor(keys: unknown, request: Request) {
    this.#keys = Object(keys);

    const names = Object.keys(this.#keys).filter((name) => this.#keys[name] !== undefined);
    const keyed = names.filter((name) => this.#keys[name] !== request);
    const rules = Object.fromEntries(keyed.map((name) => [name, { key: FUNCTION }]));
    this.json = JSON.stringify([names, { rules, onDenied: FUNCTION }]);
  }

  readonly runTask: RunTask = async (task) => {
    if (task.kind === "function") {
      return this.#getKey(task.rule);
    }
    if (task.kind === "onDenied") {
      this.#rejection = task.result;
    }
    return { response: toResponseHead(new Response()) };
  };

  /** A key function can return neither a list nor a cost. A refusal keeps the work from running. */
  #getKey(rule: string): TaskResult {
    const key = this.#keys[rule];
    if (typeof key === "string" || Number.isFinite(key)) {
      return { value: key };
    }
    this.#hasUnsupportedKey = true;
    return { isRefused: true };
  }

  /** Returns the result that `onDenied` has received. Throws if a key has caused the rejection. */
  getRejection(): LimitResult | undefined {
    if (!this.#hasUnsupportedKey) {
      return this.#rejection;
    }
    throw new LimiterError("invalid-config", "attempt: upgrade the limiter's Worker to use such a key");
  }
}
