/** A hibernatable WebSocket between an actor and a Durable Object. Frames arrive in order, and none follows a lost one. */
import type { Actor } from "./clock.ts";
import { type Host, requireActor } from "./faults.ts";
import { getOneWayMs } from "./places.ts";
import { copy } from "./storage.ts";

const ABNORMAL_CLOSURE = 1006;

type Frame = string | Uint8Array;
type Listener = (event: object) => void;

interface SocketHandlers {
  webSocketMessage?(socket: ServerSocket, data: unknown): unknown;
  webSocketClose?(socket: ServerSocket, code: number): unknown;
}

/** What a connection needs of its Durable Object. */
interface SocketServer extends Actor {
  readonly tagsByConnection: Map<Connection, readonly string[]>;
  readonly counts: { messages: number };
  readonly replyTime: number;
  passOutputGate(send: () => void): void;
  send(
    onArrival: () => void,
    handle: (instance: SocketHandlers) => unknown,
    delivery: { delayMs: number },
  ): Promise<unknown>;
}

export interface ServerSocket {
  readonly connection: Connection;
  /** Always OPEN, because an object lists no other socket. */
  readonly readyState: 1;
  send(frame: Frame): void;
  close(code?: number): void;
  serializeAttachment(value: unknown): void;
  deserializeAttachment(): unknown;
}

const toEventData = (frame: Frame): unknown =>
  typeof frame === "string" ? frame : new Uint8Array(frame).buffer;

export class Connection {
  readonly #peer: Actor;
  readonly #object: SocketServer;
  readonly #host: Host;
  readonly #oneWayMs: number;
  readonly #listeners: (readonly [type: string, listener: Listener])[] = [];
  /** The events that wait for the client's `accept()`. */
  #unaccepted: (() => void)[] | undefined = [];
  #attachment: unknown = null;
  #isClientClosed = false;
  #isServerClosed = false;
  #lastArrival = 0;
  #lastDeparture = 0;

  constructor(peer: Actor, object: SocketServer, host: Host) {
    this.#peer = peer;
    this.#object = object;
    this.#host = host;
    this.#oneWayMs = getOneWayMs(peer.place, object.place);
    peer.onEnd?.(() => host.clock.runAs({ place: peer.place }, () => this.#closeClient(ABNORMAL_CLOSURE)));
  }

  readonly server: ServerSocket = {
    connection: this,
    readyState: 1,
    send: (frame) => {
      if (this.#peer.hasEnded) {
        return void this.#object.tagsByConnection.delete(this);
      }
      const data = toEventData(frame);
      const delayMs = this.#applyFault("frame-out", data);
      if (!this.#isServerClosed) {
        this.#sendToClient(delayMs, () => this.#isClientClosed || this.#emit("message", { data }));
      }
    },
    close: (code = 1005) => {
      if (this.#isServerClosed) {
        return;
      }
      this.#isServerClosed = true;
      this.#object.tagsByConnection.delete(this);
      this.#sendToClient(0, () => {
        this.#isClientClosed = true;
        this.#emit("close", { code });
      });
    },
    serializeAttachment: (value) => {
      this.#attachment = copy(value);
    },
    deserializeAttachment: () => copy(this.#attachment),
  };

  readonly client = {
    accept: (): void => {
      const { clock } = this.#host;
      for (const deliver of this.#unaccepted ?? []) {
        clock.at(clock.now, this.#peer, deliver);
      }
      this.#unaccepted = undefined;
    },
    addEventListener: (type: string, listener: Listener): void => void this.#listeners.push([type, listener]),
    send: (frame: Frame): void => {
      requireActor(this.#peer, this.#host);
      if (this.#isClientClosed) {
        throw new TypeError("Can't call WebSocket send() after close().");
      }
      const data = toEventData(frame);
      this.#sendToObject(
        this.#applyFault("frame-in", data),
        () => this.#object.counts.messages++,
        (instance) => instance.webSocketMessage?.(this.server, data),
      );
    },
    close: (code = 1005): void => {
      requireActor(this.#peer, this.#host);
      this.#closeClient(code);
    },
  };

  /** Ends the connection without a closing handshake. */
  drop(): void {
    this.#host.clock.runAs(this.#object, () => this.server.close(ABNORMAL_CLOSURE));
  }

  /** The close event wakes the object, but it is not billed as a request. */
  #closeClient(code: number): void {
    if (this.#isClientClosed) {
      return;
    }
    this.#isClientClosed = true;
    this.#sendToObject(
      0,
      () => this.#object.tagsByConnection.delete(this),
      (instance) => instance.webSocketClose?.(this.server, code),
    );
  }

  /** Returns the frame's extra delay. */
  #applyFault(direction: string, data: unknown): number {
    const fault = this.#host.faults?.onMessage(this.#peer, this.#object, direction, [data]);
    if (fault?.error !== undefined) {
      this.drop();
    }
    return fault?.delayMs ?? 0;
  }

  #emit(type: string, event: object): void {
    for (const [wanted, listener] of this.#listeners) {
      if (wanted === type) {
        listener(event);
      }
    }
  }

  #sendToClient(delayMs: number, deliver: () => void): void {
    const arrival = Math.max(this.#lastArrival, this.#object.replyTime + this.#oneWayMs + 0.01 + delayMs);
    this.#lastArrival = arrival;
    this.#object.passOutputGate(() =>
      this.#host.clock.at(arrival, this.#peer, () => this.#unaccepted?.push(deliver) ?? deliver()),
    );
  }

  #sendToObject(delayMs: number, onArrival: () => void, handle: (instance: SocketHandlers) => unknown): void {
    if (this.#isServerClosed) {
      return;
    }
    const { clock, onError } = this.#host;
    this.#lastDeparture = Math.max(this.#lastDeparture, clock.now + delayMs);
    const handleOrReport = async (instance: SocketHandlers): Promise<void> => {
      try {
        if (!this.#isServerClosed) {
          await handle(instance);
        }
      } catch (error) {
        if (!clock.current.hasEnded) {
          onError(error);
        }
      }
    };
    // The sender is not told if the object was overloaded or reset.
    this.#object
      .send(onArrival, handleOrReport, { delayMs: this.#lastDeparture - clock.now })
      .catch(() => {});
  }
}
