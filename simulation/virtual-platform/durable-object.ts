/**
 * One Durable Object in virtual time. It is billed as awake while an event, a timer or an outgoing call is pending. Its
 * instance is dropped after ten idle seconds, as on Cloudflare, but its storage and its WebSockets remain.
 */
import type { Actor } from "./clock.ts";
import type { Host } from "./faults.ts";
import { getRole, type Meter, type Role } from "./meter.ts";
import { getOneWayMs, type Place } from "./places.ts";
import { Connection, type ServerSocket } from "./socket.ts";
import { MeteredStorage } from "./storage.ts";

const HIBERNATE_AFTER_MS = 10_000;
/** The assumed times to handle an event and to make a write durable. */
const EVENT_MS = 1;
const WRITE_MS = 10;
/** An object with a limited capacity refuses events once this much work is queued. */
const QUEUE_MAX_MS = 1_000;
/** A failed alarm is repeated after this delay, which doubles each time. */
const ALARM_RETRY_MS = 2_000;
const ALARM_RETRIES = 6;

export type Instance = Readonly<Record<string, ((...args: unknown[]) => unknown) | undefined>>;
export type ObjectClass = new (ctx: never, env: object) => object;

export interface ObjectHost extends Host {
  readonly meter: Meter;
  /** Returns how long an instance takes to start. */
  drawStartMs(): number;
  createInstance(ctx: object): Instance;
}

/** The actor of an object's code until the next reset, which therefore stops its timers and calls. */
interface Incarnation extends Actor {
  /** For each event in progress, a function that fails it. */
  readonly events: Set<(error: Error) => void>;
}

export interface Delivery {
  /** Extra time on the way to the object. */
  readonly delayMs?: number | undefined;
  readonly replyDelayMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export const createOverloadError = (): Error =>
  Object.assign(new Error("Durable Object is overloaded. Requests queued for too long."), {
    overloaded: true,
  });

export const createResetError = (reason = "Durable Object reset because its code was updated."): Error =>
  Object.assign(new Error(reason), { durableObjectReset: true });

/** The rejection is handled only when it reaches the caller, which Node would report as too late. */
function rejectLater(error: Error): Promise<never> {
  const result = Promise.reject(error);
  result.catch(() => {});
  return result;
}

export class VirtualObject implements Actor {
  readonly place: Place;
  readonly name: string;
  readonly role: Role;
  readonly storage: MeteredStorage;
  readonly tagsByConnection = new Map<Connection, readonly string[]>();
  /** The sender of the event that is being handled. */
  #caller: Actor = this;
  readonly #host: ObjectHost;
  #incarnation: Incarnation;
  #changes: { readonly durableAt: number; revert(): void }[] = [];
  #queueEndsAt = 0;
  #instance: Instance | undefined;
  #holds = 0;
  #awakeSince = 0;
  #idleSince = 0;
  #readyAt = 0;
  #durableAt = 0;

