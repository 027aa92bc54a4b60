/** Sends requests at their times, and records the responses. */
import type { Deployment, Isolate } from "../../support/deployment.ts";
import { type Answer, type Arrival, type Case, type Exchange, getPop, OTHER_TRAFFIC } from "./case.ts";

export interface Worker {
  handle(
    arrival: Arrival,
    request: Request,
    ctx: ExecutionContext,
    onDecided: (answer: Answer) => void,
  ): Promise<void>;
}

/** Returns the exchanges in the order of `arrivals`. */
export async function sendArrivals(
  site: Deployment<Worker>,
  arrivals: readonly Arrival[],
  getIsolate: (arrival: Arrival) => Isolate<Worker> | Promise<Isolate<Worker>>,
): Promise<Exchange[]> {
  const start = site.now;
  const exchanges: Exchange[] = [];
  const startTimes = new Map<Isolate<Worker>, number>();
  const responses: Promise<void>[] = [];
  for (const [index, arrival] of arrivals.entries()) {
    const { atMs, client, cost } = arrival;
    if (start + atMs > site.now) {
      await site.advanceTo(start + atMs);
    }
    const isolate = await getIsolate(arrival);
    const arrivedAt = site.now;
    const startedAt = startTimes.get(isolate) ?? arrivedAt;
    startTimes.set(isolate, startedAt);
    const request = isolate.createRequest(client === OTHER_TRAFFIC ? "/other" : "/", {
      ip: `11.${client & 255}.${(client >> 8) & 255}.1`,
      headers: { "x-cost": String(cost) },
    });
    const onDecided = (answer: Answer): void => {
      exchanges[index] = {
        ...arrival,
        ...answer,
        arrivedAt,
        decidedAt: site.now,
        isolateAgeMs: arrivedAt - startedAt,
      };
    };
    responses.push(isolate.run((worker, ctx) => worker.handle(arrival, request, ctx, onDecided)));
  }
  await Promise.all(responses);
  return exchanges;
}

/** Starts the case's isolates, sends its requests, and closes the deployment. */
export async function runCase(site: Deployment<Worker>, testCase: Case): Promise<Exchange[]> {
  const isolates: Isolate<Worker>[] = [];
  try {
    return await sendArrivals(site, testCase.arrivals, ({ isolate, atMs }) => {
      if (isolates[isolate] === undefined && testCase.evictionsMs?.has(isolate)) {
        void site.platform.clock
          .sleep((testCase.evictionsMs.get(isolate) as number) - atMs)
          .then(() => isolates[isolate]?.evict());
      }
      isolates[isolate] ??= site.startIsolate(getPop(testCase, isolate));
      return isolates[isolate];
    });
  } finally {
    site.close();
  }
}
