/** Measures the memory of each isolate of a cluster, over workerd's Chrome DevTools protocol. */
import { ClusterError } from "./error.ts";

/** A full garbage collection of a large heap takes tens of milliseconds, and much longer on a busy machine. */
const REPLY_TIMEOUT_MS = 30_000;

export interface HeapReading {
  /** The service that the isolate runs: `core`, `pop-LHR`. */
  readonly isolate: string;
  /** The bytes in use after a full garbage collection: V8's heap, embedder memory and array buffers. */
  readonly bytes: number;
}

/** The result of `Runtime.getHeapUsage`, in bytes. */
interface HeapUsage {
  readonly usedSize: number;
  readonly embedderHeapUsedSize?: number;
  readonly backingStorageSize?: number;
}

export class Heaps {
  readonly #sessions: readonly Session[];

  private constructor(sessions: readonly Session[]) {
    this.#sessions = sessions;
  }

  /**
   * Connects to every isolate. Rejects with `ClusterError` if that fails.
   * @param url a cluster's `inspectorUrl`
   */
  static async open(url: string): Promise<Heaps> {
    const listed = await fetch(`${url}/json`);
    const targets = (await listed.json()) as readonly { id: string; webSocketDebuggerUrl: string }[];
    return new Heaps(await Promise.all(targets.map((target) => Session.open(target))));
  }

  /** Returns one reading for each isolate. Garbage is collected first, so only reachable memory counts. */
  async read(): Promise<readonly HeapReading[]> {
    const readings: HeapReading[] = [];
    // The readings are sequential: all isolates share one thread, and none should wait for five collections.
    for (const session of this.#sessions) {
      await session.call("HeapProfiler.collectGarbage");
      const usage = (await session.call("Runtime.getHeapUsage")) as HeapUsage;
      const { usedSize, embedderHeapUsedSize = 0, backingStorageSize = 0 } = usage;
      readings.push({
        isolate: session.isolate,
        bytes: usedSize + embedderHeapUsedSize + backingStorageSize,
      });
    }
    return readings;
  }

  close(): void {
    for (const session of this.#sessions) {
      session.close();
    }
  }
}

interface Reply {
  readonly id?: number;
  readonly result?: unknown;
  readonly error?: { readonly message: string };
}

/** A DevTools connection to one isolate. */
export class Session {
  readonly isolate: string;
  readonly #socket: WebSocket;
  readonly #pending = new Map<number, (reply: Reply) => void>();
  #calls = 0;

  private constructor(isolate: string, socket: WebSocket) {
    this.isolate = isolate;
    this.#socket = socket;
    socket.addEventListener("message", ({ data }) => {
      const reply = JSON.parse(String(data)) as Reply;
      // Events have no id, and this session subscribes to none.
      if (reply.id !== undefined) {
        this.#settle(reply.id, reply);
      }
    });
    socket.addEventListener("close", () => {
      for (const id of this.#pending.keys()) {
        this.#settle(id, { error: { message: "the connection ended" } });
      }
    });
  }

  static async open({ id, webSocketDebuggerUrl }: { id: string; webSocketDebuggerUrl: string }) {
    const socket = new WebSocket(webSocketDebuggerUrl);
    await new Promise<void>((resolve, reject) => {
      socket.addEventListener("open", () => resolve());
      socket.addEventListener("error", () => reject(new ClusterError(`no DevTools connection to ${id}`)));
    });
    return new Session(id, socket);
  }

  async call(method: string, params: object = {}): Promise<unknown> {
    this.#calls += 1;
    const id = this.#calls;
    const replied = new Promise<Reply>((resolve) => this.#pending.set(id, resolve));
    const timer = setTimeout(() => this.#settle(id, { error: { message: "no reply" } }), REPLY_TIMEOUT_MS);
    if (this.#socket.readyState === WebSocket.OPEN) {
      this.#socket.send(JSON.stringify({ id, method, params }));
    } else {
      this.#settle(id, { error: { message: "the connection is closed" } });
    }
    const { error, result } = await replied;
    clearTimeout(timer);
    if (error !== undefined) {
      throw new ClusterError(`${method} of ${this.isolate}: ${error.message}`);
    }
    return result;
  }

  #settle(id: number, reply: Reply): void {
    this.#pending.get(id)?.(reply);
    this.#pending.delete(id);
  }

  close(): void {
    this.#socket.close();
  }
}
