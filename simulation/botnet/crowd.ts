/** Runs many isolates on one hub in virtual time, and observes the hub and the clients that depend on it. */

import type { RegionMetrics } from "../../plugins/metrics/logic/region-metrics.ts";
import { createOnecount, type Limiter, type RuleOptions, type WorkerInstance } from "../bill/limiters.ts";
import { SECOND } from "../bill/traffic.ts";
import { seededRandom } from "../tools/random.ts";
import { sum } from "../tools/statistics.ts";
import type { Bundle } from "../virtual-platform/bundle.ts";
import type { Actor } from "../virtual-platform/clock.ts";
import type { VirtualObject } from "../virtual-platform/durable-object.ts";
import type { Faults } from "../virtual-platform/faults.ts";
import { POPS, type Pop } from "../virtual-platform/places.ts";
import { Platform } from "../virtual-platform/platform.ts";

/** The events per second that a Durable Object can handle. */
export const CAPACITY = 500;

export const PLACE = POPS[0] as Pop;
export const HUB = "weur";

/** A crowd's isolates start within the lifetime of one connection, so that they reconnect at different times. */
export const WARM_UP_MS = 27 * SECOND;

const MEASURED_SECONDS = 30;
const RULE: RuleOptions = { limit: 100, window: "1m" };

/** The first client number of each group. */
const [MOVERS, BANNED, VISITORS] = [1_000, 2_000, 5_000_000];

export type Isolate = Actor & WorkerInstance & { hasEnded?: boolean };

export interface Crowd {
  readonly isolates: number;
  /** One isolate in this many runs. The hub's capacity is divided by it, and so must its limits in the bundle be. */
  readonly scale: number;
  readonly hasDashboard?: boolean;
  readonly recordsUsage?: boolean;
}

/** Rates are multiplied by the scale. */
export interface CrowdResult {
  readonly reportsPerSecond: number;
  /** Also counts the opening and closing of connections, and announcements. */
  readonly hubEventsPerSecond: number;
  readonly falseRejections: number;
  /** The requests that are allowed two seconds after their client's ban. */
  readonly allowedAfterBan: number;
  /** The decisions that the metrics lack, once all connections have ended. */
  readonly missingCounts: number;
  readonly overloadWarnings: number;
}

/** Starts isolates that each get one request per second from a new client, until `lengthMs` after the warm-up. */
export function startCrowd(
  platform: Platform,
  limiter: Limiter,
  { count, lengthMs, rule = RULE }: { count: number; lengthMs: number; rule?: RuleOptions },
): { readonly isolates: readonly Isolate[]; readonly requests: number } {
  const { clock, onError } = platform;
  const random = seededRandom(count);
  let requests = 0;
  const isolates = Array.from({ length: count }, (_, index): Isolate => {
    const isolate = {
      place: PLACE,
      ...platform.load((globals) =>
        limiter.loadWorker(globals, platform, PLACE, { api: "middleware", rule }),
      ),
    };
    for (let at = (WARM_UP_MS * (index + random())) / count; at < WARM_UP_MS + lengthMs; at += SECOND) {
      const visit = { at, isolate: index, client: VISITORS + requests++ };
      clock.at(clock.now + at, isolate, () => isolate.handle(visit, () => {}).catch(onError));
    }
    return isolate;
  });
  return { isolates, requests };
}

/** Subscribes to the hub as the Worker of an open dashboard does. */
export function openDashboard({ clock, env, onError }: Platform): void {
  clock.at(clock.now, { place: PLACE }, () =>
    env.KEY_OWNER.getByName(HUB, { locationHint: HUB })
      .fetch?.("https://hub/live?news=1", { headers: { Upgrade: "websocket" } })
      .then((response) => (response as { webSocket: { accept(): void } }).webSocket.accept(), onError),
  );
}

export async function readMetrics({ clock, env, onError }: Platform): Promise<RegionMetrics> {
  let metrics: unknown;
  clock.at(clock.now, { place: PLACE }, async () => {
    metrics = await env.KEY_OWNER.getByName(HUB).metrics?.().catch(onError);
  });
  await clock.runUntil(clock.now + 2 * SECOND);
  return metrics as RegionMetrics;
}

export async function runCrowd(bundle: Bundle, crowd: Crowd): Promise<CrowdResult> {
  const { scale, hasDashboard, recordsUsage } = crowd;
  const limiter = createOnecount(bundle);
  let [reports, hubEvents] = [0, 0];
  const faults: Faults = {
    onMessage(_, object, method) {
      if ((object as VirtualObject).name !== HUB || method === "frame-out") {
        return undefined;
      }
      if (["frame-in", "report", "usage"].includes(method)) {
        reports += 1;
      }
      hubEvents += method === "connect" ? 2 : 1;
      return undefined;
    },
    getCapacity: (object) => CAPACITY / ((object as VirtualObject).role === "hub" ? scale : 1),
  };
  const platform = new Platform(1, limiter.loadObjectClass, { faults });
  const { clock, onError } = platform;
  const { isolates, requests } = startCrowd(platform, limiter, {
    count: crowd.isolates / scale,
    lengthMs: (MEASURED_SECONDS + 5) * SECOND,
    rule: { ...RULE, ...(recordsUsage && { usage: true }) },
  });
  await clock.runUntil(clock.now + WARM_UP_MS);

  const counts = { falseRejections: 0, allowedAfterBan: 0 };
  let sent = requests;
  function send(inMs: number, isolate: Isolate, client: number, fault: keyof typeof counts): void {
    sent += 1;
    clock.at(clock.now + inMs, isolate, async () => {
      const isAllowed = await isolate.handle({ at: inMs, isolate: 0, client }, () => {}).catch(onError);
      if (isAllowed !== (fault === "falseRejections")) {
        counts[fault] += 1;
      }
    });
  }
  const random = seededRandom(1);
  const draw = (): Isolate => isolates[Math.floor(random() * isolates.length)] as Isolate;
  for (let second = 0; second < MEASURED_SECONDS; second += 3) {
    // A mover takes a lease at one isolate, and uses nearly all of its remaining quota at another.
    const [first, next] = [draw(), draw()];
    for (let index = 0; index < 95; index++) {
      send(second * SECOND + 40 * index, index < 20 ? first : next, MOVERS + second, "falseRejections");
    }
    clock.at(clock.now + second * SECOND, first, () => first.ban?.(BANNED + second).catch(() => undefined));
    for (let index = 0; index < 5; index++) {
      send((second + 2) * SECOND, draw(), BANNED + second, "allowedAfterBan");
    }
  }
  if (hasDashboard) {
    openDashboard(platform);
  }
  [reports, hubEvents] = [0, 0];
  await clock.runUntil(clock.now + MEASURED_SECONDS * SECOND);
  const rates = {
    reportsPerSecond: (scale * reports) / MEASURED_SECONDS,
    hubEventsPerSecond: (scale * hubEvents) / MEASURED_SECONDS,
  };

  await clock.runUntil(clock.now + 5 * SECOND + WARM_UP_MS + SECOND);
  const { rules } = await readMetrics(platform);
  const error = platform.errors.find((one) => !Object(one).overloaded);
  if (error !== undefined) {
    throw error;
  }
  return {
    ...rates,
    ...counts,
    missingCounts: sent - sum(rules.flatMap((rule) => rule.counts)),
    overloadWarnings: platform.warnings["hub-overloaded"] ?? 0,
  };
}
