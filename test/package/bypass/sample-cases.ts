/** The cases for the manual's samples and the examples, under the names that `findPrograms` gives them. */
import { parse as parseJson } from "jsonc-parser";
import { parse as parseToml } from "smol-toml";
import { findCodeBlocks } from "../../../scripts/markdown.ts";
import { readRepositoryFile } from "../docs.ts";
import { byUser, type Case, type PlainRequest } from "./case.ts";
import { WEBSOCKET_HEADERS } from "./raw-request.ts";

/** Returns all rules of a `wrangler.toml`, or of the Wrangler configurations on a page. */
function readRules(file: string): Record<string, object> {
  const text = readRepositoryFile(file);
  const blocks = file.endsWith(".toml") ? [{ language: "toml", code: text }] : findCodeBlocks(text);
  const configs = blocks
    .filter(({ language }) => language === "toml" || language === "jsonc")
    .map(({ language, code }) => (language === "toml" ? parseToml(code) : parseJson(code)));
  return Object.assign({}, ...configs.map((config) => config.vars?.RULES));
}

const hasPath = (pattern: RegExp): string => `probe.listPaths().some((path) => ${pattern}.test(path))`;
const bearer = (token: string): PlainRequest => ({ headers: { Authorization: `Bearer ${token}` } });
const logIn = (field: string, account: string, password = "wrong"): PlainRequest => ({
  target: "/login",
  headers: { "Content-Type": "application/x-www-form-urlencoded" },
  body: `${field}=${account}&password=${password}`,
});

/** Anyone may try any account, so naming another one gains nothing. */
const byAccount = (field: string): Partial<Case> => ({
  ...byUser((user) => logIn(field, user)),
  bystanderKey: undefined,
});

/** Handlers without authentication, which serve every method. */
const PROXY = { servesPreflights: true };
const HELLO = { servesPreflights: true, work: 'new Response("Hello")' };

