/** Webhooks under `over = "wait"`, with real owners. The clock is the test's, so a machine that stands still changes nothing. */
import { env } from "cloudflare:workers";
import { beforeEach, expect, inject, it, vi } from "vitest";
import { decodeCommand } from "../../shared/protocol/commands.ts";
import { freshWorker } from "./fresh-worker.ts";

const HOOKS = { name: "hooks", limit: 5, window: "1s", over: "wait", deadline: "10s" };
const PATIENCE = { timeout: 60_000, interval: 5 };
let now = 0;
beforeEach(() => {
  now = Date.now();
  vi.spyOn(Date, "now").mockImplementation(() => now);
});

/** Isolates of one deployment, what its site has got, and the tickets that were asked for and settled at owners. */
async function deployment(isolates: number, ...RULES: readonly object[]) {
  const delivered: { readonly body: string; readonly at: number }[] = [];
  const tickets = { acquire: new Set<string>(), settle: new Set<string>() };
  const ORIGIN = {
    async fetch(request: Request) {
      const at = now;
      delivered.push({ body: await request.text(), at });
      return new Response("taken");
    },
  };
  /** A test may hold up the calls for turns on their way there, or back. */
  const way = {
    owner: "",
    asks: 0,
    commands: 0,
    there: async (_ticket: string) => {},
    back: async (_ticket: string) => {},
  };
  const getByName = (name: string) => ({
    async ask(frame: Uint8Array) {
      way.asks += 1;
      const reply = await env.KEY_OWNER.getByName(name).ask(frame);
      way.asks -= 1;
      return reply;
    },
    async command(frame: Uint8Array) {
      const read = decodeCommand(frame);
      const action = read.ok ? read.value.action : undefined;
      if (action?.kind === "acquire") tickets.acquire.add(action.ticket);
      way.owner = name;
      way.commands += 1;
      if (action?.kind === "acquire") await way.there(action.ticket);
      const reply = await env.KEY_OWNER.getByName(name).command(frame);
      if (action?.kind === "acquire") await way.back(action.ticket);
      if (action?.kind === "settle") tickets.settle.add(action.ticket);
      way.commands -= 1;
      return reply;
    },
  });
  const vars = { RULES, ORIGIN, KEY_OWNER: { getByName }, KEY_SECRET: crypto.randomUUID() };
  const workers = await Promise.all(Array.from({ length: isolates }, () => freshWorker(vars)));
  const answers: Response[] = [];
  const post = async (
    at: number,
    ip = "203.0.113.9",
    signal: AbortSignal | null = null,
  ): Promise<Response> => {
    const response = await (workers[at % isolates] as (typeof workers)[0]).fetch("/", {
      method: "POST",
      body: `${at}`,
      ip,
      signal,
    });
    answers.push(response);
    return response;
  };
  const answered = (status: number): number => answers.filter((one) => one.status === status).length;
  return { post, delivered, tickets, answers, answered, way };
}

it("30 webhooks in 2 s under 5 a second, over four isolates: each is delivered in order, as soon as there is room", async () => {
  const { post, delivered, tickets, answers, answered, way } = await deployment(4, HOOKS);
  const start = now;
  const comesAt = Array.from({ length: 30 }, (_, at) => start + 66 * at);
  const fitsAt = comesAt.map((_, at) => start + 66 * (at % 5) + 1_000 * Math.floor(at / 5));
  for (now of [...new Set([...comesAt, ...fitsAt])].sort((a, b) => a - b)) {
    if (comesAt.includes(now)) void post(comesAt.indexOf(now));
    const [come = 0, fit = 0] = [comesAt, fitsAt].map((times) => times.filter((at) => at <= now).length);
    const isDone = () =>
      answers.length >= fit && tickets.acquire.size >= come - 5 && tickets.settle.size >= fit - 5;
    // An Ask that is under way while the clock jumps has what it reports counted as so much later.
    await vi.waitUntil(() => isDone() && way.asks === 0, PATIENCE);
  }
  expect(answered(200)).toBe(30);
  expect(delivered).toEqual(fitsAt.map((at, place) => ({ body: `${place}`, at })));
  expect(answers.at(-1)?.headers.get("RateLimit")).toMatch(/^"hooks";r=0;/);
}, 120_000);

it.each([
  ["there", 1],
  ["back", 2],
] as const)(
  "a request whose call is slow on the way %s keeps its place",
  async (slow, limit) => {
    const { post, delivered, tickets, way } = await deployment(1, { ...HOOKS, limit });
    for (let at = 0; at < limit; at += 1) await post(0);
    let hasPassed = false;
    way[slow] = async (ticket) => {
      if (ticket !== [...tickets.acquire][0] || hasPassed) return;
      await vi.waitUntil(() => tickets.acquire.size === 2, PATIENCE);
      await scheduler.wait(30);
      now += 100;
      hasPassed = true;
    };
    const first = post(1);
    await vi.waitUntil(() => tickets.acquire.size === 1, PATIENCE);
    now += 1;
    const second = post(2);
    await vi.waitUntil(() => tickets.acquire.size === 2 && (hasPassed || slow === "back"), PATIENCE);
    // This call is behind both of theirs.
    await env.KEY_OWNER.getByName(way.owner).inspect();
    now += 1_000;
    await Promise.race([first, second]);
    await vi.waitUntil(() => tickets.settle.size > 0, PATIENCE);
    now += 1_000;
    await Promise.all([first, second]);
    expect(delivered.slice(limit).map(({ body }) => body)).toEqual(["1", "2"]);
  },
  120_000,
);

