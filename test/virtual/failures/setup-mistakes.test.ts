/** A mistake in the setup never turns the limits off. It stops the Worker at startup, or else it acts as an outage. */
import { describe, expect, it } from "vitest";
import { deploy, type Isolate, MINUTE, type Scope, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";

const LOGIN = { match: { path: "/login" }, limit: 5, window: "15m" } as const;
const PAY = { match: { path: "/pay" }, limit: 500, window: "15m", on_failure: "closed" } as const;

async function sendEight(isolate: Isolate, path: string, ip = "203.0.113.1"): Promise<string> {
  const statuses: number[] = [];
  while (statuses.length < 8) {
    statuses.push((await isolate.fetch(path, { ip })).status);
  }
  return statuses.join(" ");
}

const LIMITED = "200 200 200 200 200 429 429 429";
const ALLOWED = "200 200 200 200 200 200 200 200";
const UNAVAILABLE = "503 503 503 503 503 503 503 503";

const callApi = (isolate: Isolate, route: string, body: object): Promise<Response> =>
  isolate.fetch(`/_onecount/v1/${route}`, {
    method: "POST",
    headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
    body: JSON.stringify(body),
  });

/** The variables appear after startup, as they do to a limiter that a handler creates. */
function addVariables<Started extends { readonly env: object }>(
  isolate: Started,
  variables: object,
): Started {
  Object.assign(isolate.env, variables);
  return isolate;
}

function refuseJurisdiction(): never {
  throw new Error("this account cannot use that jurisdiction");
}

const FAILING_STORE = { get: () => Promise.reject(new Error("no such secret")) };

describe.each<[string, object, string]>([
  ["KeyOwner is not declared", { KEY_OWNER: undefined }, "KeyOwner"],
  ["JURISDICTION is misspelled", { JURISDICTION: "europe" }, "JURISDICTION"],
  [
    "Cloudflare refuses the jurisdiction",
    { JURISDICTION: "fedramp", KEY_OWNER: { getByName() {}, jurisdiction: refuseJurisdiction } },
    "JURISDICTION: .*cannot use that jurisdiction",
  ],
  ["KEY_SECRET is a list", { KEY_SECRET: ["a"] }, "KEY_SECRET"],
  ["KEY_SECRET is not in the Secrets Store", { KEY_SECRET: FAILING_STORE }, "KEY_SECRET"],
])("if %s", (_mistake, variables, problem) => {
  const start = async (env: object = {}) => {
    const site = await deploy({ rules: { login: LOGIN, pay: PAY }, env: { ADMIN_TOKEN, ...env } });
    return { site, isolate: addVariables(site.startIsolate(), variables) };
  };

  it("each isolate counts alone, at once, and calls no Durable Object", async () => {
    const { site, isolate } = await start();
    const startedAt = site.now;
    expect(await sendEight(isolate, "/login")).toBe(LIMITED);
    expect(await sendEight(isolate, "/login", "203.0.113.2")).toBe(LIMITED);
    expect(await sendEight(isolate, "/pay")).toBe(UNAVAILABLE);
    expect(await sendEight(isolate, "/other")).toBe(ALLOWED);
    expect(site.now - startedAt).toBeLessThan(SECOND);

    await site.advance(31 * MINUTE);
    expect(await sendEight(isolate, "/login")).toBe(LIMITED);
    expect(site.objects()).toEqual([]);
    expect(JSON.stringify(site.logs("bad-config")[0])).toMatch(new RegExp(problem));
  });

  it("`limit` and `attempt` share that counter with the service binding and the HTTP API", async () => {
    const { isolate } = await start();
    const call = { rule: "login", key: "ann" };
    const callEach = async () => [
      (await isolate.limiter.limit("login", "ann")).success,
      (await isolate.service.limit(call)).success,
      (await (await callApi(isolate, "limit", call)).json<{ decision: { success: boolean } }>()).decision
        .success,
    ];
    expect([...(await callEach()), ...(await callEach())]).toEqual([true, true, true, true, true, false]);
    expect(await isolate.limiter.attempt({ login: "ann" }, () => 1, { failed: () => true })).toHaveProperty(
      "rejection.success",
      false,
    );
    expect(await isolate.limiter.attempt({ login: "bob" }, () => 1, { failed: () => true })).toMatchObject({
      value: 1,
    });
    for (const options of [{}, { window: "1m" }] as const) {
      expect(await isolate.limiter.limit("pay", "ann", options)).toMatchObject({ reason: "unavailable" });
    }
  });

  it("all other calls fail, and name the mistake", async () => {
    const { isolate } = await start();
    await expect(isolate.limiter.peek("login", "ann")).rejects.toThrow(new RegExp(problem));
    await expect(isolate.service.block("login", "ann", 60)).rejects.toThrow(new RegExp(problem));
    const response = await callApi(isolate, "find", { key: "ann" });
    expect([response.status, await response.text()]).toEqual([503, expect.stringMatching(problem)]);
  });

  it("FAIL_CLOSED_ON_BAD_CONFIG rejects everything, and ENFORCE = false nothing", async () => {
    const { isolate } = await start({ FAIL_CLOSED_ON_BAD_CONFIG: true });
    expect(await sendEight(isolate, "/other")).toBe(UNAVAILABLE);
    expect(await isolate.limiter.limit("login", "ann")).toMatchObject({ reason: "unavailable" });
    expect(await sendEight((await start({ ENFORCE: false })).isolate, "/pay")).toBe(ALLOWED);
  });
});

it.each([
  ["cannot be read", FAILING_STORE],
  ["has a typo in the Secrets Store", { get: async () => "192.0.2.300" }],
  ["has a typo that shows only after startup", "192.0.2.300"],
])(
  "while TRUSTED_PROXIES %s, the clients behind a proxy are not counted as one",
  async (_, TRUSTED_PROXIES) => {
    const site = await deploy({ rules: { login: LOGIN, pay: PAY } });
    const isolate = addVariables(site.startIsolate(), { TRUSTED_PROXIES });
    expect([await sendEight(isolate, "/login"), await sendEight(isolate, "/pay")]).toEqual([
      ALLOWED,
      UNAVAILABLE,
    ]);
    expect(JSON.stringify(site.logs("bad-config")[0])).toContain("TRUSTED_PROXIES");
  },
);

it("a typo in the Secrets Store does not replace the proxies of a running isolate", async () => {
  let proxies = "192.0.2.1";
  const site = await deploy({
    rules: { login: LOGIN },
    env: { TRUSTED_PROXIES: { get: async () => proxies } },
  });
  const isolate = site.startIsolate();
  const sendFrom = async (client: string): Promise<number> =>
    (await isolate.fetch("/login", { ip: "192.0.2.1", headers: { "X-Forwarded-For": client } })).status;
  await sendFrom("203.0.113.1");

  proxies = "192.0.2.1, 192.0.2.300";
  await site.advance(2 * MINUTE);
  const statuses: number[] = [];
  for (const client of [2, 3, 4, 5, 6, 7, 8, 1, 1, 1, 1, 1]) {
    statuses.push(await sendFrom(`203.0.113.${client}`));
  }
  expect(statuses).toEqual([...Array(11).fill(200), 429]);
});

const CHANGEABLE = { match: false, limit: 5, window: "1h", algorithm: "token-bucket" } as const;

function createTwoLimiters({ createLimiter }: Scope) {
  const first = createLimiter({ rules: { first: CHANGEABLE } });
  const limiter = createLimiter({ rules: { second: CHANGEABLE } });
  return { limiter, fetch: first.protect(() => new Response()).fetch };
}

describe("at startup", () => {
  it.each<[unknown, string]>([
    [{ login: { ...LOGIN, blok_for: "1h" } }, 'rule "login", blok_for'],
    [{ login: { match: LOGIN.match, limt: 5, window: "15m" } }, 'rule "login", limt'],
    [{ login: { ...LOGIN, match: { pth: "/login" } } }, 'rule "login", match.pth'],
    [{ login: { ...LOGIN, window: "15 moons" } }, 'rule "login", window'],
    [{ login: { ...LOGIN, on_failure: "close" } }, 'rule "login", on_failure'],
    [{ login: { ...LOGIN, allow: ["203.0.113.256"] } }, 'rule "login", allow'],
    [{ login: LOGIN, pay: 5 }, 'rule "pay"'],
    [{ first: { algorithm: "concurrent" } }, 'rule "first", window'],
    [{ second: { limit: "fifty" } }, 'rule "second", limit'],
    [{ login: { match: LOGIN.match, limit: 5 } }, 'rule "login", window'],
    [{ login: LOGIN, calls: { window: "1m" } }, 'rule "calls", limit'],
    [{ login: { ...LOGIN, burst: 9 } }, 'rule "login", burst'],
    [{ limit: 5, window: "1m" }, "RULES"],
    ['{ "login": { "limit": 5, }', "RULES"],
  ])("RULES = %j stops the Worker", async (RULES, problem) => {
    const starting = deploy({ worker: createTwoLimiters, env: { RULES } }).then((site) =>
      site.startIsolate(),
    );
    await expect(starting).rejects.toThrow(`Onecount cannot start: ${problem}`);
  });

  it("an entry may change single fields of a limiter that is created later", async () => {
    const RULES = { login: LOGIN, second: { match: false, limit: 50, window: "1m", burst: 60 } };
    const site = await deploy({ worker: createTwoLimiters, env: { RULES } });
    const isolate = site.startIsolate();
    expect(await sendEight(isolate, "/login")).toBe(LIMITED);
    expect(await isolate.limiter.limit("second", "ann")).toMatchObject({ success: true, remaining: 59 });
    expect(site.logs("bad-config")).toEqual([]);
  });

  const protectWith = (...args: unknown[]) =>
    deploy({
      env: { RULES: { login: LOGIN } },
      worker: ({ createLimiter }): object =>
        Reflect.apply(createLimiter({ rules: { pay: PAY } }).protect, undefined, [
          () => new Response(),
          ...args,
        ]),
    });

  it.each([
    ["logn", "login"],
    [["login", "Pay"], "pay"],
    [{ rules: { lgoin: { key: () => "ann" } } }, "login"],
  ])("a middleware with the misspelled name in %j stops the Worker", async (names, meant) => {
    const site = await protectWith(names);
    expect(() => site.startIsolate()).toThrow(`did you mean "${meant}"?`);
  });

  it("a middleware that names an unknown rule stops the Worker, unless it has no RULES", async () => {
    const site = await protectWith(["pay", "exports"]);
    expect(() => site.startIsolate()).toThrow('unknown rule "exports"; the rules are pay, login');
    expect(await sendEight(site.startIsolate("LHR", { env: { RULES: undefined } }), "/pay")).toBe(ALLOWED);
  });

  it("a middleware that names the rule of another limiter stops the Worker", async () => {
    const site = await deploy({
      env: { RULES: { first: { limit: 9 } } },
      worker({ createLimiter }): object {
        createLimiter({ rules: { first: CHANGEABLE } });
        return createLimiter().protect(() => new Response(), "first");
      },
    });
    expect(() => site.startIsolate()).toThrow('unknown rule "first"');
  });

  it("an entry for a limiter that is created after `protect` stops the Worker, and the error says what to do", async () => {
    const site = await deploy({
      env: { RULES: { second: { limit: 9 } } },
      worker({ createLimiter }): object {
        const handler = createLimiter({ rules: { pay: PAY } }).protect(() => new Response());
        return { ...handler, limiter: createLimiter({ rules: { second: CHANGEABLE } }) };
      },
    });
    expect(() => site.startIsolate()).toThrow("create that rule's limiter before any middleware");
  });

  it.each([undefined, "", {}])("RULES = %j does not stop the Worker", async (RULES) => {
    const site = await deploy({ rules: { login: LOGIN }, env: { RULES } });
    expect(await sendEight(site.startIsolate(), "/login")).toBe(LIMITED);
  });
});

describe("in a limiter that a handler creates", () => {
  const worker = ({ createLimiter }: Scope) => ({
    fetch: (request: Request, env: never, ctx: ExecutionContext) =>
      createLimiter()
        .protect(() => new Response())
        .fetch(request as never, env, ctx),
    limiter: {
      limit: (rule: string, key: string, options?: object) => createLimiter().limit(rule, key, options),
    },
  });

  const start = async (RULES: object) => {
    const site = await deploy({ worker });
    return { site, startIsolate: () => addVariables(site.startIsolate(), { RULES }) };
  };
  const { match, limit, window } = LOGIN;

  it.each([
    { ...LOGIN, blok_for: "1h" },
    { match, limt: limit, window },
    { mtach: match, limit, window },
    { match: { pth: "/login" }, limit, window },
  ])("the misspelled rule %j is counted by each isolate alone", async (login) => {
    const { site, startIsolate } = await start({ login, valid: { ...LOGIN, match: { path: "/valid" } } });
    const [first, second] = [startIsolate(), startIsolate()];
    expect([await sendEight(first, "/login"), await sendEight(second, "/login")]).toEqual([LIMITED, LIMITED]);
    expect(await sendEight(first, "/other")).toBe(ALLOWED);
    expect(await first.limiter.limit("login", "ann", { window: "1m" })).toMatchObject({ source: "fallback" });
    expect(site.objects("owner")).toEqual([]);
    expect(site.logs("bad-config")[0]).toMatchObject({ leftOut: ["login"] });

    expect(await sendEight(first, "/valid")).toBe(LIMITED);
    expect(await sendEight(second, "/valid")).toBe("429 429 429 429 429 429 429 429");
  });

  it.each([
    { ...LOGIN, blok_for: "1h" },
    { ...LOGIN, limit: "five" },
    { ...LOGIN, key: ["user"] },
    { ...LOGIN, methods: ["POST"] },
    { match, limit },
  ])("the invalid rule %j rejects only its own requests if it fails closed", async (login) => {
    const isolate = (await start({ login: { ...login, on_failure: "closed" } })).startIsolate();
    expect([await sendEight(isolate, "/login"), await sendEight(isolate, "/")]).toEqual([
      UNAVAILABLE,
      ALLOWED,
    ]);
    expect(await isolate.limiter.limit("login", "ann")).toMatchObject({ reason: "unavailable" });
  });

  it.each([
    { ...LOGIN, key: ["user"] },
    { ...LOGIN, methods: ["POST"] },
    { path: "/login", limit, window },
    { ...LOGIN, mode: "shadw" },
  ])("the rule %j rejects no client, because a guess could reject one below its limit", async (login) => {
    const isolate = (await start({ login })).startIsolate();
    expect(await sendEight(isolate, "/login")).toBe(ALLOWED);
    expect(await isolate.limiter.limit("login", "ann", { cost: 50 })).toMatchObject({ success: true });
  });

  it("a rule whose requests are unknown does not close the whole site", async () => {
    const { startIsolate } = await start({ login: { path: "/login", limit, window, on_failure: "closed" } });
    expect(await sendEight(startIsolate(), "/")).toBe(ALLOWED);
  });
});

describe("a rule that is found to be invalid after startup", () => {
  const RULES = { login: LOGIN, bad: { match: { path: "/bad" }, window: "1m", on_failure: "closed" } };
  const PROBLEM = expect.stringContaining('rule "bad", limit');
  const start = async (rules: object) => {
    const site = await deploy({
      env: { ADMIN_TOKEN },
      worker({ createLimiter, load }) {
        const limiter = createLimiter({ plugins: [load("dashboard").dashboard] });
        return { limiter, ...limiter.protect(() => new Response()) };
      },
    });
    const isolate = addVariables(site.startIsolate(), { RULES: rules });
    return createFrontEnds(() => isolate);
  };

  it("is listed as a problem, and not as a rule", async () => {
    const { http, binding, cli } = await start(RULES);
    expect(await http("rules")).toMatchObject({ rules: [{ name: "login" }], problems: [PROBLEM] });
    expect(await binding("rules")).toMatchObject([{ name: "login" }]);
    expect((await cli("list", "rules")).stdout).toMatch(/Invalid rules are not listed:\nrule "bad", limit/);
    expect(await (await start({ login: LOGIN })).http("rules")).not.toHaveProperty("problems");
  });

  it.each([RULES, { bad: RULES.bad }])(
    "fails a command with the mistake, but decides a request: %j",
    async (rules) => {
      const { api, binding } = await start(rules);
      const client = { rule: "bad", key: "ann" };
      expect(await api("block", { ...client, seconds: 60 })).toMatchObject({
        status: 503,
        body: { code: "bad-config", detail: PROBLEM },
      });
      expect(await binding("inspect", "bad", "ann")).toEqual({ code: "invalid-config", message: PROBLEM });
      expect(await binding("limit", client)).toMatchObject({ success: false, reason: "unavailable" });
      expect((await api("limit", client)).body).toMatchObject({ decision: { reason: "unavailable" } });
    },
  );
});