  constructor(name: string, place: Place, host: ObjectHost) {
    this.place = place;
    this.name = name;
    this.role = getRole(name);
    this.#host = host;
    this.#incarnation = this.#createIncarnation();
    this.storage = new MeteredStorage({
      onRead: (rows) => {
        this.counts.rowsRead += rows;
      },
      onWrite: (rows) => {
        this.counts.rowsWritten += rows;
        if (rows > 0) {
          this.#durableAt = host.clock.now + WRITE_MS;
        }
      },
      onAlarmSet: (time) => {
        this.counts.alarmsSet += 1;
        this.#scheduleAlarm(time);
      },
      beforeChange: host.faults && ((revert) => this.#recordChange(revert)),
    });
  }

  get counts(): Meter[Role] {
    return this.#host.meter[this.role];
  }

  /** True while the object is billed for its duration. */
  get isAwake(): boolean {
    return this.#holds > 0;
  }

  /** When a message that is sent now passes the output gate. */
  get replyTime(): number {
    return Math.max(this.#host.clock.now + EVENT_MS, this.#durableAt);
  }

  hold(): void {
    if (this.#holds++ === 0) {
      this.#awakeSince = this.#host.clock.now;
    }
  }

  release(): void {
    if (this.#holds === 1) {
      this.meterAwakeTime();
    }
    this.#holds -= 1;
    this.#idleSince = this.#host.clock.now;
  }

  /** Adds the time for which the object has been awake so far. */
  meterAwakeTime(): void {
    if (this.#holds === 0) {
      return;
    }
    this.counts.awakeMs += this.#host.clock.now - this.#awakeSince;
    this.#awakeSince = this.#host.clock.now;
  }

  hibernateIfIdle(): void {
    if (this.#holds === 0 && this.#host.clock.now - this.#idleSince >= HIBERNATE_AFTER_MS) {
      this.#instance = undefined;
    }
  }

  /** Fails the events in progress, closes the sockets, stops the timers, and loses the writes that are not yet durable. */
  reset(error: Error = createResetError()): void {
    const ended = this.#incarnation;
    ended.hasEnded = true;
    this.#incarnation = this.#createIncarnation();
    this.#instance = undefined;
    this.meterAwakeTime();
    this.#holds = this.#durableAt = this.#queueEndsAt = 0;
    for (const { durableAt, revert } of this.#changes.splice(0).reverse()) {
      if (durableAt > this.#host.clock.now) {
        revert();
      }
    }
    if (this.storage.alarm !== null) {
      this.#scheduleAlarm(this.storage.alarm);
    }
    for (const connection of this.tagsByConnection.keys()) {
      connection.drop();
    }
    for (const fail of ended.events) {
      fail(error);
    }
  }

  /** Runs `send` once the writes so far are durable, unless the object is reset first. */
  passOutputGate(send: () => void): void {
    const { clock, faults } = this.#host;
    if (faults === undefined || this.#durableAt < clock.now) {
      send();
    } else {
      clock.at(this.#durableAt, clock.current, send);
    }
  }

  /** Sends an event from the running actor. Its result returns once the object's writes are durable. */
  send(
    onArrival: () => void,
    handle: (instance: Instance) => unknown,
    { delayMs = 0, replyDelayMs = 0, signal }: Delivery = {},
  ): Promise<unknown> {
    const { clock } = this.#host;
    const caller = clock.current;
    const oneWayMs = getOneWayMs(caller.place, this.place);
    caller.hold?.();
    return new Promise((resolve) => {
      let isPending = true;
      const settle = (result: Promise<unknown>): void => {
        if (!isPending) {
          return;
        }
        isPending = false;
        resolve(result);
        caller.release?.();
      };
      signal?.addEventListener("abort", () => settle(rejectLater(signal.reason)));
      if (caller.hasEnded || delayMs === Number.POSITIVE_INFINITY) {
        return;
      }
      const depart = (): void =>
        void clock.at(clock.now + oneWayMs + delayMs, this, () => {
          onArrival();
          this.#enqueue(caller, handle, (result) =>
            clock.at(clock.now + oneWayMs + replyDelayMs, caller, () => settle(result)),
          );
        });
      if (caller.parent instanceof VirtualObject) {
        caller.parent.passOutputGate(depart);
      } else {
        depart();
      }
    });
  }

  /** Creates a `WebSocketPair` between this object and the sender of the current event. */
  createSocketPair(): object {
    const { client, server } = new Connection(this.#caller, this, this.#host);
    return { 0: client, 1: server };
  }

  #createIncarnation(): Incarnation {
    const incarnation: Incarnation = {
      place: this.place,
      parent: this,
      events: new Set(),
      hold: () => incarnation.hasEnded || this.hold(),
      release: () => incarnation.hasEnded || this.release(),
    };
    return incarnation;
  }

  #recordChange(revert: () => void): void {
    const { now, current, isInTask } = this.#host.clock;
    // Rows that a test prepares are durable at once.
    if (!isInTask) {
      return;
    }
    if (current.hasEnded) {
      throw createResetError();
    }
    if ((this.#changes[0]?.durableAt ?? now) <= now) {
      this.#changes = this.#changes.filter(({ durableAt }) => durableAt > now);
    }
    this.#durableAt = now + WRITE_MS;
    this.#changes.push({ durableAt: this.#durableAt, revert });
  }

  #scheduleAlarm(time: number, retries = 0): void {
    const { clock, onError } = this.#host;
    clock.at(time, this, () => {
      if (this.storage.alarm !== time) {
        return;
      }
      this.storage.alarm = null;
      this.counts.alarmsFired += 1;
      const incarnation = this.#incarnation;
      const retry = (error: unknown): void => {
        if (!incarnation.hasEnded) {
          onError(error);
        }
        if (this.storage.alarm !== null || retries === ALARM_RETRIES) {
          return;
        }
        this.storage.alarm = Math.floor(clock.now) + ALARM_RETRY_MS * 2 ** retries;
        this.#scheduleAlarm(this.storage.alarm, retries + 1);
      };
      this.#dispatch(
        this,
        (instance) => instance.alarm?.(),
        (result) => void result.catch(retry),
      );
    });
  }

