/** One isolate of the Worker. Each call from the test is a separate invocation, and awaiting it advances the clock. */

import type { KeyOwnerMethods, RegionHubMethods } from "../../../platform/object-methods.ts";
import type { Actor } from "../../../simulation/virtual-platform/clock.ts";
import type { Pop } from "../../../simulation/virtual-platform/places.ts";
import type { Platform } from "../../../simulation/virtual-platform/platform.ts";
import type { Driver } from "./driver.ts";
import { Invocation } from "./invocation.ts";
import type { Package } from "./package.ts";
import { receiveResponse } from "./response.ts";

export interface RequestOptions extends Omit<RequestInit, "cf"> {
  /** The client's IP address. With `null`, the request has none. */
  readonly ip?: string | null;
  /** Fields that are added to the POP's `request.cf`. */
  readonly cf?: object;
}

export interface LoadedWorker<W> {
  readonly worker: W;
  readonly onecount: Package;
  readonly env: Readonly<Record<string, unknown>>;
}

type Handler = { fetch(request: Request, env: object, ctx: ExecutionContext): Response | Promise<Response> };
type Methods = Record<string, (...args: unknown[]) => unknown>;

type Stub<T> = {
  readonly [Name in keyof T]: T[Name] extends (...args: infer Args) => infer Result
    ? (...args: Args) => Promise<Awaited<Result>>
    : never;
};

export class Isolate<W = unknown> implements Actor {
  readonly place: Pop;
  /** What the Worker's function returned. Use it inside `run`. */
  readonly worker: W;
  readonly env: Readonly<Record<string, unknown>>;
  readonly onecount: Package;
  hasEnded = false;
  /** The invocations that ended before their `waitUntil` work did. */
  cancelledInvocations = 0;
  /** The asynchronous methods of the Worker's `limiter`, called without a request as in a queue consumer. */
  readonly limiter: W extends { limiter: infer L } ? L : never;
  /** The `RateLimiter` entrypoint, as another Worker sees it through a service binding. */
  readonly service: InstanceType<Package["RateLimiter"]>;
  readonly #platform: Platform;
  readonly #driver: Driver;
  readonly #invocations = new Set<Invocation>();

