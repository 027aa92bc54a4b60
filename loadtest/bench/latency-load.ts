/** Sends the traffic of one run, and records each request's latency. */
import { setTimeout } from "node:timers/promises";
import type { Random } from "../../simulation/tools/random.ts";
import { keepInFlight } from "./http-client.ts";
import type { LatencyLimiter, Sample } from "./latency-limiters.ts";

/**
 * A run takes about 2.3 s. A Durable Object handles 200 to 500 writing requests per second. The random arrivals stay
 * below that in total, so that a limiter with one call per request does not show queueing time instead.
 */
export const LOAD = {
  visits: 10,
  visitEveryMs: 10,
  sequentialMs: 500,
  perSecond: 50,
  randomMs: 600,
  inFlight: 20,
  inFlightMs: 350,
} as const;

/** The traffic patterns, with their headings. */
export const PATTERNS = {
  quiet: "Clients below the threshold, each with one request at every POP",
  sequential: "A claimed client far below its limit, with sequential requests at each POP",
  random: `The same client, with ${LOAD.perSecond} random arrivals per second at each POP`,
  inFlight: `The same client, with ${LOAD.inFlight} requests always in flight at each POP`,
} as const;
export type Pattern = keyof typeof PATTERNS;

/** One run's samples for each pattern. `free` are the requests that skip the limiter. */
export type Run = Readonly<Record<Pattern | "free", readonly Sample[]>>;

export const CLAIMED_CLIENT = "10.0.0.1";

/** Sends each pattern in turn, at all POPs at once. Each `run` has new clients below the threshold. */
export async function runOnce(
  limiter: LatencyLimiter,
  pops: readonly number[],
  run: number,
  random: Random,
): Promise<Run> {
  const atPops = async (load: (pop: number) => Promise<Sample[]>): Promise<Sample[]> =>
    (await Promise.all(pops.map(load))).flat();
  /** Each client visits the first POP first, so that its counter is created there. */
  const visits = async (send: (pop: number, client: string) => Promise<Sample>): Promise<Sample[]> => {
    const visited = Array.from({ length: LOAD.visits }, async (_, visit) => {
      const client = `10.${1 + (run >> 8)}.${run & 255}.${visit}`;
      await setTimeout(visit * LOAD.visitEveryMs);
      return [await send(0, client), ...(await Promise.all(pops.slice(1).map((pop) => send(pop, client))))];
    });
    return (await Promise.all(visited)).flat();
  };
  const sendConcurrently = (concurrency: number, ms: number): Promise<Sample[]> =>
    atPops(async (pop) => {
      const [until, all] = [performance.now() + ms, [] as Sample[]];
      const send = async (): Promise<unknown> => all.push(await limiter.limited(pop, CLAIMED_CLIENT));
      await keepInFlight(concurrency, () => performance.now() < until, send);
      return all;
    });
  const sendAtRandom = (pop: number): Promise<Sample[]> =>
    Promise.all(
      drawArrivalTimes(random).map((ms) => setTimeout(ms).then(() => limiter.limited(pop, CLAIMED_CLIENT))),
    );
  return {
    // The baseline has the same arrivals as `quiet`, so that both include the time for waking an idle process.
    free: limiter.free === undefined ? [] : await visits(limiter.free),
    quiet: await visits(limiter.limited),
    sequential: await sendConcurrently(1, LOAD.sequentialMs),
    random: await atPops(sendAtRandom),
    inFlight: await sendConcurrently(LOAD.inFlight, LOAD.inFlightMs),
  };
}

/** Poisson arrivals are independent of each other, and of any message in flight. */
function drawArrivalTimes(random: Random): readonly number[] {
  const times: number[] = [];
  for (let at = 0; ; times.push(at)) {
    at += (-Math.log(1 - random()) * 1_000) / LOAD.perSecond;
    if (at >= LOAD.randomMs) {
      return times;
    }
  }
}
