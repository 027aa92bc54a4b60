/** The rules and Workers of the model. Each request is a job, whose duration and cost the test has drawn. */
import { MINUTE, type Scope, SECOND } from "../../support/deployment.ts";

export interface Program {
  readonly rule: Record<string, unknown> & { readonly limit: number };
  readonly style: "status" | "stream" | "costAfter" | "reserve" | "late" | "waitUntil";
  /** What each request reserves. The default is 1. */
  readonly hold?: number;
  /** The default is longer than a run. */
  readonly windowMs?: number;
  readonly credits?: number;
  /** The longest job. The default is ten minutes. */
  readonly maxMs?: number;
}

export interface Job {
  readonly key: string;
  readonly ms: number;
  readonly cost: number;
  askedAt?: number;
  decidedAt?: number;
  /** Set if the job was rejected. */
  retryAfter?: number;
  /** Set if the work has run to its end. */
  endedAt?: number;
  /** When its client disconnected, if that was before the end of the response. */
  leftAt?: number;
  /** When its isolate was evicted. */
  evictedAt?: number;
}

export const HOLD_MAX_MS = 15 * MINUTE;

const hold = 8_000;
const DAILY = { window: "day", usage: true };
const JSON_COST = { by: "response-json:usage.total_tokens", hold, max: hold };
const SLOTS = { algorithm: "concurrent", limit: 3, hold_max: "15m" };
const SUCCESSES = { ...DAILY, count: { status: [201] } };

const perMinutes = (minutes: number): Program => ({
  style: "stream",
  rule: { ...DAILY, window: `${minutes}m`, exact: true, limit: 30_000, cost: JSON_COST },
  hold,
  windowMs: minutes * MINUTE,
});

export const PROGRAMS: Readonly<Record<string, Program>> = {
  "count with block_for": { style: "status", rule: { ...SUCCESSES, limit: 5, block_for: "1h" } },
  count: { style: "status", rule: { ...SUCCESSES, limit: 15 } },
  "count with credits": { style: "status", rule: { ...SUCCESSES, limit: 3 }, credits: 12 },
  "response cost": { style: "stream", rule: { ...DAILY, limit: 60_000, cost: JSON_COST }, hold },
  "response cost per minute": perMinutes(1),
  "response cost per 5 minutes": perMinutes(5),
  costAfter: { style: "costAfter", rule: { ...DAILY, limit: 60_000 }, hold },
  "costAfter far from the limit": { style: "costAfter", rule: { ...DAILY, limit: 5_000_000 }, hold },
  "costAfter with credits": { style: "costAfter", rule: { ...DAILY, limit: 10_000 }, hold, credits: 50_000 },
  reserve: { style: "reserve", rule: { ...DAILY, limit: 60_000 }, hold },
  "reserve with credits": { style: "reserve", rule: { ...DAILY, limit: 10_000 }, hold, credits: 50_000 },
  slots: { style: "stream", rule: SLOTS },
  "slots by reserve": { style: "reserve", rule: SLOTS },
  "limit late in the request": { style: "late", rule: { ...DAILY, limit: 20 } },
  "limit in waitUntil": { style: "waitUntil", rule: { ...DAILY, limit: 1_000 }, maxMs: 25 * SECOND },
};

export const usesMiddleware = ({ style }: Program): boolean =>
  ["status", "stream", "costAfter"].includes(style);

/** @param isRemote whether the application uses `connectLimiter` */
export const createWorker =
  ({ style, hold = 1 }: Program, jobs: readonly Job[], isRemote: boolean) =>
  ({ createLimiter, load, rules, sleep, now, env }: Scope) => {
    const embedded = createLimiter({ rules, plugins: [load("api").api] });
    const { connectLimiter, serveLimiter } = load("service");
    const Entrypoint = isRemote ? serveLimiter(embedded) : undefined;
    const connect = (ctx: ExecutionContext) =>
      Entrypoint
        ? (connectLimiter({
            env: { LIMITER: new Entrypoint(ctx as never, env as never) },
          }) as unknown as typeof embedded)
        : embedded;
    const getJob = ({ url }: Request) => jobs[Number(new URL(url).searchParams.get("job"))] as Job;
    const reject = (job: Job, retryAfter: unknown) =>
      Object.assign(job, { decidedAt: now(), retryAfter: Number(retryAfter) });

    async function work(job: Job): Promise<void> {
      job.decidedAt = now();
      await sleep(job.ms);
      job.endedAt = now();
    }

    async function respond(request: Request): Promise<Response> {
      const job = getJob(request);
      if (style === "status") {
        return work(job).then(() => new Response(null, { status: job.cost ? 201 : 422 }));
      }
      const body = new ReadableStream({
        async start(controller) {
          await work(job);
          controller.enqueue(new TextEncoder().encode(`{"usage":{"total_tokens":${job.cost}}}`));
          controller.close();
        },
      });
      return new Response(body, { headers: { "Content-Type": "application/json" } });
    }

    function createRoutes(limiter: typeof embedded) {
      async function limitLate(job: Job, request: Request): Promise<void> {
        await sleep(job.ms);
        job.askedAt = now();
        const { success, retryAfter } = await limiter.limit("work", job.key, { request });
        if (success) {
          job.decidedAt = job.endedAt = now();
        } else {
          reject(job, retryAfter);
        }
      }
      async function reserve(job: Job): Promise<void> {
        const slot = await limiter.reserve("work", job.key, { cost: hold, hold: "15m", wait: "5s" });
        if (slot.success) {
          await work(job).then(() => slot.settle(job.cost));
        } else {
          reject(job, slot.retryAfter);
        }
      }
      return {
        page: limiter.protect(() => new Response(null), "page"),
        guarded: limiter.protect(respond, "work", {
          key: (request) => getJob(request).key,
          ...(style === "costAfter" && {
            cost: () => hold,
            costAfter: async (_response, _request, { body }) =>
              JSON.parse((await body.text()) || "{}").usage?.total_tokens,
          }),
        }),
        // No rule matches. Only a middleware lets the limiter know that a call comes after the response.
        deferred: limiter.protect((request: Request, _env: unknown, ctx: ExecutionContext) => {
          ctx.waitUntil(limitLate(getJob(request), request));
          return new Response(null);
        }),
        async call(request: Request): Promise<Response> {
          const job = getJob(request);
          await (style === "late" ? limitLate(job, request) : reserve(job));
          return new Response(null);
        },
      };
    }

    const embeddedRoutes = isRemote ? undefined : createRoutes(embedded);
    async function fetch(request: Request, env: never, ctx: ExecutionContext): Promise<Response> {
      const { page, guarded, deferred, call } = embeddedRoutes ?? createRoutes(connect(ctx));
      if (request.url.endsWith("/page")) {
        return page.fetch(request as never, env, ctx);
      }
      if (style === "waitUntil") {
        return deferred.fetch(request, env, ctx);
      }
      if (style === "late") {
        return call(request);
      }
      const job = getJob(request);
      job.askedAt = now();
      if (style === "reserve") {
        return call(request);
      }
      const response = await guarded.fetch(request as never, env, ctx);
      if (response.status === 429) {
        reject(job, response.headers.get("Retry-After"));
      }
      return response;
    }
    return { limiter: embedded, fetch };
  };
