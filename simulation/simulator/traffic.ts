/**
 * Draws the traffic of a planet run: a crowd of ordinary clients, and the four kinds of abuse that are hardest for a
 * distributed limiter to detect.
 */
import { drawBelow, type Random, seededRandom, seedFor, shuffled } from "../tools/random.ts";
import { zipf } from "./zipf.ts";

/**
 * - `crowd`: each client sends all its requests to one place. A few clients are busy, and most are quiet.
 * - `flash`: one client sends a burst to all places within seconds.
 * - `stuffing`: thousands of clients each try a few logins within a short time, at a handful of places.
 * - `thin`: a client sends to every place in turn, and rarely to the same one.
 * - `moving`: a client sends to one place for a few seconds, and then to a distant one.
 */
export const SHAPES = ["crowd", "flash", "stuffing", "thin", "moving"] as const;
export type Shape = (typeof SHAPES)[number];

/** The shares of all requests. The crowd has the rest. */
const SHARES = { flash: 0.1, stuffing: 0.01, thin: 0.1, moving: 0.1 } as const;
/**
 * The skew of the crowd. Zipf's law with exponents from 0.7 to 0.9 fits the clients of two real access logs best, once
 * their scanners are left out.
 */
const CROWD_EXPONENT = 0.8;
/** One in this many of the crowd's requests is a login. */
const CROWD_LOGIN_EVERY = 20;
/** A flash crowd starts at this fraction of the run. It lasts FLASH_MS, but at most 10 % of the run. */
const FLASH_START = 0.4;
const FLASH_MS = 10_000;
/** The logins per stuffing client (more if there are too few clients), and the number of places that they reach. */
const STUFFING_REQUESTS = 12;
const STUFFING_PLACES = 4;
/** The share of the stuffing clients that is active at any time. */
const STUFFING_AT_ONCE = 0.05;
/** A thin client reaches each place about once in this time. */
const THIN_ROUND_MS = 10_000;
/**
 * The number of places that a moving client visits, the length of each stay, and the mean time between its requests.
 */
const MOVING_PLACES = 8;
const MOVE_EVERY_MS = 5_000;
const MOVER_REQUEST_MS = 250;
/** The maximum share of stuffing clients, and of thin and moving clients. Each shape has at least one client. */
const STUFFED_MAX = 0.25;
const FEW_MAX = 0.01;

/** The two kinds of request: a page view and a login. */
export const PAGE = 0;
export const LOGIN = 1;

export interface TrafficRequest {
  /** The time since the start, in fractional milliseconds. */
  readonly at: number;
  /** The client's index. */
  readonly client: number;
  /** The index of the place, and of the isolate within that place. */
  readonly place: number;
  readonly isolate: number;
  readonly path: typeof PAGE | typeof LOGIN;
}

export interface TrafficOptions {
  /** The same seed gives the same traffic. */
  readonly seed: number;
  /** The number of places, and of isolates at each. */
  readonly places: number;
  readonly isolatesPerPlace: number;
  /** The total number of clients, at least 5. Some of them may send no request. */
  readonly clients: number;
  /** The exact number of requests. */
  readonly requests: number;
  readonly durationMs: number;
}

/** A shape's part of the traffic. */
export interface Part {
  /** The range of its client indexes, without `to`. The first client of the crowd is the busiest. */
  readonly clients: { readonly from: number; readonly to: number };
  readonly requests: number;
}

/** Generates all requests lazily, ordered by time from 0 to `durationMs`. */
export function planetTraffic(options: TrafficOptions): Iterable<TrafficRequest> {
  const parts = splitTraffic(options);
  const streams = SHAPES.filter((shape) => parts[shape].requests > 0).map((shape) => {
    const random = seededRandom(seedFor(options.seed, shape));
    return arrivals(options, shape, parts[shape], random);
  });
  return merge(streams);
}

