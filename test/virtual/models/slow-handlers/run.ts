/** Sends random jobs to one deployment, and returns where its results differ from the central counter's. */
import { drawBelow, seededRandom, seedFor } from "../../../../simulation/tools/random.ts";
import { deploy, type Isolate, MINUTE, type Rules, SECOND } from "../../support/deployment.ts";
import { CentralCounter, type Problem } from "./counter.ts";
import { createWorker, HOLD_MAX_MS, type Job, type Program, usesMiddleware } from "./programs.ts";

export interface Scenario {
  readonly seed: number;
  /** `new`: each job has its own isolate. `quiet`: each client has three. `busy`: two isolates are always connected. */
  readonly isolates: "new" | "quiet" | "busy";
  readonly isRemote: boolean;
  /** A deployment resets the objects, and lets running requests finish. */
  readonly event: "none" | "disconnects" | "evictions" | "deployment";
  /** The source of version 0.12.0, which the isolates run, or the objects until a deployment. */
  readonly oldIsolates?: string | undefined;
  readonly oldObjects?: string | undefined;
}

const CLIENTS = 4;
const JOBS = 25;
const ARRIVALS_MS = 6 * MINUTE;
/** A client disconnects after this time at the earliest, when its request is decided unless it waits for a hold. */
const DECIDED_MS = 8 * SECOND;

const FIRST_SEED = Number(process.env.SEED ?? 1);
export const SEEDS = Array.from({ length: Number(process.env.SEEDS ?? 1) }, (_, index) => FIRST_SEED + index);

/** Any 24 consecutive seeds give a program every combination. */
export function chooseScenario(program: Program, index: number, seed: number): Scenario {
  const turn = seed + index;
  const event = (["none", "disconnects", "evictions", "deployment"] as const)[turn % 4] ?? "none";
  return {
    seed,
    isolates: (["new", "quiet", "busy"] as const)[turn % 3] ?? "new",
    // `connectLimiter` has no `costAfter`. On the virtual platform, its calls also share the application's 30 s.
    isRemote: turn % 8 >= 4 && program.style !== "costAfter" && program.style !== "waitUntil",
    event: event === "disconnects" && !usesMiddleware(program) ? "none" : event,
  };
}

export async function run(program: Program, scenario: Scenario): Promise<Problem[]> {
  const { rule, style, hold = 1, credits = 0, maxMs = 10 * MINUTE } = program;
  const { seed, isolates, event } = scenario;
  const random = seededRandom(seedFor(seed, JSON.stringify(program)));
  const pick = <T>(items: readonly T[]): T => items[drawBelow(random, items.length)] as T;
  const jobs: Job[] = [];
  const site = await deploy({
    seed,
    source: scenario.oldIsolates,
    start: "2027-01-05T09:00Z",
    rules: {
      work: { match: false, ...rule },
      page: { match: false, limit: 100_000, window: "1m" },
    } as object as Rules,
    worker: createWorker(program, jobs, scenario.isRemote),
  });
  await site.redeployObjects({ source: scenario.oldObjects });
  const admin = site.startIsolate().limiter;
  const keys = Array.from({ length: isolates === "new" ? 1 : CLIENTS }, (_, index) => `user${index}`);
  for (const key of credits > 0 ? keys : []) {
    await admin.topUp("work", key, credits, { carryOver: true });
  }
  await site.advance(5 * SECOND);

  const serving = new Map<string, Isolate>();
  const jobsByIsolate = new Map<Isolate, Job[]>();
  function getIsolate(name: string): Isolate {
    const isolate = serving.get(name) ?? site.startIsolate(pick(["LHR", "LHR", "CDG", "ORD"]));
    serving.set(name, isolate);
    if (!jobsByIsolate.has(isolate)) {
      jobsByIsolate.set(isolate, []);
    }
    return isolate;
  }

  async function send(isolate: Isolate, target: string, signal?: AbortSignal): Promise<void> {
    try {
      await (await isolate.fetch(target, signal && { signal })).text();
    } catch (error) {
      if (!isolate.hasEnded && !signal?.aborted) {
        throw error;
      }
    }
  }

  async function sendJob(job: Job): Promise<void> {
    const id = jobs.indexOf(job);
    const isolate = getIsolate(
      { new: `${id}`, quiet: `${job.key} ${pick([1, 2, 3])}`, busy: pick(["a", "b"]) }[isolates],
    );
    jobsByIsolate.get(isolate)?.push(job);
    const client = new AbortController();
    const sent = send(isolate, `/?job=${id}`, client.signal);
    if (event === "disconnects" && job.ms > DECIDED_MS && random() < 0.3) {
      await site.advance(DECIDED_MS + drawBelow(random, job.ms - DECIDED_MS));
      job.leftAt = site.now;
      client.abort();
    }
    await sent;
  }

  async function disturb(): Promise<void> {
    if (event === "deployment") {
      serving.clear();
      await site.redeployObjects({ source: undefined });
    }
    for (const [name, isolate] of event === "evictions" ? serving : []) {
      if (random() < 0.5) {
        continue;
      }
      for (const job of jobsByIsolate.get(isolate) ?? []) {
        job.evictedAt = site.now;
      }
      serving.delete(name);
      isolate.evict();
    }
  }

  const pending = [site.advance(random() * ARRIVALS_MS).then(disturb)];
  for (const key of keys) {
    for (let count = 0, at = 0; count < JOBS; count++) {
      at = count > 0 && random() < 0.4 ? at + random() * 300 : random() * ARRIVALS_MS;
      const ms = drawBelow(random, Math.min(maxMs, pick([300, 5 * SECOND, MINUTE, MINUTE, 10 * MINUTE])));
      const cost =
        style === "status" ? Number(random() < (rule.limit + credits) / 30) : Math.ceil(random() ** 3 * hold);
      const job = { key, ms, cost };
      jobs.push(job);
      pending.push(site.advance(at).then(() => sendJob(job)));
    }
  }
  for (let ms = 0; isolates === "busy" && ms < ARRIVALS_MS + 10 * SECOND; ms += SECOND) {
    await Promise.all([site.advance(SECOND), send(getIsolate("a"), "/page"), send(getIsolate("b"), "/page")]);
  }
  await Promise.all(pending);
  await site.advance(event === "evictions" ? HOLD_MAX_MS + MINUTE : 3 * MINUTE);

  const problems: Problem[] = site.logs("degraded-start").map((line) => ["degraded", JSON.stringify(line)]);
  for (const { hasEnded, cancelledInvocations } of jobsByIsolate.keys()) {
    if (!hasEnded && cancelledInvocations > 0) {
      problems.push(["cancelled", `${cancelledInvocations} invocations`]);
    }
  }
  for (const key of keys) {
    const counter = new CentralCounter(
      program,
      jobs.filter((job) => job.key === key),
    );
    const { remaining, reason } = await admin.peek("work", key);
    const usage = rule.usage
      ? await admin.usage("work", key, { from: "2027-01-05", to: "2027-01-06" })
      : undefined;
    const isBanned = reason === "blocked";
    const own = [
      ...counter.checkOvershoot(),
      ...counter.checkTotals(isBanned ? undefined : remaining, usage?.allowed),
      ...counter.checkRejections(),
      ...(isBanned ? counter.checkBan() : []),
    ];
    problems.push(...own.map(([kind, detail]): Problem => [kind, `${key}: ${detail}`]));
  }
  return problems;
}
