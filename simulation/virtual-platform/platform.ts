/**
 * The Workers platform in virtual time. It runs the package's real bundle, including its Durable Objects and plug-ins,
 * and meters what Cloudflare bills. A Durable Object is created at its location hint, or else next to its first caller.
 */
import { type Random, seededRandom, seedFor } from "../tools/random.ts";
import type { Globals } from "./bundle.ts";
import { type Actor, Clock } from "./clock.ts";
import {
  createResetError,
  type Instance,
  type ObjectClass,
  type ObjectHost,
  VirtualObject,
} from "./durable-object.ts";
import { createConnectionError, type Faults, requireActor } from "./faults.ts";
import { createCrypto, createTimeGlobals, HTTP_GLOBALS } from "./globals.ts";
import { createMeter, type Meter } from "./meter.ts";
import { findNearest, getHintedPlace, type Place, POPS, type Pop } from "./places.ts";
import { copy } from "./storage.ts";

/** Early in a month, so that no workload crosses the end of a monthly window. */
const START = Date.UTC(2027, 0, 5);

export type StartTimes = readonly [minMs: number, maxMs: number];

/** What a third party has measured on Cloudflare for a call to an object that has to start. */
export const SLOW_STARTS: StartTimes = [200, 400];

export type Stub = Readonly<Record<string, (...args: unknown[]) => Promise<unknown>>>;

interface FetchOptions {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly signal?: AbortSignal;
}

export interface PlatformOptions {
  /** Unix time in milliseconds. */
  readonly start?: number | undefined;
  /**
   * Decides what goes wrong. With it, an object's outgoing calls also wait at its output gate, and a reset loses the
   * writes that are not yet durable.
   */
  readonly faults?: Faults;
  /** Each start of an object, also after hibernation, draws its duration from this range. The default is 5 ms. */
  readonly objectStartMs?: StartTimes | undefined;
  /** An object without a location hint is created at the nearest of these places. By default, every place hosts objects. */
  readonly hosts?: readonly Place[];
}

type ObjectLoader = (globals: Globals, clock: Clock) => ObjectClass;

/** Node's `Response` refuses the status 101, and reads its body outside virtual time. */
class ObjectResponse {
  readonly status: number = 200;
  readonly #body: unknown;

  constructor(body: unknown, init: object = {}) {
    this.#body = body;
    Object.assign(this, init);
  }

  get ok(): boolean {
    return this.status === 200;
  }

  async arrayBuffer(): Promise<unknown> {
    return this.#body;
  }
}

export class Platform implements ObjectHost {
  readonly clock: Clock;
  readonly faults: Faults | undefined;
  readonly drawStartMs: () => number;
  meter: Meter = createMeter();
  /** How often each event was logged with `console.warn` or `console.error`. */
  readonly warnings: Record<string, number> = {};
  /** Errors that nothing caught. */
  readonly errors: unknown[] = [];
  readonly env = {
    KEY_SECRET: "c0ffee12345678900987654321eeff0c5a5b5c5d",
    KEY_OWNER: {
      getByName: (name: string, options?: { locationHint?: string }): Stub =>
        this.#createStub(name, options?.locationHint),
    },
  };
  readonly #objects = new Map<string, VirtualObject>();
  readonly #random: Random;
  readonly #hosts: readonly Place[];
  #createObject!: (ctx: object) => object;
  #isLoading = false;

  constructor(
    seed: number,
    loadObjectClass: ObjectLoader,
    { start = START, faults, hosts = [], objectStartMs: [minMs, maxMs] = [5, 5] }: PlatformOptions = {},
  ) {
    this.clock = new Clock(start, { place: POPS[0] as Pop });
    this.faults = faults;
    this.#hosts = hosts;
    this.#random = seededRandom(seed);
    const startRandom = seededRandom(seedFor(seed, "starts"));
    this.drawStartMs = () => minMs + startRandom() * (maxMs - minMs);
    this.deployObjects(loadObjectClass, this.env);
  }

