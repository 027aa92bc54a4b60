/** WebSockets between the limiter and a hub in the same process. */

type SocketListener = (event: { readonly data?: string | ArrayBuffer; readonly code?: number }) => void;

export class MemorySocket {
  /** The other end. A closed socket has none. */
  #peer: MemorySocket | undefined;
  readonly #listeners: (readonly [type: string, listener: SocketListener])[] = [];
  /** The events that arrived before `accept`, or `undefined` after it. */
  #held: (() => void)[] | undefined = [];
  #attachment: unknown = null;

  constructor(peer?: MemorySocket) {
    this.#peer = peer;
    if (peer !== undefined) {
      peer.#peer = this;
    }
  }

  get isOpen(): boolean {
    return this.#peer !== undefined;
  }

  addEventListener(type: string, listener: SocketListener): void {
    this.#listeners.push([type, listener]);
  }

  /** OPEN or CLOSED. */
  get readyState(): number {
    return this.#peer === undefined ? 3 : 1;
  }

  accept(): void {
    for (const dispatch of this.#held ?? []) {
      void Promise.resolve().then(dispatch);
    }
    this.#held = undefined;
  }

  send(message: string | Uint8Array): void {
    if (this.#peer === undefined) {
      throw new TypeError("the WebSocket is closed");
    }
    const data = typeof message === "string" ? message : new Uint8Array(message).buffer;
    this.#peer.#receive("message", { data });
  }

  close(code = 1005): void {
    const peer = this.#peer;
    if (peer === undefined) {
      return;
    }
    this.#peer = undefined;
    peer.#peer = undefined;
    peer.#receive("close", { code });
  }

  serializeAttachment(value: unknown): void {
    this.#attachment = structuredClone(value);
  }

  deserializeAttachment(): unknown {
    return structuredClone(this.#attachment);
  }

  #receive(type: string, event: Parameters<SocketListener>[0]): void {
    const dispatch = (): void => {
      for (const [wanted, listener] of this.#listeners) {
        if (wanted === type) {
          listener(event);
        }
      }
    };
    if (this.#held === undefined) {
      void Promise.resolve().then(dispatch);
    } else {
      this.#held.push(dispatch);
    }
  }
}

class MemorySocketPair {
  readonly 0 = new MemorySocket();
  readonly 1 = new MemorySocket(this[0]);
}

/**
 * Calls a handler that accepts a WebSocket synchronously. Node has no `WebSocketPair`, and its `Response`
 * refuses the status 101. Both globals are replaced only during the call, so the application never sees them.
 */
export function withWebSockets<Result>(handle: () => Result): Result {
  const { Response: NodeResponse } = globalThis as unknown as { Response: typeof Response };
  function createResponse(body: BodyInit | null, init: ResponseInit = {}): Response {
    const { status, webSocket, ...rest } = init;
    if (status !== 101) {
      return new NodeResponse(body, init);
    }
    return Object.defineProperties(new NodeResponse(null, rest), {
      status: { value: status },
      webSocket: { value: webSocket },
    });
  }
  Object.assign(globalThis, { Response: createResponse, WebSocketPair: MemorySocketPair });
  try {
    return handle();
  } finally {
    Object.assign(globalThis, { Response: NodeResponse });
    Reflect.deleteProperty(globalThis, "WebSocketPair");
  }
}
