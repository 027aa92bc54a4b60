/**
 * Runs the package's real code, in several isolates and with its Durable Objects, in virtual time.
 *
 *     const site = await deploy({ rules: { api: { match: { path: "/**" }, limit: 2, window: "1m" } } });
 *     const [london, paris] = site.startIsolates(2);
 *     await london.fetch("/", { ip: "203.0.113.7" });
 *     const heal = site.network.cut({ from: "CDG", to: "owner" });
 *     await paris.limiter.limit("api", "ann");
 *     await site.advance(MINUTE);
 *
 * The clock moves only while a call, a response body or `advance` is pending, so every run is the same. An uncaught
 * error in a Worker or an object fails the test.
 *
 * Warning: functions that a test writes see Node's real `Date` and `setTimeout`. Use `now` and `sleep` of `Scope`.
 */
import { onTestFinished } from "vitest";
import type { RuleDefinition } from "../../../presets/library.ts";
import type { Bundle, Globals } from "../../../simulation/virtual-platform/bundle.ts";
import { type ObjectClass, VirtualObject } from "../../../simulation/virtual-platform/durable-object.ts";
import { createConnectionError } from "../../../simulation/virtual-platform/faults.ts";
import { getRole } from "../../../simulation/virtual-platform/meter.ts";
import { POPS, type Pop } from "../../../simulation/virtual-platform/places.ts";
import { Platform, type PlatformOptions } from "../../../simulation/virtual-platform/platform.ts";
import { Driver } from "./driver.ts";
import { Isolate, type LoadedWorker } from "./isolate.ts";
import { isSelected, Network, type Selector } from "./network.ts";
import { type Code, getBundle, type Package } from "./package.ts";
import { SEED } from "./seed.ts";

export { DAY, HOUR, MINUTE, SECOND } from "../../../simulation/bill/traffic.ts";
export {
  createOverloadError,
  createResetError,
} from "../../../simulation/virtual-platform/durable-object.ts";
export type { Isolate } from "./isolate.ts";

/** What the top level of a Worker can use: its isolate's own copy of the package, its variables, and virtual time. */
export type Scope = Package & {
  readonly env: Readonly<Record<string, unknown>>;
  /** The option `rules`. */
  readonly rules: Rules;
  now(): number;
  sleep(ms: number): Promise<void>;
};

export type Rules = Readonly<Record<string, RuleDefinition>>;

/** The option `rules` and the HTTP API, in front of a handler that responds with "ok". */
function createDefaultWorker({ createLimiter, load, rules }: Scope) {
  const limiter = createLimiter({ rules, plugins: [load("api").api] });
  return { limiter, fetch: limiter.protect(() => new Response("ok")).fetch };
}

export type DefaultWorker = ReturnType<typeof createDefaultWorker>;

export interface WorkerOptions<W> {
  /**
   * The Worker's top level, which runs once in each isolate. It returns `fetch`, `limiter` or whatever else the test
   * needs. The default is the default export of `program`, or else `createDefaultWorker`.
   */
  readonly worker?: (scope: Scope) => W;
  readonly rules?: Rules;
  /** Variables, secrets and bindings. They are added to the earlier ones, at first `KEY_SECRET` and `KEY_OWNER`. */
  readonly env?: object;
}

export interface Version<W> extends WorkerOptions<W>, Code {
  /** Returns the Durable Object classes. The default is those of `program`, or else those of `onecount`. */
  readonly objects?: (scope: Scope) => { readonly KeyOwner: unknown; readonly RegionHub?: unknown };
  /** Binds `REGION_HUB`. Otherwise objects of `KeyOwner` serve as hubs. */
  readonly hasHubClass?: boolean;
  /** Answers the global `fetch` of Workers and objects. Without it, such a request fails. */
  readonly fetch?: (request: Request) => Response | Promise<Response>;
}

export interface DeploymentOptions<W> extends Version<W>, Pick<PlatformOptions, "objectStartMs"> {
  /** An ISO date, or Unix time in milliseconds. The default is 2027-01-05. */
  readonly start?: string | number;
  /** Selects the latencies and random numbers. The default is the variable `SEED`, or 1. */
  readonly seed?: number;
}

export interface IsolateOptions<W> extends WorkerOptions<W> {
  /** How far the isolate's clock is ahead. A function is called whenever the isolate reads its clock. */
  readonly clockOffsetMs?: number | (() => number);
}

type Tuple<T, N extends number, Items extends T[] = []> = number extends N
  ? T[]
  : Items["length"] extends N
    ? Items
    : Items["length"] extends 8
      ? [...Items, ...T[]]
      : Tuple<T, N, [...Items, T]>;

