/** Runs one workload against one limiter. */
import { seededRandom } from "../tools/random.ts";
import type { Actor } from "../virtual-platform/clock.ts";
import type { Faults } from "../virtual-platform/faults.ts";
import { type Counts, getUsdPerMillion, type Meter, sumCounts } from "../virtual-platform/meter.ts";
import { POPS, type Pop } from "../virtual-platform/places.ts";
import { Platform } from "../virtual-platform/platform.ts";
import { VirtualDashboard } from "./dashboard.ts";
import { HubLoad, type HubMeasurement, isHub, OBJECT_CAPACITY } from "./hub-load.ts";
import type { Application, Limiter, WorkerInstance } from "./limiters.ts";
import { addOperatorData } from "./operator-data.ts";
import { DAY, MINUTE, SECOND, type Traffic, type Visit } from "./traffic.ts";

export interface Workload extends Application {
  readonly isolates: number;
  /** Each isolate is replaced this long after its first request. By default, none is. */
  readonly lifetimeMs?: number;
  readonly traffic: Traffic;
  /** The quota that each client has used earlier, in other isolates. */
  readonly used?: number;
  /** The first part of the traffic, which is not measured. */
  readonly warmUpMs?: number;
  /**
   * How long to go on measuring after the last request, so that the deletion of counters is included. Without it, the
   * measurement ends with the last request.
   */
  readonly cleanupMs?: number;
  /** The events per second that each Durable Object can handle. Without it, no object is ever overloaded. */
  readonly capacity?: number;
  /** The workload stands for this many times its clients and isolates. The hubs' capacity is divided by it. */
  readonly hubScale?: number;
}

export interface Measurement {
  readonly requests: number;
  readonly allowed: number;
  /** The requests that waited for a Durable Object. */
  readonly waited: number;
  readonly byRole: Meter;
  readonly total: Counts;
  readonly usdPerMillion: number;
  /** The price of 30 days with this traffic. */
  readonly usdPerMonth: number;
  readonly warnings: Readonly<Record<string, number>>;
  /** The claims that a hub has stored, and that are in force when the measurement ends. */
  readonly claims: number;
  /** Only for a workload with `hubScale`. */
  readonly hubs?: HubMeasurement;
}

type Isolate = Actor & WorkerInstance;

class Run {
  readonly platform: Platform;
  readonly visits: readonly Visit[];
  readonly outcomes = { requests: 0, allowed: 0, waited: 0 };
  readonly hubLoad = new HubLoad();
  allowedAfterBan = 0;
  readonly #limiter: Limiter;
  readonly #workload: Workload;

  constructor(limiter: Limiter, workload: Workload, seed: number) {
    this.#limiter = limiter;
    this.#workload = workload;
    const { capacity, hubScale } = workload;
    const faults: Faults = {
      onMessage: (_, to, method) => void this.hubLoad.record(to, method, this.platform.clock.now),
      getCapacity: (object) =>
        isHub(object) && hubScale ? (capacity ?? OBJECT_CAPACITY) / hubScale : capacity,
    };
    this.platform = new Platform(
      seed,
      limiter.loadObjectClass,
      (capacity ?? hubScale) === undefined ? {} : { faults },
    );
    this.visits = workload.traffic(seededRandom(seed + 7), workload.isolates).toSorted((a, b) => a.at - b.at);
  }

  startIsolates(count: number): Isolate[] {
    return Array.from({ length: count }, (_, index) => this.#startIsolate(index));
  }

  #startIsolate(index: number): Isolate {
    const place = POPS[index % POPS.length] as Pop;
    const { platform } = this;
    return {
      place,
      ...platform.load((globals) => this.#limiter.loadWorker(globals, platform, place, this.#workload)),
    };
  }

  /** Starts an isolate that receives requests until `endsAt`. It can finish those, but not its background work. */
  #startShortLived(index: number, endsAt: number): Isolate {
    const isolate = this.#startIsolate(index);
    this.platform.clock.at(endsAt + 2 * SECOND, { place: isolate.place }, () => {
      isolate.hasEnded = true;
    });
    return isolate;
  }

