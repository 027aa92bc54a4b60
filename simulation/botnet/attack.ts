/** Runs a botnet against the package's bundle in virtual time, and observes the hubs and the other clients meanwhile. */

import { type Application, createOnecount } from "../bill/limiters.ts";
import { SECOND } from "../bill/traffic.ts";
import type { Bundle } from "../virtual-platform/bundle.ts";
import type { Actor } from "../virtual-platform/clock.ts";
import type { VirtualObject } from "../virtual-platform/durable-object.ts";
import type { Faults } from "../virtual-platform/faults.ts";
import { Platform } from "../virtual-platform/platform.ts";
import {
  CAPACITY,
  HUB,
  type Isolate,
  openDashboard,
  PLACE,
  readMetrics,
  startCrowd,
  WARM_UP_MS,
} from "./crowd.ts";

export interface Attack extends Pick<Application, "rule" | "secondRule"> {
  /** This many new bots start each second. */
  readonly botsPerSecond: number;
  /** A bot uses up its limit with this many requests, and then sends one more. */
  readonly requestsPerBot: number;
  readonly isolatesPerBot: number;
  /** The measurements of the steady state start after this time. */
  readonly onsetSeconds: number;
  readonly seconds: number;
  /** One bot in this many runs. The hubs' capacity is divided by it, and so must their limits in the bundle be. */
  readonly scale: number;
  /** How long after the attack quiet clients are expected to be decided locally again. */
  readonly recoveryMs: number;
  /** A dashboard is open, and this many more isolates in the region report to it. */
  readonly watchedIsolates?: number;
}

/** Rates and sizes are multiplied by the scale. */
export interface AttackResult {
  readonly peakHubEventsPerSecond: number;
  readonly steadyHubEventsPerSecond: number;
  readonly overloadedSeconds: number;
  readonly isolateKbPerSecond: number;
  readonly newIsolateKb: number;
  readonly falseRejections: number;
  /** The requests that are allowed half a second after their client's ban. */
  readonly allowedAfterBan: number;
  /** The requests over the limit that new isolates allow once the hubs have hibernated. */
  readonly allowedOverLimit: number;
  readonly waitingAfterRecovery: number;
  /** How long a rule sheds after the last bot has started. */
  readonly sheddingMs: number;
}

/** An isolate contacts at most 50 new owners per second. */
const BOTS_PER_ISOLATE = 40;
const BOT_GAP_MS = 200;
/** The first client number of each group. */
const [MOVERS, BANNED, VISITORS, BOTS] = [1_000, 2_000, 3_000, 100_000];