  constructor(place: Pop, { worker, onecount, env }: LoadedWorker<W>, platform: Platform, driver: Driver) {
    this.place = place;
    this.worker = worker;
    this.env = env;
    this.onecount = onecount;
    this.#platform = platform;
    this.#driver = driver;
    this.limiter = this.#forwardMethods((name, args) =>
      ((worker as { limiter: Methods }).limiter[name] as Methods[string])(...args),
    );
    this.service = this.#forwardMethods(async (name, args, ctx) => {
      const entrypoint = new onecount.RateLimiter(ctx, env as never);
      return structuredClone(
        await Reflect.apply(Reflect.get(entrypoint, name), entrypoint, structuredClone(args)),
      );
    });
  }

  /** The invocations that have not ended, including those with only `waitUntil` work left. */
  get openInvocations(): number {
    return this.#invocations.size;
  }

  /** Runs a function as one invocation. */
  run<T>(handle: (worker: W, ctx: ExecutionContext) => T | Promise<T>): Promise<T> {
    return this.#invoke("A call", async (invocation, ctx) => {
      try {
        return await handle(this.worker, ctx);
      } finally {
        invocation.finishResponse();
      }
    });
  }

  /** Calls the methods of a Durable Object directly. */
  object<T = KeyOwnerMethods & RegionHubMethods>(name: string): Stub<T> {
    return this.#forwardMethods((method, args) =>
      this.#platform.env.KEY_OWNER.getByName(name)[method]?.(...args),
    );
  }

  /** Waits until the open invocations have ended, and returns how many milliseconds that took. */
  async drain(): Promise<number> {
    const { clock } = this.#platform;
    const since = clock.now;
    const ends = [...this.#invocations].map(
      (invocation) => new Promise<void>((resolve) => invocation.onEnd(resolve)),
    );
    await this.#driver.wait(Promise.all(ends), "drain()");
    return clock.now - since;
  }

  /** Creates a request as it arrives in this POP. The URL may be a path. */
  createRequest(input: string | URL | Request = "/", { ip, cf, ...init }: RequestOptions = {}): Request {
    const target = input instanceof Request ? input : new URL(input, "https://site.example").href;
    const request = new Request(target, { duplex: "half", ...init } as RequestInit);
    const { headers } = request;
    if (ip !== null) {
      headers.set("CF-Connecting-IP", ip ?? headers.get("CF-Connecting-IP") ?? "203.0.113.1");
    }
    const { colo, continent, latitude, longitude } = this.place;
    return Object.assign(request, {
      cf: { colo, continent, latitude: String(latitude), longitude: String(longitude), asn: 64_500, ...cf },
    });
  }

  /** Sends a request to the Worker's `fetch`. Aborting its signal or cancelling the body disconnects the client. */
  readonly fetch = (input: string | URL | Request = "/", options: RequestOptions = {}): Promise<Response> => {
    const { clock } = this.#platform;
    const clientSignal = options.signal ?? (input instanceof Request ? input.signal : undefined);
    if (clientSignal?.aborted) {
      return Promise.reject(clientSignal.reason);
    }
    const connection = new AbortController();
    const request = this.createRequest(input, { ...options, signal: connection.signal });
    return this.#invoke(`${request.method} ${request.url}`, async (invocation, ctx, reject) => {
      const disconnect = (): void => {
        if (!invocation.hasEnded) {
          clock.runAs(invocation, () => connection.abort(clientSignal?.reason));
        }
        invocation.finishResponse();
        reject(request.signal.reason);
      };
      if (clientSignal?.aborted) {
        disconnect();
      } else {
        clientSignal?.addEventListener("abort", disconnect);
      }
      try {
        const response = await (this.worker as Handler).fetch(request, this.env, ctx);
        return receiveResponse(response, invocation, this.#driver, connection.signal, disconnect);
      } catch (error) {
        invocation.finishResponse();
        throw error;
      }
    });
  };

  /** Ends the isolate without warning. Its open requests fail. */
  evict(): void {
    this.hasEnded = true;
    this.cancelInvocations();
  }

  /** Ends all invocations as the CPU limit does: no `finally` runs, and the isolate keeps its state. */
  cancelInvocations(): void {
    for (const invocation of this.#invocations) {
      invocation.end();
    }
  }

  #invoke<T>(
    description: string,
    handle: (invocation: Invocation, ctx: ExecutionContext, reject: (error: unknown) => void) => Promise<T>,
  ): Promise<T> {
    if (this.hasEnded) {
      return Promise.reject(new Error("The isolate was evicted"));
    }
    const { clock, onError } = this.#platform;
    const invocation = new Invocation(this, clock);
    const ctx = {
      waitUntil: (work: unknown) => invocation.waitUntil(Promise.resolve(work).catch(onError)),
      passThroughOnException: () => {},
    } as unknown as ExecutionContext;
    this.#invocations.add(invocation);
    const result = new Promise<T>((resolve, reject) => {
      invocation.onEnd(() => {
        this.#invocations.delete(invocation);
        if (invocation.hasPendingWork) {
          this.cancelledInvocations += 1;
        }
        if (!invocation.hasResponded) {
          reject(new Error(this.hasEnded ? "The isolate was evicted" : "The invocation was cancelled"));
        }
      });
      clock.at(clock.now, invocation, () => handle(invocation, ctx, reject).then(resolve, reject));
    });
    return this.#driver.wait(result, `${description} in ${this.place.colo}`);
  }

  #forwardMethods<T>(call: (name: string, args: unknown[], ctx: ExecutionContext) => unknown): T {
    const get = (_: object, name: string | symbol): unknown =>
      typeof name === "symbol" || name === "then" || name === "toJSON"
        ? undefined
        : (...args: unknown[]) => this.run((_, ctx) => call(name, args, ctx));
    return new Proxy({}, { get }) as T;
  }
}
