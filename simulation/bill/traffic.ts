/** The requests of the bill's workloads. Arrivals are random, and the same for the same seed. */
import type { LogEntry } from "../../cli/traffic/logs/entry.ts";
import { drawBelow, type Random } from "../tools/random.ts";

export const SECOND = 1_000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

export interface Visit {
  /** Milliseconds since the start of the workload. */
  readonly at: number;
  readonly client: number;
  readonly isolate: number;
  /** The cost, if it is not the usual one. */
  readonly cost?: number;
  /** How long the handler takes. */
  readonly handlerMs?: number;
  readonly status?: number;
  /** Set for a call of a customer under the rule `customers`, which only a site with `view` has. */
  readonly customer?: number;
  /** The Worker's code bans the client during this request. */
  readonly isBanned?: boolean;
}

export type Traffic = (random: Random, isolates: number) => readonly Visit[];

interface SteadyOptions {
  readonly clients: number;
  /** The average time between two requests of one client. */
  readonly everyMs: number;
  readonly lengthMs: number;
  /** The shortest and the longest time that the handler takes. */
  readonly handlerMs?: readonly [number, number];
}

/** Poisson arrivals. Each request goes to a random isolate. */
export const steady =
  ({ clients, everyMs, lengthMs, handlerMs }: SteadyOptions): Traffic =>
  (random, isolates) => {
    const drawGap = (): number => (-Math.log(1 - random()) * everyMs) / clients;
    const visits: Visit[] = [];
    for (let at = drawGap(); at < lengthMs; at += drawGap()) {
      visits.push({
        at,
        client: drawBelow(random, clients),
        isolate: drawBelow(random, isolates),
        ...(handlerMs && { handlerMs: handlerMs[0] + random() * (handlerMs[1] - handlerMs[0]) }),
      });
    }
    return visits;
  };

/**
 * 85 % of the clients try once, 12 % two or three times, and 3 % ten times without success. Attempts are 15 to 45 s
 * apart, and a client stays with one isolate.
 */
export const logins =
  (clients: number, lengthMs: number): Traffic =>
  (random, isolates) =>
    Array.from({ length: clients }, (_, client) => {
      const kind = random();
      const attempts = kind < 0.85 ? 1 : kind < 0.97 ? 2 + drawBelow(random, 2) : 10;
      const isolate = drawBelow(random, isolates);
      let at = random() * lengthMs;
      return Array.from({ length: attempts }, (_, attempt) => {
        at += (15 + 30 * random()) * SECOND;
        return { at, client, isolate, status: attempts < 10 && attempt === attempts - 1 ? 204 : 401 };
      });
    }).flat();

/**
 * Half of the clients send one request, and the others 2 to 20 to one isolate. Three of four gaps are those of a loading
 * page, 150 ms on average. The others are pauses of 30 s on average.
 */
export const browsing =
  (clients: number, lengthMs: number): Traffic =>
  (random, isolates) =>
    Array.from({ length: clients }, (_, client) => {
      const requests = random() < 0.5 ? 1 : 2 + drawBelow(random, 19);
      const isolate = drawBelow(random, isolates);
      let at = random() * lengthMs;
      return Array.from({ length: requests }, () => {
        const factor = -Math.log(1 - random());
        at += random() < 0.75 ? 50 + 100 * factor : 30 * SECOND * factor;
        return { at, client, isolate };
      });
    }).flat();

/** Each client sends one request. */
export const crowd =
  (clients: number, lengthMs: number): Traffic =>
  (random, isolates) =>
    Array.from({ length: clients }, (_, client) => ({
      at: random() * lengthMs,
      client,
      isolate: client % isolates,
    }));

interface LogOptions {
  /** Cuts the log into parts of this length, and sends them all at once with separate clients, to get a busier site. */
  readonly foldMs?: number;
  /** Repeats the log with other clients at other times, or cuts it off, to get this many requests. */
  readonly requests?: number;
  /** The number of isolates that each client reaches. */
  readonly spread?: number;
}

export const fromLog =
  (entries: readonly LogEntry[], options: LogOptions = {}): Traffic =>
  (random, isolates) => {
    const start = entries.reduce((first, { at }) => Math.min(first, at), Number.POSITIVE_INFINITY);
    const end = entries.reduce((last, { at }) => Math.max(last, at), 0) + SECOND;
    const { foldMs = end - start, requests = entries.length, spread = 1 } = options;
    const copies = Math.ceil(requests / entries.length);
    const clients = new Map<string, { readonly client: number; readonly home: number }>();
    return Array.from({ length: requests }, (_, index) => {
      const entry = entries[index % entries.length] as LogEntry;
      const copy = Math.floor(index / entries.length);
      const at = entry.at - start + (entry.wholeSecond ? random() * SECOND : 0);
      const name = `${copy} ${Math.floor(at / foldMs)} ${entry.client}`;
      const known = clients.getOrInsertComputed(name, () => ({
        client: clients.size,
        home: drawBelow(random, isolates),
      }));
      return {
        at: (at + (copy * foldMs) / copies) % foldMs,
        client: known.client,
        isolate: (known.home + drawBelow(random, spread)) % isolates,
      };
    });
  };
