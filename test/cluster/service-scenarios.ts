/** The rules and the scenarios with which service-client.test.ts compares the two setups. */
import type { OutgoingHttpHeaders } from "node:http";

export interface Sent {
  readonly method?: string;
  readonly ip?: string;
  readonly headers?: OutgoingHttpHeaders;
  readonly body?: string;
}

export interface Received {
  readonly status: number;
  readonly headers: NodeJS.Dict<string[]>;
  readonly body: string;
}

/** A request that stays open until the test ends it. */
export interface OpenRequest {
  disconnect(): void;
  /** Resolves when the application has finished with the request. */
  readonly ended: Promise<unknown>;
}

/** A request whose handler waits for the test's server. */
export interface HeldRequest extends OpenRequest {
  /** Resolves when the client has the headers and a first chunk. */
  startBody(): Promise<void>;
  finish(): void;
}

export interface Client {
  go(path: string, sent?: Sent): Promise<Received>;
  /** Calls a method of the limiter. The argument "REQUEST" stands for the request. */
  call(...args: unknown[]): Promise<Received>;
  /** Resolves when the application has the request. */
  open(path: string, sent?: Sent): Promise<OpenRequest>;
  /** Resolves when the handler runs. */
  hold(path: string, sent?: Sent): Promise<HeldRequest>;
  /** Returns the result of `peek` once the background work has charged the response. */
  awaitRemaining(rule: string, remaining: number): Promise<Received>;
}

export interface Scenario {
  readonly name: string;
  /** What the embedded limiter responds, so that no scenario compares two failures. */
  readonly statuses: string;
  readonly needsSignal?: true;
  run(client: Client): Promise<readonly Received[]>;
}

// With the long deadline, a slow machine does not look like an outage.
const COUNTED = { limit: 2, window: "1h", exact: true, deadline: "10s" };
// A request waits up to 5 s for a slot, so a 200 shows that the slot was released.
const SLOTS = { algorithm: "concurrent", limit: 1, hold_max: "10m", deadline: "10s" };
const on = (path: string, rule: object = {}): object => ({ match: { path }, ...COUNTED, ...rule });

export const RULES = {
  plain: on("/plain/*"),
  leased: { match: { path: "/leased" }, limit: 100_000, window: "1h", deadline: "10s" },
  login: on("/login", { count: { status: [401, 502] } }),
  orders: on("/orders", { count: { status: [200] } }),
  cors: on("/cors"),
  keyed: on("/keyed", { key: ["header:x-api-key"], missing: "deny" }),
  listed: on("/listed", { deny: ["198.51.100.0/24"], allow: ["203.0.113.7"] }),
  banned: on("/banned"),
  tag: on("/tag", { action: { kind: "tag", header: "x-suspect" } }),
  shadow: on("/shadow", { mode: "shadow" }),
  country: on("/country", { match: { path: "/country", country: ["AU"] }, key: ["asn"] }),
  slots: { match: { path: "/slots" }, ...SLOTS },
  queue: { match: { path: "/queue/*" }, ...SLOTS },
  paced: {
    match: { path: "/paced" },
    limit: 1,
    window: "20s",
    over: "wait",
    wait_max: "1m",
    deadline: "10s",
  },
  tokens: on("/tokens", { limit: 100, cost: { by: "response-json:usage.total", hold: 10, max: 60 } }),
  priced: on("/priced", { limit: 100, cost: { by: "response-header:x-cost", hold: 10, max: 60 } }),
  upload: on("/upload", { limit: 100, cost: { by: "header:content-length", max: 100 } }),
  download: on("/download", {
    limit: 100,
    cost: { by: "response-header:content-length", hold: 1, max: 100 },
  }),
  jobs: { match: false, ...SLOTS },
  user: { match: false, ...COUNTED, limits: { pro: 4 } },
  direct: { match: false, ...COUNTED, deny: ["198.51.100.0/24"] },
};