/** Deploys a Worker for the current test. */
export async function deploy<W = DefaultWorker>(options: DeploymentOptions<W> = {}): Promise<Deployment<W>> {
  const deployment = new Deployment(options, await getBundle(options));
  onTestFinished(() => deployment.close());
  return deployment;
}

export class Deployment<W = DefaultWorker> {
  readonly platform: Platform;
  readonly network: Network;
  /** Everything that Workers and objects wrote to the console. */
  readonly lines: { readonly level: string; readonly text: string }[] = [];
  readonly #driver: Driver;
  readonly #isolates: Isolate[] = [];
  /** Node stops forwarding the signal of a request that it has collected. */
  readonly #openRequests = new Set<Request>();
  readonly #seed: number;
  #version: Version<W>;
  #bundle: Bundle;

  /** A test calls `deploy`. Code outside a test passes the result of `getBundle`, and calls `close` at the end. */
  constructor({ seed = SEED, start, objectStartMs, ...version }: DeploymentOptions<W>, bundle: Bundle) {
    this.network = new Network(
      () => this.now,
      (error) => this.platform.onError(error),
    );
    this.platform = new Platform(seed, () => Object, {
      start: typeof start === "string" ? Date.parse(start) : start,
      faults: this.network,
      objectStartMs,
    });
    this.#driver = new Driver(this.platform);
    this.#seed = seed;
    this.#version = version;
    this.#bundle = bundle;
    this.#deployObjects(version, bundle);
  }

  /** Unix time in milliseconds. */
  get now(): number {
    return Math.floor(this.platform.clock.now);
  }

  /** @param pop `LHR`, `CDG`, `ORD`, `NRT`, or any other place */
  startIsolate<Own = W>(pop: string | Pop = "LHR", options: IsolateOptions<Own> = {}): Isolate<Own> {
    const place = typeof pop === "string" ? POPS.find(({ colo }) => colo === pop) : pop;
    if (place === undefined) {
      throw new Error(`There is no POP ${pop}`);
    }
    const version = this.#changeVersion<Own>(options);
    const env = this.#createEnv(version);
    const loadWorker = (globals: Globals): LoadedWorker<Own> => {
      const scope = this.#createScope(version, this.#bundle, globals, env);
      const worker = version.worker
        ? version.worker(scope)
        : (scope.load("program").default ?? createDefaultWorker(scope));
      return { worker: worker as Own, onecount: scope, env };
    };
    const loaded = this.platform.load(loadWorker, env, options.clockOffsetMs);
    const isolate = new Isolate(place, loaded, this.platform, this.#driver);
    this.#isolates.push(isolate as Isolate);
    return isolate;
  }

  /** Starts isolates in LHR, CDG, ORD and NRT in turn. */
  startIsolates<N extends number>(count: N, options?: IsolateOptions<W>): Tuple<Isolate<W>, N> {
    const start = (_: unknown, index: number) => this.startIsolate(POPS[index % POPS.length], options);
    return Array.from({ length: count }, start) as Tuple<Isolate<W>, N>;
  }

  /** Lets time pass. Idle time costs nothing. */
  advance(ms: number): Promise<void> {
    return this.#driver.wait(this.platform.clock.sleep(ms), "advance()", ms);
  }

  advanceTo(time: string | number): Promise<void> {
    return this.advance(new Date(time).getTime() - this.platform.clock.now);
  }

  /** Advances the clock until a promise of the test settles, such as one that a handler resolves. */
  waitFor<T>(promise: Promise<T>): Promise<T> {
    return this.#driver.wait(promise, "waitFor()");
  }

  /** Changes the given options, evicts all isolates and resets all objects. Only the storage remains. */
  async redeploy(changes: Version<W> = {}): Promise<void> {
    await this.redeployWorkers(changes);
    this.evictIsolates();
    this.#deployObjects(this.#version, this.#bundle);
  }

  /** Changes the options for isolates that start from now on. Running isolates and the objects keep their version. */
  async redeployWorkers(changes: Version<W>): Promise<void> {
    this.#version = this.#changeVersion(changes);
    this.#bundle = await this.#driver.pauseFor(getBundle(this.#version));
  }

  /** Resets all objects. They then run the Workers' version with these changes. */
  async redeployObjects(changes: Version<W> = {}): Promise<void> {
    const version = this.#changeVersion(changes);
    this.#deployObjects(version, await this.#driver.pauseFor(getBundle(version)));
  }

  evictIsolates(selector?: Selector): void {
    for (const isolate of this.#isolates) {
      if (isSelected(isolate, selector)) {
        isolate.evict();
      }
    }
  }

  /** Lists the objects that have been called. Each has `name`, `isAwake`, `storage.rows` and `storage.alarm`. */
  objects(selector?: Selector): readonly VirtualObject[] {
    return this.platform.objects.filter((object) => isSelected(object, selector));
  }

  /** Pending calls fail, sockets close, timers stop, and writes that are not yet durable are lost. */
  resetObjects(selector?: Selector): void {
    for (const object of this.objects(selector)) {
      object.reset();
    }
  }

  /** Returns the JSON log lines, of all events or of one. */
  logs(event?: string): Record<string, unknown>[] {
    return this.lines
      .filter(({ text }) => text.startsWith("{"))
      .map(({ text }) => JSON.parse(text))
      .filter((line) => event === undefined || line.event === event);
  }

  /** Returns the uncaught errors so far, which then no longer fail the test. */
  takeErrors(): unknown[] {
    return this.platform.errors.splice(0);
  }

  /** Stops the clock, and throws the first uncaught error, or the first fault that an owner has logged. */
  close(): void {
    this.#driver.stop();
    const errors = [
      ...this.takeErrors(),
      ...["broken-invariant", "unreadable-row"]
        .flatMap((event) => this.logs(event))
        .map((line) => new Error(JSON.stringify(line))),
    ];
    if (errors.length > 0) {
      throw errors[0];
    }
  }

  #changeVersion<Own>(changes: Version<Own>): Version<Own> {
    return { ...this.#version, ...changes, env: { ...this.#version.env, ...changes.env } } as Version<Own>;
  }

  #createEnv({ env, hasHubClass }: Version<unknown>): Scope["env"] {
    const { KEY_SECRET, KEY_OWNER } = this.platform.env;
    // An object's id is its name here. As on Cloudflare, the id from which the secret is derived differs between namespaces.
    const idFromName = (name: string): string =>
      name.includes("KEY_SECRET") ? `${this.#seed} ${name}` : name;
    const namespace = { ...KEY_OWNER, idFromName, jurisdiction: () => namespace };
    return { KEY_SECRET, KEY_OWNER: namespace, ...(hasHubClass && { REGION_HUB: namespace }), ...env };
  }

