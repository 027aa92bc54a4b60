/** The ways in. Each decides one request under the rule `api`, as an application would that has only this way. */
import type { WayIn } from "../../../../worker/operations/front-ends.ts";
import type { Isolate, Scope } from "../../support/deployment.ts";
import { createFrontEnds } from "../../support/front-ends.ts";
import type { Step } from "./cases.ts";

export function createWorker({ createLimiter, load, rules }: Scope) {
  const limiter = createLimiter({ rules, plugins: [load("api").api] });
  const handle = (request: Request): Response | Promise<Response> => worker.handle(request);
  const byCustomer = { key: ({ headers }: Request) => headers.get("x-customer") ?? undefined };
  const handler =
    rules.api?.match === false ? limiter.protect(handle, "api", byCustomer) : limiter.protect(handle);
  const worker = {
    limiter,
    rule: rules.api as { key?: string[]; limit: number; window: "1h"; count?: object; algorithm?: string },
    adapters: load("adapters"),
    handle: (_request: Request): Response | Promise<Response> => new Response(),
    fetch: handler.fetch,
  };
  return worker;
}

export type TestIsolate = Isolate<ReturnType<typeof createWorker>>;

/** `allowed`, `tagged`, or the status of a rejection. An adapter knows only `rejected`. */
export type Result = string | number;

export interface Way {
  /** The names under which `front-ends.ts` may list its differences. */
  readonly names: readonly WayIn[];
  send(isolate: TestIsolate, step: Step): Promise<Result>;
}

interface Decision {
  readonly success?: boolean;
  readonly limit?: number;
  readonly reason?: string | undefined;
  readonly receipt?: string | undefined;
}

/** A reply without `success` is an error. */
function toResult(decision: Decision): Result {
  if (decision.success === undefined) {
    throw new Error(JSON.stringify(decision));
  }
  if (decision.success) {
    return "allowed";
  }
  // Under a limit of 0, the reason is "denied" for a middleware too.
  return decision.limit === 0 ? 429 : ({ denied: 403, unavailable: 503 }[`${decision.reason}`] ?? 429);
}

const toRequest = (isolate: TestIsolate, step: Step): Request =>
  isolate.createRequest(step.path ?? "/api/", step);

const toKey = (isolate: TestIsolate, step: Step): Request | string =>
  step.customer ?? toRequest(isolate, step);

const getIp = ({ ip }: Step): string => ip ?? "203.0.113.1";

/** Writes a request's key as the manual describes it. */
function writeKey({ worker: { rule } }: TestIsolate, step: Step): string {
  if (step.customer !== undefined) {
    return step.customer;
  }
  if (rule.key?.[0] === "all") {
    return "all=1";
  }
  const apiKey = rule.key && new Headers(step.headers).get("x-api-key");
  return apiKey ? `header:x-api-key=${apiKey}` : `ip=${getIp(step)}`;
}

/** Reports what the handler did, as the caller of `reserve` has to. */
async function settle(
  { worker: { rule } }: TestIsolate,
  step: Step,
  decision: Decision,
  send: (receipt: string, cost: number | undefined) => Promise<unknown>,
): Promise<Result> {
  const isFree = rule.algorithm === "concurrent" || (rule.count !== undefined && step.status !== 401);
  if (decision.receipt && !step.hangs) {
    await send(decision.receipt, isFree ? 0 : step.tokens);
  }
  return toResult(decision);
}

export function sendToMiddleware(isolate: TestIsolate, step: Step): Promise<Result> {
  return new Promise((resolve, reject) => {
    let result: Result | undefined;
    isolate.worker.handle = ({ headers }) => {
      result = headers.has("x-over-limit") ? "tagged" : "allowed";
      if (!step.hangs) {
        return new Response(null, { status: step.status ?? 200, headers: { "x-tokens": `${step.tokens}` } });
      }
      resolve(result);
      return new Promise(() => {});
    };
    const options =
      step.customer === undefined ? step : { ...step, headers: { "x-customer": step.customer } };
    isolate.fetch(step.path ?? "/api/", options).then(({ status }) => resolve(result ?? status), reject);
  });
}

const remote = (name: "binding" | "http", method: "limit" | "acquire"): Way => ({
  names: ["own key", name, ...(method === "acquire" ? (["reserve"] as const) : [])],
  async send(isolate, step) {
    const call = createFrontEnds(() => isolate)[name];
    const input = {
      rule: "api",
      key: writeKey(isolate, step),
      ...(name === "binding" && { ip: getIp(step) }),
    };
    const reply = await call(method, input);
    return settle(isolate, step, reply.decision ?? reply, (receipt, cost) =>
      call("settle", { receipt, cost }),
    );
  },
});

export const WAYS: Readonly<Record<string, Way>> = {
  limit: {
    names: [],
    send: async (isolate, step) => toResult(await isolate.limiter.limit("api", toKey(isolate, step))),
  },
  "limit with a key": {
    names: ["own key"],
    send: async (isolate, step) =>
      toResult(
        await isolate.limiter.limit("api", writeKey(isolate, step), { request: toRequest(isolate, step) }),
      ),
  },
  limitAll: {
    names: [],
    send: async (isolate, step) => toResult(await isolate.limiter.limitAll({ api: toKey(isolate, step) })),
  },
  attempt: {
    names: ["attempt"],
    send: (isolate, step) =>
      new Promise((resolve, reject) => {
        const work = (): Promise<void> | undefined =>
          step.hangs ? new Promise(() => resolve("allowed")) : undefined;
        isolate.limiter
          .attempt({ api: toKey(isolate, step) }, work, { failed: () => step.status === 401 })
          .then(({ rejection }) => resolve(toResult(rejection ?? { success: true })), reject);
      }),
  },
  // The middleware does the counting, and the peek has to predict it.
  peek: {
    names: ["peek"],
    async send(isolate, step) {
      const decision = await isolate.limiter.peek("api", toKey(isolate, step));
      await sendToMiddleware(isolate, step);
      return toResult(decision);
    },
  },
  reserve: {
    names: ["reserve"],
    send: async (isolate, step) =>
      settle(isolate, step, await isolate.limiter.reserve("api", toKey(isolate, step)), (receipt, cost) =>
        cost === undefined ? isolate.limiter.settle(receipt) : isolate.limiter.settle(receipt, cost),
      ),
  },
  "the binding adapter": {
    names: ["own key"],
    send: (isolate, step) =>
      isolate.run(async ({ limiter, adapters }) => {
        const options = { key: writeKey(isolate, step), request: toRequest(isolate, step) };
        return (await adapters.createRateLimitBinding(limiter, "api").limit(options)).success
          ? "allowed"
          : "rejected";
      }),
  },
  "Better Auth": {
    names: ["own key", "better-auth"],
    send: (isolate, step) =>
      isolate.run(async ({ limiter, adapters, rule: { limit, window } }) => {
        const storage = adapters.createBetterAuthStorage(limiter, "api", {
          request: toRequest(isolate, step),
        });
        const { allowed } = await storage.consume(`${step.customer ?? getIp(step)}|/sign-in`, {
          max: limit,
          window: window as never,
        });
        return allowed ? "allowed" : "rejected";
      }),
  },
  "the binding's limit": remote("binding", "limit"),
  "the binding's acquire": remote("binding", "acquire"),
  "POST /v1/limit": remote("http", "limit"),
  "POST /v1/acquire": remote("http", "acquire"),
};