export const OUTAGE_RULES = {
  closed: on("/closed", { on_failure: "closed", deadline: "100ms" }),
  open: on("/open", { on_failure: "open", deadline: "100ms" }),
  user: RULES.user,
  plain: RULES.plain,
};

export const query = (fields: Readonly<Record<string, unknown>>): string =>
  `?${new URLSearchParams(
    Object.entries(fields).map(([name, value]): [string, string] => [
      name,
      typeof value === "string" ? value : JSON.stringify(value),
    ]),
  )}`;

export async function repeat<T>(count: number, step: (index: number) => Promise<T>): Promise<T[]> {
  const results: T[] = [];
  for (let index = 0; index < count; index++) {
    results.push(await step(index));
  }
  return results;
}

const POST = { method: "POST" };
const CROSS = { origin: "https://other.example" };
const JSON_TYPE = [["content-type", "application/json"]];
const SOCKET = {
  headers: {
    connection: "Upgrade",
    upgrade: "websocket",
    "sec-websocket-version": "13",
    "sec-websocket-key": "dGhlIHNhbXBsZSBub25jZQ==",
  },
};
const asUser = (name: string, headers: object = {}): Sent => ({ headers: { "x-user": name, ...headers } });

export const SCENARIOS: readonly Scenario[] = [
  {
    name: "a limit, with the request's body intact",
    statuses: "200 200 429 200 200",
    run: async ({ go }) => [
      ...(await repeat(3, () => go("/plain/a", { ...POST, body: "form" }))),
      await go("/other"),
      await go("/leased?body=x"),
    ],
  },
  {
    name: "a login rule that counts only failures",
    statuses: "200 200 200 200 200 200 401 401 429",
    run: ({ go }) => repeat(9, (i) => go(`/login?status=${i === 6 || i === 7 ? 401 : 200}`, POST)),
  },
  {
    name: "a handler that throws",
    statuses: "502 502 429",
    run: ({ go }) => repeat(3, () => go("/login?throw", POST)),
  },
  {
    name: "an error is not counted as a success",
    statuses: "502 200",
    run: async ({ go, awaitRemaining }) => [await go("/orders?throw"), await awaitRemaining("orders", 2)],
  },
  {
    name: "preflights, and a 429 for another origin",
    statuses: "200 200 200 200 200 429 429",
    async run({ go }) {
      const preflight = { method: "OPTIONS", headers: { ...CROSS, "access-control-request-method": "POST" } };
      const path = `/cors${query({ body: "", headers: [["access-control-allow-origin", "*"]] })}`;
      return [
        ...(await repeat(6, (i) => go(path, i % 2 === 0 ? preflight : { headers: CROSS }))),
        await go("/cors", { headers: { ...CROSS, "sec-fetch-site": "same-site" } }),
      ];
    },
  },
  {
    name: "the application's own CORS middleware",
    statuses: "200 200 429",
    run: ({ go }) => repeat(3, () => go("/plain/own-cors", { headers: CROSS })),
  },
  {
    name: "a missing key, and the lists",
    statuses: "403 200 403 200 200 200",
    run: async ({ go }) => [
      await go("/keyed"),
      await go("/keyed", { headers: { "x-api-key": "caf\xe9" } }),
      await go("/listed", { ip: "198.51.100.9" }),
      ...(await repeat(3, () => go("/listed", { ip: "203.0.113.7" }))),
    ],
  },
  {
    name: "a permanent ban, and the ban of a network",
    statuses: "200 429 200 429",
    run: async ({ go, call }) => [
      await call("block", "banned", "REQUEST", "forever"),
      await go("/banned"),
      await call("block", "banned", "198.18.1.0/24", "1h", { network: true }),
      await go("/banned", { ip: "198.18.1.9" }),
    ],
  },
  {
    name: "a site-wide ban, on a path without a rule",
    statuses: "200 429",
    run: async ({ go, call }) => [await call("block", "*", "REQUEST", "forever"), await go("/other")],
  },
  {
    name: "a forged tag, and shadow mode",
    statuses: "200 200 200 200 200 200",
    run: async ({ go }) => [
      ...(await repeat(3, () => go("/tag", { ...POST, body: "form", headers: { "x-suspect": "forged" } }))),
      ...(await repeat(3, () => go("/shadow?body=x"))),
    ],
  },
  {
    name: "countries and networks",
    statuses: "200 200 429 200 200",
    run: async ({ go }) => [
      ...(await repeat(3, (i) => go("/country", { ip: `198.18.2.${i}` }))),
      await go("/country", { headers: { "x-cf": '{"asn":1}' } }),
      await go("/country", { headers: { "x-cf": '{"country":"DE"}' } }),
    ],
  },
  {
    name: "quota headers beside the handler's headers",
    statuses: "200 302 200",
    async run({ go }) {
      const headers = [
        ["ratelimit", '"up";r=7;t=9'],
        ["set-cookie", "a=1"],
        ["set-cookie", "b=2"],
      ];
      return [
        await go(`/plain/a${query({ headers: [["cache-control", "public, max-age=60"]] })}`),
        await go(`/plain/a${query({ status: 302, headers })}`),
        await go("/plain/head", { ip: "198.18.3.1", method: "HEAD" }),
      ];
    },
  },
  {
    name: "two middlewares with one rule",
    statuses: "200 200 429",
    run: ({ go }) => repeat(3, () => go("/plain/twice")),
  },
  {
    name: "a slot that a streamed body holds",
    statuses: "429 200",
    async run({ go, hold }) {
      const held = await hold("/slots");
      await held.startBody();
      const during = await go("/slots?body=x");
      held.finish();
      return [during, await go("/slots?body=x")];
    },
  },
  {
    name: "slots of a failing stream and of a dropped response",
    statuses: "200 200 200",
    async run({ go }) {
      await go(`/queue/a${query({ chunks: ["a", "b"], break: "" })}`);
      return [
        await go("/queue/a?body=x"),
        await go(`/queue/a${query({ chunks: ["a", "b"], drop: "" })}`),
        await go("/queue/a?body=x"),
      ];
    },
  },
  {
    name: "disconnects in the handler and in the body",
    statuses: "200",
    needsSignal: true,
    async run({ go, hold }) {
      const abandoned = await hold("/queue/b");
      abandoned.disconnect();
      abandoned.finish();
      const held = await hold("/queue/b");
      await held.startBody();
      held.disconnect();
      return [await go("/queue/b?body=x")];
    },
  },
  {
    name: "a disconnect in the queue",
    statuses: "200 200",
    needsSignal: true,
    async run({ go, open }) {
      const first = await go("/paced?body=x");
      const queued = await open("/paced?body=x", { headers: { "x-keep-alive": "1" } });
      queued.disconnect();
      await queued.ended;
      return [first, await go("/runs/paced")];
    },
  },
  {
    name: "logins that disconnect in the handler",
    statuses: "429",
    needsSignal: true,
    async run({ go, hold }) {
      await repeat(2, async () => (await hold("/login", POST)).disconnect());
      return [await go("/login", POST)];
    },
  },
  {
    name: "a disconnect during reserve",
    statuses: "200 200",
    needsSignal: true,
    async run({ call, open }) {
      const waiting = { request: "REQUEST", wait: "25s" };
      const { receipt } = JSON.parse((await call("hold", "jobs", "ann")).body);
      const queued = await open("/call", { ...POST, body: JSON.stringify(["hold", "jobs", "ann", waiting]) });
      queued.disconnect();
      await queued.ended;
      return [await call("settle", receipt), await call("reserve", "jobs", "ann", waiting)];
    },
  },
  {
    name: "WebSockets",
    statuses: "101 101 429 101 429",
    run: async ({ go }) => [
      ...(await repeat(3, () => go("/plain/a", SOCKET))),
      ...(await repeat(2, () => go("/slots", SOCKET))),
    ],
  },
  {
    name: "costs in JSON, in an event stream, and in a compressed body",
    statuses: "200 200 200 200 200 200",
    async run({ go, awaitRemaining }) {
      const chunks = ['data: {"usage":{"to', 'tal":21}}\n\n'];
      return [
        await go(`/tokens${query({ body: { usage: { total: 33 } }, headers: JSON_TYPE })}`),
        await awaitRemaining("tokens", 67),
        await go(`/tokens${query({ chunks, headers: [["content-type", "text/event-stream"]] })}`),
        await awaitRemaining("tokens", 46),
        await go("/tokens?origin=gzip", { headers: { "accept-encoding": "gzip" } }),
        await awaitRemaining("tokens", 1),
      ];
    },
  },
  {
    name: "costs in headers, and bytes in both directions",
    statuses: "200 200 200 429 411 200 200",
    run: async ({ go, awaitRemaining }) => [
      await go(`/priced${query({ body: "x", headers: [["x-cost", "50"]] })}`),
      await awaitRemaining("priced", 50),
      ...(await repeat(2, () =>
        go("/upload", { ...POST, body: "x".repeat(60), headers: { "content-length": 60 } }),
      )),
      await go("/upload", { ...POST, body: "xy" }),
      await go("/download?body=1234567"),
      await awaitRemaining("download", 93),
    ],
  },
  {
    name: "the functions key, plan, cost, skip and onDenied",
    statuses: "200 200 418 420 200 200 418 418 200",
    run: async ({ go }) => [
      ...(await repeat(3, () => go("/user", asUser("ann", CROSS)))),
      await go("/user", asUser("ann", { ...CROSS, "x-exception": "1" })),
      await go("/user", asUser("ann", { "x-admin": "1" })),
      ...(await repeat(2, () => go("/user", asUser("bob", { "x-plan": "pro", "x-cost": "3" })))),
      await go("/user", asUser("refuse")),
      await go("/user", asUser("throw")),
    ],
  },
  {
    name: "a key from the body, also from a padded one",
    statuses: "200 200 418 418",
    run: async ({ go }) => [
      ...(await repeat(3, (i) => go("/user", { ...POST, ip: `198.18.4.${i}`, body: '{"user":"cat"}' }))),
      await go("/user", { ...POST, body: `{"user":"cat"}${" ".repeat(70_000)}` }),
    ],
  },
  {
    name: "methods, with valid and invalid values",
    statuses: "200 200 200 200 200 200 200 400 400 400 400 400",
    run: async ({ go, call }) => [
      ...(await repeat(3, () => call("limit", "direct", 42, { request: "REQUEST", plan: null }))),
      await go("/call", {
        ...POST,
        ip: "198.51.100.9",
        body: '["limit","direct","eve",{"request":"REQUEST"}]',
      }),
      await call("limitAll", { direct: { key: ["cid", "REQUEST"] }, user: "cid" }),
      await call("reserve", "direct", "dan"),
      await call("peek", "direct", 42),
      await call("limit", "nothing", "ann"),
      await call("limit", "direct", 42, { cost: -3 }),
      await call("limit", "direct", null),
      await call("limit", "direct", "ann", { costs: 1 }),
      await call("limit", "direct", { url: "http://a/", method: "GET", headers: {} }),
    ],
  },
  {
    name: "the adapters",
    statuses: "200 200 200 200",
    run: async ({ call }) => [
      ...(await repeat(2, () => call("binding", "direct", { key: "fay", delta: 5 }))),
      ...(await repeat(2, (i) =>
        call("consume", "direct", `198.51.10${i}.9|/sign-in`, { window: 3_600, max: 3 }),
      )),
    ],
  },
];