  #deployObjects(version: Version<W>, bundle: Bundle): void {
    const env = this.#createEnv(version);
    this.platform.deployObjects((globals) => {
      const scope = this.#createScope(version, bundle, globals, env);
      const { KeyOwner, RegionHub } = version.objects?.(scope) ?? { ...scope, ...scope.load("program") };
      const getClass = (name: string) =>
        version.hasHubClass && getRole(name) === "hub" ? RegionHub : KeyOwner;
      return new Proxy(Object, {
        construct: (_, args) => Reflect.construct(getClass(args[0].id.name) as ObjectClass, args),
      });
    }, env);
  }

  #createScope(
    { rules = {}, fetch }: Version<unknown>,
    bundle: Bundle,
    globals: Globals,
    env: Scope["env"],
  ): Scope {
    const { clock, onError } = this.platform;
    const write =
      (level: string) =>
      (...parts: unknown[]) =>
        this.lines.push({ level, text: parts.map(formatLogPart).join(" ") });
    const setTimeout = (run: () => void, ms?: number): unknown => {
      if (clock.isInTask) {
        return clock.setTimeout(run, ms);
      }
      const error = new Error(
        "The Worker's code was called outside an invocation. Wrap the call in isolate.run().",
      );
      onError(error);
      throw error;
    };
    const onecount = bundle({
      ...globals,
      setTimeout,
      console: Object.fromEntries(
        ["debug", "log", "info", "warn", "error"].map((level) => [level, write(level)]),
      ),
      fetch: (input: RequestInfo, init?: RequestInit) => this.#fetch(fetch, new Request(input, init)),
    }) as Package;
    const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
    return { ...onecount, env, rules, now: globals.virtualNow as () => number, sleep };
  }

  #fetch(respond: Version<unknown>["fetch"], request: Request): Promise<Response> {
    if (respond === undefined) {
      return Promise.reject(createConnectionError());
    }
    const caller = this.platform.clock.current;
    caller.hold?.();
    this.#openRequests.add(request);
    return new Promise<Response>((resolve, reject) => {
      request.signal.addEventListener("abort", () => reject(request.signal.reason));
      const send = (): void => void Promise.resolve(request).then(respond).then(resolve, reject);
      if (caller.parent instanceof VirtualObject) {
        caller.parent.passOutputGate(send);
      } else {
        send();
      }
    }).finally(() => {
      this.#openRequests.delete(request);
      caller.release?.();
    });
  }
}

const formatLogPart = (part: unknown): string =>
  typeof part === "object" && !(part instanceof Error) ? JSON.stringify(part) : String(part);
