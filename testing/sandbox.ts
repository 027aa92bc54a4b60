/**
 * The Durable Objects of one test. Their names get a prefix, so a reset needs to delete nothing, and the late
 * background work of an earlier test cannot reach them.
 */
import type { Env } from "../platform/env.ts";
import { isWorkerd, pause } from "./native.ts";
import type { SimulatedOutage } from "./outage.ts";

type ObjectNamespace = Env["KEY_OWNER"];
type StubMethods = Readonly<Record<string, (...args: unknown[]) => Promise<unknown>>>;

/** A call that has no reply yet. */
interface PendingCall {
  readonly namespace: ObjectNamespace;
  readonly name: string;
}

const PREFIX = /^test-[\da-f-]{36}\//;

/** Older versions of workerd do not tell an object its name. In a test, objects share this module with their callers. */
const namesById = new Map<string, string>();

export const createPrefix = (): string => `test-${crypto.randomUUID()}/`;

/** Hides the prefix from an object, whose name determines its role. Returns the prefix. */
export function removePrefix(ctx: DurableObjectState): string {
  const { id } = ctx;
  const fullName = id.name ?? namesById.get(id.toString());
  const [prefix = ""] = PREFIX.exec(fullName ?? "") ?? [];
  const name = fullName?.slice(prefix.length);
  if (name !== id.name) {
    const value = {
      name,
      toString: () => id.toString(),
      equals: (other: DurableObjectId) => id.equals(other),
    };
    Object.defineProperty(ctx, "id", { value });
  }
  return prefix;
}

export class Sandbox {
  readonly prefix: string;
  /** The objects, if they are in memory. */
  memoryObjects: ObjectNamespace | undefined;
  outage: SimulatedOutage | undefined;
  readonly #pending = new Set<PendingCall>();
  /** The calls that opened a WebSocket, by the object's name. */
  readonly #connected = new Map<string, PendingCall>();
  #startedCalls = 0;

  constructor(prefix: string) {
    this.prefix = prefix;
  }

  /** Returns a namespace that adds the prefix to each name. */
  wrap(namespace: ObjectNamespace, caller: "worker" | "object"): ObjectNamespace {
    const wrapped: Pick<ObjectNamespace, "getByName" | "idFromName" | "jurisdiction"> = {
      getByName: (name, options) => {
        const stub = namespace.getByName(this.prefix + name, options) as object as StubMethods;
        if (isWorkerd) {
          namesById.set(String(stub.id), this.prefix + name);
        }
        const get =
          (_: object, method: string) =>
          (...args: unknown[]) =>
            this.#track({ namespace, name: this.prefix + name }, () => {
              if (caller === "worker") {
                this.outage?.failCall(method, args);
              }
              return stub[method]?.(...args);
            });
        return new Proxy({}, { get }) as ReturnType<ObjectNamespace["getByName"]>;
      },
      idFromName: (name) => namespace.idFromName(this.prefix + name),
      jurisdiction: (jurisdiction) => this.wrap(namespace.jurisdiction(jurisdiction), caller),
    };
    return wrapped as ObjectNamespace;
  }

  async #track(call: PendingCall, send: () => Promise<unknown> | undefined): Promise<unknown> {
    this.#pending.add(call);
    this.#startedCalls += 1;
    let reply: unknown;
    try {
      reply = await send();
      return reply;
    } finally {
      // Messages can be under way on a WebSocket at any time.
      if (reply instanceof Response && reply.webSocket) {
        this.#connected.set(call.name, call);
      }
      this.#pending.delete(call);
    }
  }

  /**
   * Waits until the calls, replies and messages that are under way have arrived. It cannot await the calls
   * themselves, because an object may hold one until time has passed. So it sends each object an empty
   * request, whose response comes after them.
   */
  async deliverCalls(): Promise<void> {
    for (let checked = -1; checked !== this.#startedCalls; await pause(0)) {
      checked = this.#startedCalls;
      const pings = [...this.#pending, ...this.#connected.values()].map(async ({ namespace, name }) =>
        (await namespace.getByName(name).fetch("https://object/")).text(),
      );
      await Promise.allSettled(pings);
    }
  }
}
