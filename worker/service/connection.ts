/** Finds the service binding, and applies `onFailure`. */
import { getTestHooks } from "../../platform/test-hooks.ts";
import { getNativeWorkers, loadWorkers } from "../../platform/workers.ts";
import { describeFailure, type Failure, SetupError } from "./failures.ts";
import type { LimiterService } from "./protocol.ts";

/** A failure is logged once. It has ended when no call has failed in that way for this long. */
const OUTAGE_GAP_MS = 60_000;

/** The `Retry-After` of a request that is rejected without the limiter. */
export const RETRY_SECONDS = 60;

const routesByBinding = new Map<string, Set<string>>();

export class Connection {
  /** The middlewares that have functions, as in `Entry.route`. The connections of one binding share them. */
  readonly routes: Set<string>;
  readonly #binding: string;
  readonly #failsOpen: boolean;
  readonly #ownEnv: object | undefined;
  #lastEnv: object | undefined;
  /** By the kind of failure, so that an outage does not hide a wrong setup. */
  readonly #failedAt = new Map<string, number>();

  /** @param ownEnv the option `env` */
  constructor(binding: string, failsOpen: boolean, ownEnv: object | undefined) {
    this.#binding = binding;
    this.#failsOpen = failsOpen;
    this.#ownEnv = ownEnv;
    this.routes = routesByBinding.get(binding) ?? new Set();
    routesByBinding.set(binding, this.routes);
  }

  /** @param env the bindings that a middleware was given */
  async findService(env?: object): Promise<LimiterService> {
    // The limiter's methods get no bindings, and a test may pass them only to the handler.
    this.#lastEnv = this.#ownEnv ?? env ?? this.#lastEnv;
    const hooks = getTestHooks();
    const bindings = this.#lastEnv ?? (hooks ? await loadWorkers() : getNativeWorkers())?.env;
    const service = Object(bindings)[this.#binding] ?? (await hooks?.getService?.());
    if (service === undefined) {
      throw new SetupError(`Add the service binding ${this.#binding}. In Node, pass env to connectLimiter`);
    }
    if (typeof service.exchange !== "function") {
      throw new SetupError(
        `${this.#binding} must be a service binding, in a Worker with the flag rpc or a compatibility date from 2024-04-03`,
      );
    }
    return service;
  }

  /** Logs why the limiter has not decided a request. Returns true if the request is allowed. */
  decideAfterFailure(error: unknown): boolean {
    const failure = describeFailure(error);
    this.#log(failure);
    return this.#failsOpen && failure.event !== "service-call-limit";
  }

  readonly report = (error: unknown): undefined => void this.#log(describeFailure(error));

  #log({ event, error, fix }: Failure): void {
    const kind = fix === undefined ? "outage" : event;
    if (Date.now() - (this.#failedAt.get(kind) ?? 0) > OUTAGE_GAP_MS) {
      console.error(JSON.stringify({ event, binding: this.#binding, error, fix }));
    }
    this.#failedAt.set(kind, Date.now());
  }
}