  /** The objects that have been called so far. */
  get objects(): readonly VirtualObject[] {
    return [...this.#objects.values()];
  }

  readonly onError = (error: unknown): void => void this.errors.push(error);

  readonly waitUntil = (work: unknown): void => {
    const ended = Promise.resolve(work).catch(this.onError);
    this.clock.current.waitUntil?.(ended);
  };

  /** Resets all objects. They start again with this class and these variables, and keep their storage. */
  deployObjects(loadObjectClass: ObjectLoader, env: object): void {
    const Class = this.load(
      (globals) => loadObjectClass({ ...globals, Response: ObjectResponse }, this.clock),
      env,
    );
    this.#createObject = (ctx) => new Class(ctx as never, env);
    for (const object of this.#objects.values()) {
      object.reset();
    }
  }

  createInstance(ctx: object): Instance {
    return this.#createObject(ctx) as Instance;
  }

  /** Returns what was counted since the last call, and starts again at zero. */
  takeMeter(): Meter {
    for (const object of this.#objects.values()) {
      object.meterAwakeTime();
    }
    const { meter } = this;
    this.meter = createMeter();
    return meter;
  }

  /** Frees the instances of hibernated objects, which otherwise stay in memory until their next event. */
  freeMemory(): void {
    for (const object of this.#objects.values()) {
      object.hibernateIfIdle();
    }
  }

  /** Runs the top level of a new isolate. As on Cloudflare, the time is 0 there, and random values are refused. */
  load<T>(
    evaluate: (globals: Globals) => T,
    env: object = this.env,
    clockOffsetMs: number | (() => number) = 0,
  ): T {
    const getOffsetMs = typeof clockOffsetMs === "number" ? () => clockOffsetMs : clockOffsetMs;
    this.#isLoading = true;
    try {
      return evaluate(this.#createGlobals(env, getOffsetMs));
    } finally {
      this.#isLoading = false;
    }
  }

  #createGlobals(env: object, getOffsetMs: () => number): Globals {
    const { clock, waitUntil } = this;
    const random = this.#random;
    const warn = (line: unknown): void => {
      const text = typeof line === "string" ? line : JSON.stringify(line);
      const event = /"event":"([^"]+)/.exec(text)?.[1] ?? text;
      this.warnings[event] = (this.warnings[event] ?? 0) + 1;
      if (event === "broken-invariant") {
        this.onError(new Error(text));
      }
    };
    class Entrypoint {
      constructor(ctx: object, env: object) {
        Object.assign(this, { ctx, env });
      }
    }
    return {
      require: () => ({
        DurableObject: Entrypoint,
        WorkerEntrypoint: Entrypoint,
        env,
        exports: {},
        waitUntil,
      }),
      ...HTTP_GLOBALS,
      ...createTimeGlobals(clock, () => (this.#isLoading ? 0 : Math.floor(clock.now + getOffsetMs()))),
      WebSocketPair: new Proxy(Object, {
        construct: () => (clock.current.parent as VirtualObject).createSocketPair(),
      }),
      console: { log: () => {}, info: () => {}, warn, error: warn },
      crypto: createCrypto(random, () => this.#isLoading),
      fetch: () => Promise.reject(createConnectionError()),
      virtualRandom: random,
    };
  }

  #getObject(name: string, locationHint: string | undefined): VirtualObject {
    const known = this.#objects.get(name);
    if (known !== undefined) {
      return known;
    }
    const caller = this.clock.current.place;
    const place =
      locationHint === undefined
        ? (findNearest(caller, this.#hosts) ?? caller)
        : getHintedPlace(locationHint);
    const object = new VirtualObject(name, place, this);
    this.#objects.set(name, object);
    return object;
  }

  #createStub(name: string, locationHint: string | undefined): Stub {
    const { clock, faults } = this;
    const creator = clock.current;
    /** As on Cloudflare, a stub stays broken once its object has been reset after its first call. */
    let resetError: Error | undefined;
    let connected: Actor | undefined;
    /** @param method `undefined` for a WebSocket upgrade */
    const call = (
      method: string | undefined,
      args: readonly unknown[],
      handle: (instance: Instance) => unknown,
      signal?: AbortSignal,
    ): Promise<unknown> => {
      requireActor(creator, this);
      if (connected?.hasEnded) {
        resetError ??= createResetError();
      }
      if (resetError !== undefined) {
        return Promise.reject(resetError);
      }
      const object = this.#getObject(name, locationHint);
      const { error, delayMs, replyDelayMs, losesReply } =
        faults?.onMessage(creator, object, method ?? "connect", args) ?? {};
      const count = (): void => {
        const { counts } = object;
        if (method === undefined) {
          counts.connections += 1;
        } else {
          counts.calls += 1;
          counts.callsByMethod[method] = (counts.callsByMethod[method] ?? 0) + 1;
        }
      };
      if (Object(error).durableObjectReset) {
        resetError = error;
      }
      if (error !== undefined) {
        // A pending call keeps its caller awake, but does not count as one of its timers.
        const actor = clock.current;
        actor.hold?.();
        return new Promise((_, reject) =>
          clock.at(clock.now + Math.trunc(1 + (delayMs ?? 0)), actor, () => {
            reject(error);
            actor.release?.();
          }),
        );
      }
      const connect = (instance: Instance): unknown => {
        connected ??= clock.current;
        return handle(instance);
      };
      const reply = object.send(count, connect, { delayMs, replyDelayMs, signal });
      reply.catch((cause) => {
        if (cause?.durableObjectReset) {
          resetError = cause;
        }
      });
      return losesReply ? reply.then(() => Promise.reject(createConnectionError())) : reply;
    };
    const fetch = (url: string, { method = "GET", headers = {}, body, signal }: FetchOptions = {}) => {
      const bytes = copy(body);
      const request = {
        url,
        method,
        headers: new Map(Object.entries(headers)),
        arrayBuffer: async () => bytes,
      };
      const path = headers.Upgrade === undefined ? url.slice(url.lastIndexOf("/") + 1) : undefined;
      return call(path, [bytes ?? url], (instance) => instance.fetch?.(request), signal);
    };
    const bindMethod =
      (method: string) =>
      (...args: unknown[]) => {
        const sent = copy(args);
        return call(method, sent, async (instance) => {
          try {
            if (instance[method] === undefined) {
              throw new TypeError(`The RPC receiver does not implement the method "${method}".`);
            }
            return copy(await instance[method](...sent));
          } catch (error) {
            throw Object.assign(structuredClone(error) as Error, error, { remote: true });
          }
        });
      };
    return new Proxy(
      {},
      { get: (_, key) => (key === "then" ? undefined : key === "fetch" ? fetch : bindMethod(String(key))) },
    );
  }
}