  #enqueue(
    caller: Actor,
    handle: (instance: Instance) => unknown,
    onDone: (result: Promise<unknown>) => void,
  ): void {
    const { clock, faults } = this.#host;
    const startAt = Math.max(clock.now, this.#queueEndsAt);
    if (startAt - clock.now > QUEUE_MAX_MS) {
      onDone(rejectLater(createOverloadError()));
    } else {
      this.#queueEndsAt = startAt + 1_000 / (faults?.getCapacity(this) ?? Number.POSITIVE_INFINITY);
      this.#dispatch(caller, handle, onDone, startAt);
    }
  }

  #dispatch(
    caller: Actor,
    handle: (instance: Instance) => unknown,
    onDone: (result: Promise<unknown>) => void,
    notBefore = 0,
  ): void {
    const { clock } = this.#host;
    const incarnation = this.#incarnation;
    const fail = (error: Error): void => onDone(rejectLater(error));
    incarnation.events.add(fail);
    this.hibernateIfIdle();
    this.hold();
    if (this.#instance === undefined) {
      this.#readyAt = clock.now + this.#host.drawStartMs();
      try {
        this.#instance = clock.runAs(incarnation, () => this.#host.createInstance(this.#createContext()));
      } catch (error) {
        this.reset(createResetError(String(error)));
        this.#host.onError(error);
        return;
      }
    }
    const instance = this.#instance;
    const start = (): void => {
      this.#caller = caller;
      const result = (async () => handle(instance))();
      const finish = (): void =>
        void clock.at(this.replyTime, incarnation, () => {
          incarnation.events.delete(fail);
          onDone(result);
          this.release();
        });
      result.then(finish, finish);
    };
    const startAt = Math.max(this.#readyAt, notBefore);
    if (startAt > clock.now) {
      clock.at(startAt, incarnation, start);
    } else {
      clock.runAs(incarnation, start);
    }
  }

  #createContext(): object {
    const incarnation = this.#incarnation;
    return {
      id: { name: this.name, toString: () => this.name },
      storage: this.storage,
      waitUntil: (work: unknown) =>
        void Promise.resolve(work).catch((error) => incarnation.hasEnded || this.#host.onError(error)),
      abort: (reason: string) => {
        const error = createResetError(reason);
        if (!incarnation.hasEnded) {
          this.reset(error);
        }
        throw error;
      },
      acceptWebSocket: ({ connection }: ServerSocket, tags: readonly string[] = []) =>
        this.tagsByConnection.set(connection, tags),
      getWebSockets: (tag?: string) =>
        [...this.tagsByConnection].flatMap(([{ server }, tags]) =>
          tag === undefined || tags.includes(tag) ? [server] : [],
        ),
    };
  }
}