const FLOOD = inject("isFull") ? 10_000 : 1_000;

it(`of ${FLOOD} at once 50 wait, the others get 429 before any time has passed, and a quiet client gets in`, async () => {
  // All isolates share this test's context, which has timers for the requests of two.
  const { post, tickets, answered } = await deployment(2, HOOKS);
  const all = Promise.all(Array.from({ length: FLOOD }, (_, at) => post(at)));
  await vi.waitUntil(() => answered(429) >= FLOOD - 55 && answered(200) >= 5, { ...PATIENCE, interval: 50 });
  expect((await post(0, "198.51.100.7")).status).toBe(200);
  expect([answered(200), answered(429)]).toEqual([5 + 1, FLOOD - 55]);
  // No isolate asks for more places than there are.
  expect(tickets.acquire.size).toBeLessThanOrEqual(2 * 50);
  now += 1_000;
  await vi.waitUntil(() => answered(200) === 11, PATIENCE);
  now += 60_000;
  await all;
}, 120_000);

it("a request that cannot have room in time does not wait, and one whose time is over gives its place back", async () => {
  const { post, tickets } = await deployment(1, { ...HOOKS, limit: 1, window: "2s", wait_max: "1s" });
  expect([(await post(0)).status, (await post(1)).status, tickets.acquire.size]).toEqual([200, 429, 0]);
  const two = await deployment(1, { ...HOOKS, limit: 1, window: "2s", wait_max: "2100ms" });
  const statuses = Promise.all([0, 1, 2].map(async (at) => (await two.post(at)).status));
  await vi.waitUntil(() => two.tickets.acquire.size === 2, PATIENCE);
  now += 2_000;
  await vi.waitUntil(() => two.answered(200) === 2, PATIENCE);
  now += 100;
  expect((await statuses).sort()).toEqual([200, 200, 429]);
  await vi.waitFor(() => expect(two.tickets.settle).toEqual(two.tickets.acquire), PATIENCE);
}, 120_000);

it("a turn is given back where another rule denies the request that waited for it", async () => {
  const byAddress = { name: "address", limit: 1, window: "1h", threshold: 1, lease: 0, deadline: "10s" };
  const { post, tickets } = await deployment(1, { ...HOOKS, key: ["all"], limit: 1 }, byAddress);
  await post(0);
  const again = post(1);
  await vi.waitUntil(() => tickets.acquire.size === 1, PATIENCE);
  now += 1_000;
  expect(await (await again).json()).toMatchObject({ "violated-policies": ["address"] });
  // Without any more time passing.
  expect((await post(2, "198.51.100.7")).status).toBe(200);
}, 120_000);

/** The queue has one slot, and the quota of the current window is used up. */
async function startFullDeployment(isolates: number) {
  const started = await deployment(isolates, { ...HOOKS, limit: 1, window: "1m", wait_max: "20s" });
  await started.post(0);
  now += 59_000;
  return started;
}

it.each([
  ["the isolate", 1],
  ["the owner", 2],
])(
  "a disconnect frees the queue slot in %s, charges nothing and skips the handler",
  async (_, isolates) => {
    const { post, delivered, tickets, way } = await startFullDeployment(isolates);
    const client = new AbortController();
    const abandoned = post(1, undefined, client.signal);
    await vi.waitUntil(() => tickets.acquire.size === 1, PATIENCE);
    client.abort();
    // The clock stands still, so only the disconnect can end the wait.
    expect((await abandoned).status).toBe(429);
    await vi.waitUntil(() => tickets.settle.size === 1, PATIENCE);
    const next = post(2);
    await vi.waitUntil(() => tickets.acquire.size === 2, PATIENCE);
    now += 1_000;
    expect((await next).status).toBe(200);
    await vi.waitUntil(() => way.commands === 0, PATIENCE);
    expect(delivered.map(({ body }) => body)).toEqual(["0", "2"]);
    expect(await env.KEY_OWNER.getByName(way.owner).inspect()).toMatchObject([{ count: 1 }]);
  },
  120_000,
);

it.each(["there", "back"] as const)(
  "a turn is returned if the client disconnects while the call for it is on the way %s",
  async (slow) => {
    const { post, delivered, tickets, way } = await startFullDeployment(1);
    const client = new AbortController();
    way[slow] = async () => {
      client.abort();
      await vi.waitUntil(() => tickets.settle.size === 1, PATIENCE);
    };
    const abandoned = post(1, undefined, client.signal);
    await vi.waitUntil(() => tickets.acquire.size === 1, PATIENCE);
    now += 1_000;
    expect((await abandoned).status).toBe(429);
    await vi.waitUntil(() => way.commands === 0, PATIENCE);
    expect(await env.KEY_OWNER.getByName(way.owner).inspect()).toMatchObject([{ count: 0 }]);
    expect(delivered).toHaveLength(1);
  },
  120_000,
);

it("a request whose client has already disconnected is not queued", async () => {
  const { post, tickets } = await startFullDeployment(1);
  expect([(await post(1, undefined, AbortSignal.abort())).status, tickets.acquire.size]).toEqual([429, 0]);
}, 120_000);
