/** The variable RULES as a table, and the warnings about middlewares that apply other rules than their author meant. */
import { createExecutionContext } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { createLimiter } from "../../presets/core.ts";

const rule = { limit: 2, window: "30d", deadline: "10s" } as const;
const handler = () => new Response("ok");

/** Each test has its own secret, and therefore its own counters. */
const createEnv = (RULES?: unknown) => ({ ...env, RULES, KEY_SECRET: crypto.randomUUID() });

type Worker = { fetch(request: never, env: never, ctx: ExecutionContext): Response | Promise<Response> };

async function send(worker: Worker, bindings: object, path: string, count = 1, method = "GET") {
  const statuses = [];
  for (let index = 0; index < count; index += 1) {
    const request = new Request(`http://localhost${path}`, {
      method,
      headers: { "CF-Connecting-IP": "203.0.113.9" },
    });
    statuses.push((await worker.fetch(request as never, bindings as never, createExecutionContext())).status);
  }
  return statuses;
}

/** Returns a function that lists the problems that were logged with this event. */
function watchLog(level: "warn" | "error", event: string) {
  const spy = vi.spyOn(console, level).mockImplementation(() => {});
  onTestFinished(() => spy.mockRestore());
  return (): string[] =>
    spy.mock.calls
      .map(([line]) => JSON.parse(line))
      .filter((line) => line.event === event)
      .flatMap((line) => line.problems ?? line.problem);
}

describe("a rule in the table", () => {
  it("ignores the case of letters outside ASCII in its path", async () => {
    const bindings = createEnv({ login: { ...rule, match: { path: "/Вход" } } });
    const worker = createLimiter().protect({ fetch: handler });
    expect(await send(worker, bindings, "/вход", 2)).toEqual([200, 200]);
    expect(await send(worker, bindings, "/ВХОД")).toEqual([429]);
  });

  it("keeps its counter when its limit is edited, and when it moves into code and back", async () => {
    const { KEY_SECRET } = createEnv();
    const count = async (RULES: unknown, rules = {}) =>
      (await createLimiter({ rules, env: { ...env, RULES, KEY_SECRET } }).limit("api" as never, "bob"))
        .remaining;
    const api = { ...rule, lease: 0 };
    expect(await count({ api: { ...api, limit: 10 } })).toBe(9);
    expect(await count({ api: { ...api, limit: 8 } })).toBe(6);
    expect(await count(undefined, { api: { ...api, limit: 8 } })).toBe(5);
    expect(await count(JSON.stringify({ api: { ...api, limit: 9 } }))).toBe(5);
  });

  it("has the defaults of a rule in code", async () => {
    const bindings = createEnv({
      pages: { ...rule, match: { path: "/page", methods: ["GET"] } },
      calls: { ...rule, limits: { pro: 7 } },
    });
    const limiter = createLimiter({ env: bindings });
    const worker = limiter.protect(handler);
    expect(await send(worker, bindings, "/", 3)).toEqual([200, 200, 200]);
    expect(await send(worker, bindings, "/page", 3, "HEAD")).toEqual([200, 200, 429]);
    expect(await limiter.limit("calls", "bob", { plan: "pro" })).toMatchObject({ limit: 7, source: "owner" });
  });

  it.each([
    [{ limit: 1_000, exact: true }, "owner"],
    [{ limit: 1_000 }, "local"],
    [{ limit: 5, exact: false }, "local"],
  ])("with %j makes its first decision at the source %s", async (fields, source) => {
    const limiter = createLimiter({ env: createEnv({ api: { ...rule, ...fields } }) });
    expect(await limiter.limit("api", "bob")).toMatchObject({ success: true, source });
  });

  it("stays in force beside an invalid one", async () => {
    const listProblems = watchLog("error", "bad-config");
    const RULES = { valid: { ...rule, name: "other" }, broken: { limit: 5 } };
    const limiter = createLimiter({ env: createEnv(RULES) });
    expect(await limiter.limit("valid", "bob")).toMatchObject({ success: true, remaining: 1 });
    expect(listProblems()).toEqual([
      expect.stringMatching(/^rule "broken", window/),
      expect.stringMatching(/^rule "valid", name: expected no value/),
    ]);
  });
});