const HELLO_API: Case = {
  ...HELLO,
  rule: "api",
  allowed: 100,
  request: { target: "/api/reports/7" },
  when: hasPath(/^\/api\//),
};

/** The quick start's rule. Samples that show no rules of their own use it too. */
const DEMO: Case = {
  rule: "demo",
  rules: readRules("docs/quick-start.md"),
  allowed: 5,
  request: { target: "/onecount-demo" },
  work: 'new Response("hello\\n")',
  when: hasPath(/^\/onecount-demo$/),
  servesPreflights: true,
};

const signIn = (target: string): Partial<Case> => ({
  ...byUser((user) => ({ target, headers: { "X-Customer": user } })),
  edits: { 'userId = "ann"': 'userId = probe.getHeader("X-Customer")' },
  when: 'userId === "ann"',
});

const ITEMS_BY_USER: Partial<Case> = {
  ...signIn("/api/items"),
  work: "c.json([])",
  when: 'probe.getHeader("X-Customer") === "ann"',
};

function createLoginCases(fields: Partial<Case>): Case[] {
  const shared = { ...fields, honest: logIn("email", "ann", "right") };
  return [
    { ...shared, rule: "login-ip", allowed: 5, request: logIn("email", "ann") },
    { ...shared, rule: "login-account", allowed: 10, ...byAccount("email"), when: 'email === "ann"' },
  ];
}

const createRouterCase = (work: string, account: string): Case => ({
  rule: "site",
  allowed: 5,
  key: "bob",
  request: { target: "/hello/you", ...bearer("bob-secret") },
  bystander: bearer("ann-secret"),
  bystanderKey: "ann",
  work,
  when: `${account}?.id === "bob"`,
});

const BY_TOKEN = {
  ...byUser(bearer),
  key: "Bearer ann",
  bystanderKey: "Bearer bob",
  when: 'probe.getBearerToken() === "ann"',
};
const USES_COST_AFTER = "connectLimiter has no costAfter";
const CHAT_KEY = "a".repeat(64);

const MANUAL: Readonly<Record<string, Case | Case[]>> = {
  "README.md: Onecount": HELLO_API,
  "docs/quick-start.md: 2. Run `init`": DEMO,
  "docs/add-limits.md: 2. Call the limiter": [
    { rule: "contact", allowed: 3, request: { target: "/contact", body: "{}" }, work: 'c.text("Sent")' },
    { ...ITEMS_BY_USER, rule: "burst", allowed: 20 },
    { ...ITEMS_BY_USER, rule: "daily", allowed: 5, bindings: '{ DAILY_LIMIT: "5" }' },
  ],
  "docs/add-limits.md: If your handler has a wrapper": HELLO_API,
  "docs/guides/frameworks.md: Hono": [
    { rule: "api", allowed: 100, request: { target: "/api/items" }, work: "c.json([])" },
    { rule: "signup", allowed: 3, request: { target: "/signup", body: "{}" }, work: 'c.text("Welcome")' },
  ],
  "docs/guides/frameworks.md: itty-router": {
    rule: "api",
    allowed: 100,
    request: { target: "/api/items" },
    work: "[]",
  },
  "docs/guides/frameworks.md: Class Workers": {
    ...HELLO,
    rule: "api",
    allowed: 100,
    work: "new Response(request.url)",
  },
  "docs/guides/llm-budgets.md: Give each user a daily budget": {
    // Nine such prompts leave too little for an empty one.
    ...byUser((user) => ({ target: "/chat", body: "x".repeat(9_900), ...bearer(user) })),
    rule: "tokens",
    allowed: 9,
    isFullWork: 'Number(probe.getHeader("Content-Length")) >= 9_900',
    when: BY_TOKEN.when,
    edits: { 'authorization === "Bearer demo" ? "ann" : undefined': "probe.getBearerToken()" },
    bindings: '{ MODEL_URL: "http://model.example" }',
    embeddedOnly: USES_COST_AFTER,
  },
  "docs/guides/login.md: Limit failed logins": createLoginCases({
    work: 'verifyPassword(email, String(form.get("password")))',
    edits: { "return undefined;": "return probe.checkPassword(password);" },
  }),
  "docs/guides/migrating.md: From express-rate-limit": { ...PROXY, rule: "site", allowed: 5 },
  "docs/guides/migrating.md: From hono-rate-limiter": { rule: "site", allowed: 5, work: "getLimitResult(c)" },
  "docs/guides/migrating.md: From Upstash": {
    ...byUser((user) => ({ headers: { "X-User": user } })),
    rule: "user",
    allowed: 3,
    // biome-ignore lint/suspicious/noTemplateCurlyInString: this is the sample's source
    work: "new Response(`${result.remaining} left`)",
    when: 'id === "ann"',
  },
  "docs/guides/other-setups.md: The limiter in its own Worker": DEMO,
  "docs/guides/other-setups.md: Cloudflare Pages": {
    ...DEMO,
    work: "(context as object as Context).next(request)",
    handler: `{
      fetch: (request, env, ctx) =>
        sample.onRequest({ request, env, waitUntil: ctx.waitUntil.bind(ctx), next: async () => new Response() }),
    }`,
  },
  "docs/guides/plans-and-quotas.md: Set a monthly quota for each plan": {
    rule: "api",
    allowed: 1_000,
    key: "ann",
    request: { target: "/api/hello", ...bearer("free-demo") },
    bystander: bearer("pro-demo"),
    work: 'c.json({ hello: "world" })',
  },
  "docs/guides/proxy.md: Try it locally": {
    ...PROXY,
    rule: "search",
    rules: readRules("docs/guides/proxy.md"),
    allowed: 10,
    request: { target: "/search" },
    when: hasPath(/^\/search$/),
    embeddedOnly: "the proxy is a finished Worker",
    withoutBan: "the proxy exports no limiter",
  },
  "docs/guides/recipes.md: Replace Cloudflare's binding": {
    ...byUser((user) => ({ target: `/${user}` })),
    key: "/ann",
    bystanderKey: undefined,
    rule: "api",
    allowed: 100,
    work: HELLO.work,
    when: 'new URL(request.url).pathname === "/ann"',
  },
  "docs/guides/recipes.md: Ban scanners with a trap": { ...HELLO, rule: "site", allowed: 100 },
  "docs/guides/testing.md: Test your limits": { ...DEMO, work: "new Response(request.url)" },
  "docs/reference/configuration.md: Add a plug-in": { ...HELLO, rule: "requests", allowed: 100 },
  "docs/reference/dashboard.md: Without `init`": { ...DEMO, ...HELLO },
  "docs/reference/rules.md: Limit open WebSockets": {
    rule: "sockets",
    allowed: 3,
    request: { headers: WEBSOCKET_HEADERS },
    work: "server.accept()",
    // Each rejection would take that long.
    edits: { 'wait: "5s"': "" },
    embeddedOnly: "A socket cannot be passed to another Worker.",
  },
  "docs/reference/typescript-api.md: Middleware options": {
    ...byUser((user) => ({ target: "/chat", body: "{}", ...bearer(user) })),
    rule: "requests",
    allowed: 10,
    work: 'c.text("Hello", 200, { "x-tokens": "12" })',
    when: BY_TOKEN.when,
    edits: { 'c.get("userId")': "probe.getBearerToken()" },
    embeddedOnly: USES_COST_AFTER,
  },
  "docs/reference/typescript-api.md: Observers": { ...HELLO, rule: "requests", allowed: 100 },
};

const EXAMPLES: Readonly<Record<string, Case | Case[]>> = {
  "examples/chat/src/index.ts": {
    rule: "sending",
    rules: readRules("examples/chat/wrangler.toml"),
    allowed: 10,
    key: CHAT_KEY,
    request: {
      target: "/ann/to/bob",
      headers: { Cookie: `key=${CHAT_KEY}` },
      body: '{"window":"w","number":1,"text":"Hi"}',
    },
    bystander: { headers: { Cookie: `key=${"b".repeat(64)}` } },
    bystanderKey: "b".repeat(64),
    work: "deliver(name, { ...fields, addressee }, env)",
    when: `readKey(request) === "${CHAT_KEY}"`,
    bindings:
      "{ PERSON: { getByName: () => ({ knows: async () => true, receive: async () => undefined }) } }",
  },
  "examples/hono/src/index.ts": createRouterCase('c.req.param("name")', 'c.get("account")'),
  "examples/itty/src/index.ts": createRouterCase("({ hello: name })", "probe.getRequest().account"),
  "examples/login/src/index.ts": {
    ...byAccount("account"),
    key: "ann from 192.0.2.1",
    keepsIp: true,
    rule: "guesses",
    allowed: 5,
    work: "verifyPassword(account, password)",
    when: 'account === "ann"',
  },
  "examples/model-gateway/src/index.ts": {
    ...byUser((user) => ({ target: "/v1/chat/completions", body: '{"max_tokens":4993}', ...bearer(user) })),
    rule: "tokens",
    allowed: 2,
    bindings: '{ PROVIDER_URL: "http://provider.example", CLIENT_KEYS: "ann bob" }',
    origin: { body: '{"usage":{"total_tokens":5000}}' },
  },
  "examples/paid-api/src/index.ts": {
    ...byUser((user) => ({
      target: "/v1/slugs",
      body: JSON.stringify({ titles: Array(250).fill("a") }),
      ...bearer(user),
    })),
    rule: "credits",
    allowed: 4,
    work: 'c.get("titles").map(toSlug)',
    when: 'c.get("account").id === "ann"',
    bindings: `{
      DB: { prepare: () => ({ bind: () => ({ first: async () => ({ id: probe.getBearerToken(), plan: "free", anchor: Date.UTC(2026, 0, 7) }) }) }) },
    }`,
  },
  "examples/plain/src/index.ts": {
    ...HELLO,
    rule: "site",
    rules: readRules("examples/plain/wrangler.toml"),
    allowed: 5,
    work: "new URL(request.url).pathname",
  },
  "examples/recipes/src/accounts.ts": {
    rule: "accounts",
    allowed: 5,
    request: { target: "/login", headers: { "X-Account": "ann" } },
    // The first five requests use five accounts, and all later ones a sixth. A fresh client never repeats one.
    edits: {
      "getAccount(request)":
        'getAccount(request) + Math.min(++probe.round.sent, probe.round.state === "fresh" ? Infinity : 6)',
    },
    withoutBan: "the rule does not apply to an account that the client has used",
    peeks: true,
    when: 'probe.getHeader("X-Account")',
  },
  "examples/recipes/src/batches.ts": {
    ...PROXY,
    rule: "calls",
    allowed: 4,
    request: { target: "/graphql", body: JSON.stringify(Array(25).fill({})) },
    when: hasPath(/^\/graphql$/),
    isFullWork: 'probe.getRequest().method === "POST" && Number(probe.getHeader("Content-Length")) > 75',
  },
  "examples/recipes/src/challenge.ts": {
    ...PROXY,
    rule: "pages",
    allowed: 20,
    bindings: '{ PASS_SECRET: "secret" }',
  },
  "examples/recipes/src/crawlers.ts": { ...PROXY, rule: "pages", allowed: 30 },
  "examples/recipes/src/dollars.ts": {
    ...BY_TOKEN,
    rule: "budget",
    runsClock: true,
    allowed: 20,
    embeddedOnly: USES_COST_AFTER,
  },
  "examples/recipes/src/health.ts": {
    ...PROXY,
    rule: "site",
    allowed: 20,
    request: { target: "/reports" },
    when: hasPath(/^\/reports/),
  },
  "examples/recipes/src/observer.ts": {
    ...PROXY,
    rule: "site",
    allowed: 20,
    bindings: "{ DECISIONS: { writeDataPoint() {} } }",
  },
  "examples/recipes/src/provider.ts": { rule: "provider", allowed: 600, key: "all", bystander: false },
  "examples/recipes/src/reserve.ts": { ...PROXY, rule: "client", allowed: 10 },
  "examples/recipes/src/reset.ts": {
    ...byUser((user) => ({ target: "/login", headers: { "X-Account": user }, body: "password=wrong" })),
    rule: "account",
    allowed: 5,
    work: "fetch(request)",
    when: 'account === "ann"',
    origin: { status: 401 },
  },
  "examples/recipes/src/streams.ts": { ...BY_TOKEN, rule: "tokens", allowed: 12 },
  "examples/recipes/src/teams.ts": {
    ...byUser((user) => ({ headers: { "X-User": user, "X-Organization": `${user}-inc` } })),
    rule: "user",
    allowed: 20,
    work: "fetch(request)",
    when: 'user.id === "ann"',
  },
  "examples/recipes/src/tests.ts": { ...PROXY, rule: "site", allowed: 20 },
};

export const SAMPLE_CASES = { ...MANUAL, ...EXAMPLES };

export const LOGIN_BATCH_CASES: readonly Case[] = createLoginCases({
  work: "verifyPassword(email, String(credentials.password))",
  batch: 4,
});

/** The programs that limit no work for a client's HTTP request, each with the reason. */
export const WITHOUT_CLIENTS: Readonly<Record<string, string>> = {
  "docs/guides/call-an-api.md: Wait for quota before each call": "a queue consumer",
  "docs/guides/call-an-api.md: Queue consumers": "a queue consumer",
  "docs/guides/other-setups.md: The limiter in its own Worker (2)": "the limiter's Worker",
  "docs/guides/testing.md: Test through the service binding":
    "it adds the limiter's Worker to another sample",
  "docs/operations/removing.md: 2. Remove the code": "it has no limiter",
  "docs/reference/http-api.md: Enable the API": "it applies no rule to its handler",
  "examples/nightly-job/src/index.ts": "a queue consumer",
};
