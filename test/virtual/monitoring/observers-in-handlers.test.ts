/** A handler creates a limiter for each request, with an observer that uses the request's variables. */
import { expect, it } from "vitest";
import { deploy, type Scope, SECOND } from "../support/deployment.ts";

const rules = { api: { limit: 3, window: "1h", exact: true } } as const;
const TOKEN = "0123456789abcdef0123456789abcdef";

type Limiter = ReturnType<Scope["createLimiter"]>;
type Decide = (limiter: Limiter, request: Request, env: object, ctx: ExecutionContext) => unknown;

const callApi = (limiter: Limiter, env: object, ctx: ExecutionContext) => {
  const headers = { authorization: `Bearer ${TOKEN}`, "content-type": "application/json" };
  const init = { method: "POST", headers, body: JSON.stringify({ rule: "api", key: "team" }) };
  const request = new Request("https://example.com/_onecount/v1/limit", init);
  return limiter.protect(() => new Response()).fetch(request as never, env, ctx);
};

const WAYS: Record<string, Decide> = {
  limit: (limiter) => limiter.limit("api", "team"),
  reserve: (limiter) => limiter.reserve("api", "team"),
  "a call with a window": (limiter) => limiter.limit("api", "team", { window: "2h" }),
  protect: (limiter, request, env, ctx) =>
    limiter.protect(() => new Response(), "api").fetch(request as never, env, ctx),
  "the HTTP API": (limiter, _request, env, ctx) => callApi(limiter, env, ctx),
};

async function start(
  createWorker: (
    scope: Scope,
  ) => (...args: Parameters<Decide> extends [unknown, ...infer Rest] ? Rest : never) => unknown,
) {
  const worker = (scope: Scope) => {
    const handle = createWorker(scope);
    return {
      async fetch(request: Request, env: object, ctx: ExecutionContext) {
        await handle(request, env, ctx);
        return new Response();
      },
    };
  };
  const site = await deploy({ worker, env: { ADMIN_TOKEN: TOKEN } });
  return { site, isolate: site.startIsolate() };
}

it.each(Object.keys(WAYS))(
  "with %s, each observer gets its own request's event, and the counter is shared",
  async (way) => {
    const events: [string, boolean][] = [];
    const { site, isolate } = await start(({ createLimiter, load }) => (request, env, ctx) => {
      const user = new URL(request.url).pathname;
      const observer = {
        name: "log",
        onDecision: ({ allowed }: { allowed: boolean }) => events.push([user, allowed]),
      };
      const plugins = [load("metrics").metrics, load("api").api, observer];
      return WAYS[way]?.(createLimiter({ rules, plugins }) as Limiter, request, env, ctx);
    });

    await Promise.all(["/ann", "/bob", "/eve"].map((path) => isolate.fetch(path)));
    await isolate.fetch("/joe");
    await site.advance(SECOND);
    expect(events.sort()).toEqual([
      ["/ann", true],
      ["/bob", true],
      ["/eve", true],
      ["/joe", false],
    ]);
  },
);

it.each([
  ["is defined once", true, 3],
  ["belongs to one request", false, 2],
])("another limiter's HTTP API reaches an observer that %s: %s", async (_, isShared, count) => {
  let events = 0;
  const createObserver = () => ({ name: "log", onDecision: () => (events += 1) });
  const { site, isolate } = await start(({ createLimiter, load }) => {
    const shared = createObserver();
    const plugins = [load("metrics").metrics, load("api").api];
    const operators = createLimiter({ rules: { other: rules.api }, plugins }) as Limiter;
    return (request, env, ctx) =>
      request.url.endsWith("/operator")
        ? callApi(operators, env, ctx)
        : createLimiter({ rules, plugins: [isShared ? shared : createObserver()] }).limit("api", "team");
  });

  for (const path of ["/ann", "/bob", "/operator"]) {
    await isolate.fetch(path);
  }
  await site.advance(SECOND);
  expect(events).toBe(count);
});

it.each([
  ["is defined once", true, ["/bob", "binding"]],
  ["belongs to one request", false, ["/bob"]],
])("the service binding reaches an observer that %s: %s", async (_, isShared, laterEvents) => {
  const events: string[] = [];
  let caller = "";
  const createObserver = () => ({ name: "log", onDecision: () => events.push(caller) });
  const shared = createObserver();
  const { site, isolate } = await start(({ createLimiter }) => () => {
    return createLimiter({ rules, plugins: [isShared ? shared : createObserver()] }).limit("api", "team");
  });

  for (caller of ["/ann", "binding", "/bob", "binding"]) {
    await (caller === "binding" ? isolate.service.limit({ rule: "api", key: "eve" }) : isolate.fetch(caller));
    await site.advance(SECOND);
  }
  // After one request, nothing shows yet that the observer is independent of that request.
  expect(events).toEqual(["/ann", ...laterEvents]);
});