describe("an entry with the name of a rule in code", () => {
  it.each([
    ["partial", { limit: 7 }],
    ["complete", { ...rule, limit: 7 }],
  ])("replaces only its own fields if it is %s", async (name, entry) => {
    const listProblems = watchLog("error", "bad-config");
    const rules = { [name]: { ...rule, limits: { pro: 9 } } };
    const limiter = createLimiter({ rules, env: createEnv({ [name]: entry }) });
    expect(await limiter.limit(name, "bob")).toMatchObject({ limit: 7 });
    expect(await limiter.limit(name, "bob", { plan: "pro" })).toMatchObject({ limit: 9, remaining: 7 });
    expect(listProblems()).toEqual([]);
  });

  it("leaves the rule unchanged if it is invalid, and is reported", async () => {
    const listProblems = watchLog("error", "bad-config");
    const limiter = createLimiter({ rules: { kept: rule }, env: createEnv({ kept: { limit: "seven" } }) });
    expect(await limiter.limit("kept", "bob")).toMatchObject({ limit: 2 });
    expect(listProblems()).toEqual([expect.stringMatching(/^rule "kept", limit: expected an integer/)]);
  });
});

describe.each(["code", "RULES"])("with rules in %s, the log warns once", (place) => {
  const site = { ...rule, match: { path: "/**" } };
  const login = { ...rule, match: { path: "/login" } };

  /** Sends three requests through the last middleware. Each middleware is given as the arguments of `protect`. */
  async function run(rules: object, ...middlewares: unknown[][]) {
    const listWarnings = watchLog("warn", "misplaced-limiter");
    const bindings = createEnv(place === "RULES" ? rules : undefined);
    const limiter = createLimiter(place === "code" ? { rules: rules as never } : {});
    const workers = middlewares.map((args) => Reflect.apply(limiter.protect, undefined, [handler, ...args]));
    return { statuses: await send(workers.at(-1), bindings, "/", 3), warnings: listWarnings() };
  }

  it("that the only rule limits every request although it has no match", async () => {
    expect(await run({ api: rule }, [])).toEqual({
      statuses: [200, 200, 429],
      warnings: [expect.stringMatching(/^rule "api" limits every request.*stops when you add a second rule/)],
    });
  });

  it("that no middleware applies a rule with match", async () => {
    expect((await run({ site: rule, login }, ["site"])).warnings).toEqual([
      expect.stringMatching(/^rule "login" matches requests, but no middleware applies it/),
    ]);
  });

  it("that a key function replaces a rule's own key", async () => {
    const rules = { ip: { ...rule, key: ["ip"] }, account: rule };
    expect((await run(rules, [["ip", "account"], { key: () => "bob" }])).warnings).toEqual([
      expect.stringMatching(/^rule "ip" has the key ip, but the middleware's key function replaces it/),
    ]);
  });

  it("but not about a key function that leaves the rule's own key alone", async () => {
    const rules = { ip: { ...rule, key: ["ip"] }, account: rule };
    const key = (_request: Request, info: { rule: string }) => (info.rule === "ip" ? undefined : "bob");
    expect((await run(rules, [["ip", "account"], { key }])).warnings).toEqual([]);
  });

  it("that a concurrency limit cannot use costAfter", async () => {
    const rules = { slots: { algorithm: "concurrent", limit: 5, hold_max: "1m" } };
    expect((await run(rules, ["slots", { costAfter: () => 1 }])).warnings).toEqual([
      expect.stringMatching(/^rule "slots" cannot use costAfter/),
    ]);
  });

  it.each([
    ["a named rule", { api: rule }, [["api"]]],
    ["a rule for calls beside one with match", { site, api: rule }, [[]]],
    ["the only rule with match false", { api: { ...rule, match: false } }, [[]]],
    ["a rule that another middleware applies", { site: rule, login }, [["login"], ["site"]]],
    ["a key function for the only rule", { api: { ...rule, key: ["ip"] } }, [["api", { key: () => "bob" }]]],
    [
      "a key function for a single rule",
      { ip: { ...rule, key: ["ip"] }, account: rule },
      [[["ip", "account"], { rules: { account: { key: () => "bob" } } }]],
    ],
  ])("and not about %s", async (_, rules, middlewares) => {
    expect((await run(rules, ...middlewares)).warnings).toEqual([]);
  });
});

it("the log warns if no rule of the table has match, so that the middleware limits nothing", async () => {
  const listWarnings = watchLog("warn", "misplaced-limiter");
  const bindings = createEnv({ site: rule, login: rule });
  expect(await send(createLimiter().protect(handler), bindings, "/", 3)).toEqual([200, 200, 200]);
  expect(listWarnings()).toEqual([
    expect.stringMatching(/^rule "site" has no match, so the middleware limits nothing/),
    expect.stringMatching(/^rule "login" has no match/),
  ]);
});