export async function runAttack(bundle: Bundle, attack: Attack): Promise<AttackResult> {
  const { rule, secondRule, requestsPerBot, isolatesPerBot, onsetSeconds, seconds, scale } = attack;
  const limiter = createOnecount(bundle);
  const bytes = new Map<Actor, number>();
  let hubEvents = 0;
  const faults: Faults = {
    onMessage(peer, object, method, [data]) {
      if (method === "frame-out") {
        bytes.set(peer, (bytes.get(peer) ?? 0) + ((data as Uint8Array).byteLength ?? 0));
      } else if ((object as VirtualObject).name === HUB) {
        hubEvents += 1;
      }
      return undefined;
    },
    getCapacity: (object) => CAPACITY / ((object as VirtualObject).role === "hub" ? scale : 1),
  };
  const platform = new Platform(1, limiter.loadObjectClass, { faults });
  const { clock } = platform;
  const application: Application = { api: "limit", rule, ...(secondRule && { secondRule }) };
  const start = (): Isolate => ({
    place: PLACE,
    ...platform.load((globals) => limiter.loadWorker(globals, platform, PLACE, application)),
  });
  const counts = { falseRejections: 0, allowedAfterBan: 0, allowedOverLimit: 0, waitingAfterRecovery: 0 };

  /** @param fault the count that grows if the request does not get the right result */
  function send(inMs: number, isolate: Isolate, client: number, cost = 1, fault?: keyof typeof counts): void {
    const at = clock.now + inMs;
    const judge = (isAllowed: boolean): void => {
      const isWrong =
        fault === "waitingAfterRecovery" ? clock.now > at : isAllowed !== (fault === "falseRejections");
      if (fault !== undefined && isWrong) {
        counts[fault] += 1;
      }
    };
    clock.at(at, isolate, () =>
      isolate.handle({ at, isolate: 0, client, cost }, () => {}).then(judge, platform.onError),
    );
  }

  async function wait(ms: number): Promise<void> {
    await clock.runUntil(clock.now + ms);
    platform.freeMemory();
    const error = platform.errors.find((one) => !Object(one).overloaded);
    if (error !== undefined) {
      throw error;
    }
  }

  if (attack.watchedIsolates !== undefined) {
    startCrowd(platform, limiter, {
      count: attack.watchedIsolates / scale,
      lengthMs: (seconds + 3) * SECOND,
    });
    await wait(WARM_UP_MS);
    openDashboard(platform);
  }

  const botsPerSecond = attack.botsPerSecond / scale;
  const isolateCount = Math.ceil((botsPerSecond * isolatesPerBot * (secondRule ? 2 : 1)) / BOTS_PER_ISOLATE);
  const isolates = Array.from({ length: Math.max(4, isolateCount) }, start);
  const pick = (index: number): Isolate => isolates[index % isolates.length] as Isolate;
  for (const [index, isolate] of isolates.entries()) {
    send((index * SECOND) / isolates.length, isolate, index);
  }
  await wait(3 * SECOND);

  const bots = Math.floor(seconds * botsPerSecond);
  for (let bot = 0; bot < bots; bot++) {
    for (let sent = 0; sent <= requestsPerBot; sent++) {
      const at = (bot * SECOND) / botsPerSecond + sent * BOT_GAP_MS;
      send(at, pick(bot + (sent % isolatesPerBot)), BOTS + bot, rule.limit / requestsPerBot);
    }
  }
  for (let second = onsetSeconds; second < seconds; second++) {
    // A mover takes a lease at one isolate, and uses nearly all of its remaining quota at another.
    for (let sent = 0; sent < rule.limit - 2; sent++) {
      send(
        second * SECOND + 40 * sent,
        pick(second + Number(sent >= rule.limit / 5)),
        MOVERS + second,
        1,
        "falseRejections",
      );
    }
    send(second * SECOND, pick(second), VISITORS + second, 1, "falseRejections");
    clock.at(clock.now + second * SECOND, pick(0), () =>
      pick(0)
        .ban?.(BANNED + second)
        .catch(platform.onError),
    );
    for (const index of [1, 2, 3]) {
      send((second + 0.5) * SECOND, pick(index), BANNED + second, 1, "allowedAfterBan");
    }
  }
  const eventRates: number[] = [];
  for (let second = 0; second < seconds; second++) {
    if (second === onsetSeconds) {
      bytes.clear();
    }
    hubEvents = 0;
    await wait(SECOND);
    eventRates.push(scale * hubEvents);
  }
  const endedAt = clock.now;
  const getKb = (isolate: Isolate): number => (scale * (bytes.get(isolate) ?? 0)) / 1_000;
  const steadySeconds = seconds - onsetSeconds;
  const isolateKbPerSecond = getKb(pick(0)) / steadySeconds;

  const newIsolate = start();
  send(0, newIsolate, VISITORS - 1);
  await wait(100);
  const newIsolateKb = getKb(newIsolate);
  await wait(requestsPerBot * BOT_GAP_MS + 3 * SECOND);
  const { shedding = [] } = await readMetrics(platform);

  for (const isolate of [...isolates, newIsolate]) {
    isolate.hasEnded = true;
  }
  await wait(15 * SECOND);
  const afterHibernation = start();
  for (let bot = bots - 1; bot > bots - 10 * botsPerSecond; bot -= Math.ceil(botsPerSecond / 5)) {
    send(0, afterHibernation, BOTS + bot, 1, "allowedOverLimit");
  }

  await wait(attack.recoveryMs);
  const afterRecovery = start();
  send(0, afterRecovery, VISITORS - 2);
  for (let client = 0; client < 10; client++) {
    send(SECOND, afterRecovery, client, 1, "waitingAfterRecovery");
  }
  await wait(2 * SECOND);
  return {
    peakHubEventsPerSecond: Math.max(...eventRates),
    steadyHubEventsPerSecond:
      eventRates.slice(onsetSeconds).reduce((sum, rate) => sum + rate) / steadySeconds,
    overloadedSeconds: eventRates.filter((rate) => rate > CAPACITY).length,
    isolateKbPerSecond,
    newIsolateKb,
    sheddingMs: Math.max(0, ...shedding.map(({ until }) => until - endedAt)),
    ...counts,
  };
}