  /** Sends the traffic up to the arrival of its last request. Returns the isolates, which are still running. */
  async play(): Promise<readonly Isolate[]> {
    const { platform } = this;
    const { used, lifetimeMs, warmUpMs = 0 } = this.#workload;
    if (used !== undefined) {
      await this.#useQuota(used);
    }
    const isolates = this.startIsolates(this.#workload.isolates);
    const [operator] = isolates;
    if (this.#workload.view !== undefined && operator?.callApi !== undefined) {
      await addOperatorData(platform.clock, operator, platform.onError);
    }
    const start = platform.clock.now;
    platform.clock.at(start + warmUpMs, { place: POPS[0] as Pop }, () => {
      platform.takeMeter();
      this.hubLoad.clear();
    });
    if (this.#workload.hubScale !== undefined) {
      this.#scheduleBans(isolates, start + warmUpMs, start + (this.visits.at(-1)?.at ?? 0));
    }
    if (this.#workload.hasDashboard) {
      this.#openDashboard(isolates[0] as Isolate);
    }
    const endsMs: number[] = [];
    for (const [index, visit] of this.visits.entries()) {
      if (lifetimeMs !== undefined && visit.at >= (endsMs[visit.isolate] ?? 0)) {
        endsMs[visit.isolate] = visit.at + lifetimeMs;
        isolates[visit.isolate] = this.#startShortLived(visit.isolate, start + visit.at + lifetimeMs);
      }
      this.#send(start + visit.at, isolates[visit.isolate] as Isolate, visit, visit.at >= warmUpMs);
      if (index % 200 === 0 || index === this.visits.length - 1) {
        await platform.clock.runUntil(start + visit.at);
      }
      if (index % 10_000 === 0) {
        platform.freeMemory();
      }
    }
    return isolates;
  }

  /** Throws if the limiter has thrown. */
  async wait(ms: number): Promise<void> {
    const { platform } = this;
    const steps = 40;
    for (let step = 0; step < steps; step++) {
      await platform.clock.runUntil(platform.clock.now + ms / steps);
      platform.freeMemory();
    }
    if (platform.errors.length > 0) {
      throw platform.errors[0];
    }
  }

  countClaims(): number {
    const { objects, clock } = this.platform;
    const row = objects.find(isHub)?.storage.kv.get("claims") as ReadonlyMap<string, number> | undefined;
    return [...(row?.values() ?? [])].filter((end) => end > clock.now).length;
  }

  /** The page opens a new stream a second after each one ends. */
  #openDashboard(isolate: Isolate): void {
    const { clock, onError } = this.platform;
    if (isolate.callApi === undefined) {
      return;
    }

    const page = new VirtualDashboard(isolate.callApi, () => clock.now, this.#workload.view);
    const read = (): void =>
      void page.readStream().then(() => clock.at(clock.now + SECOND, isolate, read), onError);
    clock.at(clock.now, isolate, read);

    const render = (): void => {
      page.render();
      for (const { error } of page.loaders) {
        if (error !== undefined) {
          onError(new Error(error));
        }
      }
      clock.at(clock.now + SECOND, isolate, render);
    };
    if (this.#workload.view !== undefined) {
      clock.at(clock.now, isolate, render);
    }
  }

  /** Bans a new client every 30 s. Its local allowance lets it pass any isolate that has not received the ban. */
  #scheduleBans(isolates: readonly Isolate[], from: number, until: number): void {
    const { clock, onError } = this.platform;
    const [operator] = isolates;
    if (operator?.ban === undefined) {
      return;
    }
    for (let at = from + 10 * SECOND, client = -1; at < until; at += 30 * SECOND, client--) {
      clock.at(at, operator, () => operator.ban?.(client).catch(onError));
      for (const [index, isolate] of isolates.entries()) {
        clock.at(at + SECOND, isolate, async () => {
          const visit = { at, client, isolate: index };
          if (await isolate.handle(visit, () => {}).catch(onError)) {
            this.allowedAfterBan += 1;
          }
        });
      }
    }
  }

