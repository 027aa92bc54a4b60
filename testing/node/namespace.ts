/** A namespace of Durable Objects in the memory of this process. */
import type { KeyOwnerClass } from "../../coordinator/compose.ts";
import type { Env, KeyOwnerObject } from "../../platform/env.ts";
import { clearRealTimeout, setRealTimeout } from "../native.ts";
import { type MemorySocket, withWebSockets } from "./sockets.ts";
import { MemoryStorage } from "./storage.ts";

/** Longer than any pause between two calls of one operation. */
const LINGER_MS = 1_000;

let pendingCalls = 0;
let keepAlive: ReturnType<typeof setTimeout> | undefined;

/**
 * The limiter's timers do not keep Node running, because the hub connection would delay its exit by 28 s.
 * This timer does so instead, during each call and shortly after it.
 */
function keepProcessAlive(): void {
  if (keepAlive !== undefined) {
    clearRealTimeout(keepAlive);
  }
  keepAlive = setRealTimeout(() => pendingCalls > 0 && keepProcessAlive(), LINGER_MS);
}

const createId = (name: string): object => ({ name, toString: () => name });

/** @param env the Worker's bindings, which its objects also get */
export function createMemoryNamespace(ObjectClass: KeyOwnerClass, env: Env): Env["KEY_OWNER"] {
  const objects = new Map<string, KeyOwnerObject>();

  function startObject(name: string): KeyOwnerObject {
    const sockets = new Map<MemorySocket, readonly string[]>();
    const ctx = {
      id: createId(name),
      storage: new MemoryStorage(),
      waitUntil: (work: Promise<unknown>) => void work.catch(console.error),
      abort(reason: string): never {
        objects.delete(name);
        throw new Error(reason);
      },
      acceptWebSocket(socket: MemorySocket & WebSocket, tags: readonly string[] = []): void {
        sockets.set(socket, tags);
        (socket as MemorySocket).addEventListener("message", ({ data = "" }) =>
          object.webSocketMessage(socket, data),
        );
        (socket as MemorySocket).addEventListener("close", ({ code = 1005 }) =>
          object.webSocketClose(socket, code),
        );
        socket.accept();
      },
      getWebSockets(tag?: string): MemorySocket[] {
        for (const socket of sockets.keys()) {
          if (!socket.isOpen) {
            sockets.delete(socket);
          }
        }
        return [...sockets].flatMap(([socket, tags]) =>
          tag === undefined || tags.includes(tag) ? socket : [],
        );
      },
    };
    const object = new ObjectClass(ctx as unknown as DurableObjectState, { ...env, KEY_OWNER: namespace });
    objects.set(name, object);
    return object;
  }

  async function call(name: string, method: string, args: unknown[]): Promise<unknown> {
    // As with RPC, the two sides share no data, and the object does not run within its caller.
    const input = await (method === "fetch"
      ? new Request(...(args as [string, RequestInit]))
      : structuredClone(args));
    const object = objects.get(name) ?? startObject(name);
    if (Array.isArray(input)) {
      return structuredClone(await Reflect.apply(Reflect.get(object, method), object, input));
    }
    return input.headers.has("Upgrade") ? withWebSockets(() => object.fetch(input)) : object.fetch(input);
  }

  const createMethod =
    (name: string, method: string) =>
    (...args: unknown[]): Promise<unknown> => {
      pendingCalls += 1;
      keepProcessAlive();
      return call(name, method, args).finally(() => {
        pendingCalls -= 1;
        keepProcessAlive();
      });
    };

  const namespace = {
    getByName: (name: string) => new Proxy({}, { get: (_, method) => createMethod(name, String(method)) }),
    idFromName: createId,
    jurisdiction: () => namespace,
  } as unknown as Env["KEY_OWNER"];
  return namespace;
}
