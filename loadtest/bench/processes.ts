/**
 * Measures throughput and latency on one, two and three workerd processes in cluster mode, for Onecount and for a plain
 * Durable Object that is called for each request. Every write goes to an S3 server. All processes, that server and the
 * load generator share this machine's cores, so more processes show the cost of distribution, and no speedup.
 */
import { randomUUID } from "node:crypto";
import { formatMs, formatNumber } from "../../cli/terminal/columns.ts";
import { median, percentile, sum } from "../../simulation/tools/statistics.ts";
import { ClusterError } from "../cluster/error.ts";
import { findSeaweed, NO_SEAWEED, startBucket } from "../faults/bucket.ts";
import { COMPATIBILITY_DATE, Member, type Program } from "../faults/member.ts";
import { bundleProject, installPackage, writeProject } from "../tools/user-project.ts";
import { type Context, createOutcome, type Outcome, percent, range, tabulate } from "./benchmark.ts";
import { HttpClient, keepInFlight } from "./http-client.ts";
import { getDecision } from "./http-response.ts";
import { summarize } from "./interleave.ts";
import { ROUNDS_MIN } from "./options.ts";
import { type Scope, withScope } from "./scope.ts";
import { getEntryPath } from "./servers.ts";

const SIZES = [1, 2, 3];
const CLIENTS = 8;
const CONCURRENCY = 16;
const ROUND_MS = 1_000;
const WARM_UP_ROUNDS = 2;

const createOnecountCode = (fields: string): string => `import { createLimiter } from "onecount";
export { KeyOwner } from "onecount";
const limiter = createLimiter({ rules: { api: { match: { path: "/*" }, limit: 1_000_000, ${fields} } } });
export default limiter.protect({ fetch: () => new Response("Hello") });`;

const PLAIN = "plain Durable Object";

const WORKERS = {
  [PLAIN]: {
    className: "Counter",
    code: `import { Counter as Base } from ${JSON.stringify(getEntryPath("counter"))};
export class Counter extends Base {
  constructor(ctx) { super(ctx, { LIMIT: 1_000_000, WINDOW_S: 60 }); }
}
export default {
  async fetch(request, env, ctx) {
    const isAllowed = await ctx.exports.Counter.getByName(request.headers.get("CF-Connecting-IP")).hit();
    return new Response("Hello", { status: isAllowed ? 200 : 429 });
  },
};`,
  },
  "Onecount, per minute": { className: "KeyOwner", code: createOnecountCode('window: "1m"') },
  "Onecount, per month": { className: "KeyOwner", code: createOnecountCode('window: "month"') },
};

interface Round {
  readonly perSecond: number;
  readonly latenciesMs: readonly number[];
  readonly degraded: number;
}

async function startMembers(
  scope: Scope,
  program: Program,
  size: number,
  bucketPort: number,
): Promise<HttpClient[]> {
  const common = { program, bucketPort, prefix: randomUUID(), timeDivisor: 1, hasLinks: false };
  const clients: HttpClient[] = [];
  for (let index = 0; index < size; index++) {
    const member = await Member.create(scope, { ...common, name: `${index}`, onOutput() {}, onExit() {} });
    clients.push(scope.keep(new HttpClient(member.url)));
  }
  return clients;
}

/** Each client's requests go to all processes in turn. */
async function runRound(members: readonly HttpClient[]): Promise<Round> {
  const startedAt = performance.now();
  const latenciesMs: number[] = [];
  let [sent, degraded] = [0, 0];
  await keepInFlight(
    CONCURRENCY,
    () => performance.now() < startedAt + ROUND_MS,
    async () => {
      const [number, sentAt] = [sent++, performance.now()];
      const member = members[Math.floor(number / CLIENTS) % members.length] as HttpClient;
      const response = await member.get("/", `192.0.2.${1 + (number % CLIENTS)}`);
      if (response.status !== 200) {
        throw new ClusterError(`a request got status ${response.status}`);
      }
      latenciesMs.push(performance.now() - sentAt);
      if (getDecision(response) === "degraded") {
        degraded += 1;
      }
    },
  );
  return { perSecond: (1_000 * sent) / (performance.now() - startedAt), latenciesMs, degraded };
}

export async function bench(context: Context): Promise<Outcome> {
  if (findSeaweed() === undefined) {
    return createOutcome([`SKIPPED processes: ${NO_SEAWEED}`], {}, []);
  }
  const rounds = Math.max(ROUNDS_MIN, Math.ceil(context.rounds / 2));
  const variants = await withScope(async (scope) => {
    const [folder, bucketPort] = [await scope.folder(), await startBucket(scope)];
    await installPackage(folder);
    const started: { limiter: string; size: number; members: HttpClient[]; results: Round[] }[] = [];
    for (const [limiter, { className, code }] of Object.entries(WORKERS)) {
      const { file } = await bundleProject(
        await writeProject(folder, `site-${started.length}`, code, COMPATIBILITY_DATE),
      );
      for (const size of SIZES) {
        started.push({
          limiter,
          size,
          members: await startMembers(scope, { file, className }, size, bucketPort),
          results: [],
        });
      }
    }
    for (let round = -WARM_UP_ROUNDS; round < rounds; round++) {
      for (const { members, results } of started) {
        scope.signal.throwIfAborted();
        const result = await runRound(members);
        if (round >= 0) {
          results.push(result);
        }
        context.progress((round + WARM_UP_ROUNDS) / (rounds + WARM_UP_ROUNDS));
      }
    }
    return started;
  });

  const figures = variants.map(({ limiter, size, results }) => {
    const plain = variants.find((other) => other.limiter === PLAIN && other.size === size)?.results ?? [];
    const latenciesMs = results.flatMap((result) => result.latenciesMs);
    return {
      limiter,
      size,
      perSecond: summarize(results.map(({ perSecond }) => perSecond)),
      ratio: median(results.map(({ perSecond }, round) => perSecond / (plain[round] as Round).perSecond)),
      p50Ms: median(latenciesMs),
      p99Ms: percentile(latenciesMs, 0.99),
      degradedShare: sum(results.map(({ degraded }) => degraded)) / latenciesMs.length,
    };
  });
  const formatRate = (value: number): string => formatNumber(Math.round(value));
  const table = tabulate(figures, {
    limiter: ({ limiter }) => limiter,
    processes: ({ size }) => `${size}`,
    "requests/s": ({ perSecond }) => formatRate(perSecond.median),
    rounds: ({ perSecond }) => range(perSecond.spread, formatRate),
    "× plain": ({ ratio }) => ratio.toFixed(1),
    p50: ({ p50Ms }) => formatMs(p50Ms),
    p99: ({ p99Ms }) => formatMs(p99Ms),
    degraded: ({ degradedShare }) => percent(degradedShare),
  });
  const heading = `${CLIENTS} busy clients with ${CONCURRENCY} requests in flight, in ${rounds} alternating rounds. Latency is in ms.
The processes, the S3 server and the load generator share this machine's cores.`;
  return createOutcome([heading, table], { rounds, figures }, []);
}