  async #useQuota(cost: number): Promise<void> {
    const isolates = this.startIsolates(Math.min(POPS.length, this.#workload.isolates));
    const clients = new Set(this.visits.map(({ client }) => client));
    for (const client of clients) {
      const isolate = client % isolates.length;
      const visit = { at: 0, client, isolate, cost };
      this.#send(this.platform.clock.now + 100 * client, isolates[isolate] as Isolate, visit, false);
    }
    await this.wait(3 * MINUTE);
  }

  #send(time: number, isolate: Isolate, visit: Visit, isMeasured: boolean): void {
    const { clock, onError } = this.platform;
    clock.at(time, isolate, () => {
      const arrivedAt = clock.now;
      let decidedAt: number | undefined;
      const onDecided = (): void => {
        decidedAt ??= clock.now;
      };
      if (visit.isBanned) {
        isolate.ban?.(visit.client).catch(onError);
      }
      isolate.handle(visit, onDecided).then((isAllowed) => {
        if (!isMeasured) {
          return;
        }
        this.outcomes.requests += 1;
        if (isAllowed) {
          this.outcomes.allowed += 1;
        }
        if ((decidedAt ?? clock.now) > arrivedAt) {
          this.outcomes.waited += 1;
        }
      }, onError);
    });
  }
}

export async function measureBill(limiter: Limiter, workload: Workload, seed = 1): Promise<Measurement> {
  const { cleanupMs = 0, warmUpMs = 0, hubScale } = workload;
  const run = new Run(limiter, workload, seed);
  await run.play();
  await run.wait(cleanupMs);
  const byRole = run.platform.takeMeter();
  const claims = run.countClaims();
  // The last requests are still waiting for their handlers.
  await run.wait(MINUTE);
  const total = sumCounts(Object.values(byRole));
  const usdPerMillion = getUsdPerMillion(total, run.outcomes.requests);
  const lengthMs = (run.visits.at(-1)?.at ?? 0) - warmUpMs;
  return {
    ...run.outcomes,
    byRole,
    total,
    usdPerMillion,
    usdPerMonth: (usdPerMillion * run.outcomes.requests * 30 * DAY) / (1e6 * lengthMs),
    warnings: run.platform.warnings,
    claims,
    ...(hubScale !== undefined && {
      hubs: {
        peakPerSecond: hubScale * run.hubLoad.getPeakPerSecond(),
        allowedAfterBan: run.allowedAfterBan,
      },
    }),
  };
}

/**
 * Evicts all isolates at once, as a deployment does. Returns the units that each client was charged but did not use.
 */
export async function measureLoss(
  limiter: Limiter,
  workload: Workload,
  seed = 1,
): Promise<readonly number[]> {
  const run = new Run(limiter, workload, seed);
  const isolates = await run.play();
  await run.wait(300);
  for (const isolate of isolates) {
    isolate.hasEnded = true;
  }
  await run.wait(30 * MINUTE);

  const sent = new Map<number, number>();
  for (const { client } of run.visits) {
    sent.set(client, (sent.get(client) ?? workload.used ?? 0) + 1);
  }
  const [reader] = run.startIsolates(1) as [Isolate];
  const { clock, onError } = run.platform;
  const losses: number[] = [];
  for (const [client, units] of sent) {
    clock.at(clock.now, reader, () =>
      reader
        .peek?.(client)
        .then((remaining) => losses.push(workload.rule.limit - remaining - units), onError),
    );
  }
  await run.wait(5 * SECOND);
  return losses;
}