/** Divides the clients and the requests among the shapes. */
export function splitTraffic({ clients, requests, places, durationMs }: TrafficOptions): Record<Shape, Part> {
  const count = (shape: keyof typeof SHARES): number => Math.floor(requests * SHARES[shape]);
  const [flash, stuffing, thin, moving] = [count("flash"), count("stuffing"), count("thin"), count("moving")];
  const atMost = (share: number, wanted: number): number =>
    Math.max(1, Math.min(Math.round(wanted), Math.floor(clients * share)));
  const [stuffed, thinned, movers] = [
    atMost(STUFFED_MAX, stuffing / STUFFING_REQUESTS),
    atMost(FEW_MAX, thin / (places * (durationMs / THIN_ROUND_MS))),
    atMost(FEW_MAX, moving / (durationMs / MOVER_REQUEST_MS)),
  ];
  let from = 0;
  const part = (size: number, of: number): Part => {
    from += size;
    return { clients: { from: from - size, to: from }, requests: of };
  };
  return {
    crowd: part(clients - 1 - stuffed - thinned - movers, requests - flash - stuffing - thin - moving),
    flash: part(1, flash),
    stuffing: part(stuffed, stuffing),
    thin: part(thinned, thin),
    moving: part(movers, moving),
  };
}

/** Generates a shape's requests as a Poisson process with a known number of arrivals. */
function* arrivals(
  options: TrafficOptions,
  shape: Shape,
  part: Part,
  random: Random,
): Generator<TrafficRequest> {
  const { durationMs, isolatesPerPlace } = options;
  const from = shape === "flash" ? durationMs * FLASH_START : 0;
  const to = shape === "flash" ? from + Math.min(FLASH_MS, durationMs / 10) : durationMs;
  const describe = DRAWERS[shape](options, part, random);
  let at = from;
  for (let left = part.requests; left > 0; left -= 1) {
    // The minimum of `left` uniform times in the remaining interval lies at the fraction 1 − u^(1/left) of it.
    at += (to - at) * -Math.expm1(Math.log(1 - random()) / left);
    const [client, place, path = PAGE] = describe(at);
    yield { at, client, place, isolate: drawBelow(random, isolatesPerPlace), path };
  }
}

/** Merges several streams by time. In a tie, the earlier stream comes first. */
export function* merge<One extends { readonly at: number }>(
  streams: readonly Iterator<One>[],
): Generator<One> {
  let heads = streams.map((stream) => ({ stream, next: stream.next() }));
  for (;;) {
    heads = heads.filter(({ next }) => next.done !== true);
    const [first] = heads;
    if (first === undefined) {
      return;
    }
    // With so few streams, a linear scan is as fast as a heap.
    const head = heads.reduce((one, other) => (other.next.value.at < one.next.value.at ? other : one), first);
    yield head.next.value;
    head.next = head.stream.next();
  }
}

/** Creates a function that draws the client, the place and the path of a request at a given time. */
type RequestDrawer = (
  options: TrafficOptions,
  part: Part,
  random: Random,
) => (at: number) => readonly [client: number, place: number, path?: typeof PAGE | typeof LOGIN];

const DRAWERS: Readonly<Record<Shape, RequestDrawer>> = {
  crowd({ places }, { clients: { from, to } }, random) {
    const homes = Int32Array.from({ length: to - from }, () => drawBelow(random, places));
    const rank = zipf(to - from, CROWD_EXPONENT, random);
    return () => {
      const client = rank();
      const path = drawBelow(random, CROWD_LOGIN_EVERY) === 0 ? LOGIN : PAGE;
      return [from + client, homes[client] as number, path];
    };
  },

  flash({ places }, { clients: { from } }, random) {
    return () => [from, drawBelow(random, places)];
  },

  stuffing({ places, durationMs }, { clients: { from, to } }, random) {
    // The attack moves through the clients, so that each is active for a short time.
    const atOnce = Math.ceil((to - from) * STUFFING_AT_ONCE);
    const apart = Math.max(1, Math.floor(places / STUFFING_PLACES));
    return (at) => {
      const first = Math.floor((at / durationMs) * (to - from - atOnce + 1));
      const client = from + first + drawBelow(random, atOnce);
      return [client, (client + apart * drawBelow(random, STUFFING_PLACES)) % places, LOGIN];
    };
  },

  thin({ places }, { clients: { from, to } }, random) {
    const route = shuffled([...Array(places).keys()], random);
    let sent = 0;
    return () => {
      const client = sent % (to - from);
      const visit = (sent - client) / (to - from);
      sent += 1;
      // Each client starts somewhere else on the same route.
      return [from + client, route[(visit + client) % places] as number];
    };
  },

  moving({ places }, { clients: { from, to } }, random) {
    const stops = Math.min(MOVING_PLACES, places);
    return (at) => {
      const client = drawBelow(random, to - from);
      const stop = (Math.floor(at / MOVE_EVERY_MS) + client) % stops;
      return [from + client, Math.floor((stop * places) / stops)];
    };
  },
};
