/** What the API tells and takes of somebody who is on call: who is meant by an address, who changed what, what happened. */
import { expect, it, vi } from "vitest";
import { LimitedClientSet } from "../../plugins/metrics/logic/limited-client-set.ts";
import type { HistoryView, LiveMessage, ManualChangeView } from "../../shared/protocol/dashboard-stream.ts";
import { epochMs } from "../../shared/time.ts";
import { type FreshWorker, freshWorker, ruleOf } from "./fresh-worker.ts";

const TOKEN = "0123456789abcdef0123456789abcdef";

const workerWith = (more: Record<string, unknown> = {}): Promise<FreshWorker> =>
  freshWorker({
    ADMIN_TOKEN: TOKEN,
    RULES: [
      ruleOf({ name: "login", match: { path: "/login" }, limit: 2, threshold: 1 }),
      ruleOf({ name: "site", match: { path: "/**" }, limit: 100 }),
      ruleOf({ name: "api", match: { path: "/api" }, key: ["header:x-api-key"], limit: 100 }),
    ],
    ...more,
  });

const call = (worker: FreshWorker, path: string, body?: unknown): Promise<Response> =>
  worker.fetch(`/_onecount/v1/${path}`, {
    headers: { Authorization: `Bearer ${TOKEN}` },
    ...(body !== undefined && { method: "POST", body: JSON.stringify(body) }),
  });

interface Found {
  readonly rule: string;
  readonly hash: string;
  readonly accounts: readonly { readonly count: number; readonly blockedUntil: number | null }[];
}

it("finds a client by its address under each rule that it can be counted by", async () => {
  const worker = await workerWith();
  for (let sent = 0; sent < 4; sent += 1) await worker.fetch("/login", { ip: "203.0.113.21" });
  // An isolate that stands still for a moment has not said what it counted.
  const found = await vi.waitFor(async () => {
    const told = await call(worker, "find", { key: "203.0.113.21" });
    const { found } = (await told.json()) as { readonly found: readonly Found[] };
    expect(found.map(({ rule, accounts }) => [rule, accounts[0]?.count])).toEqual([
      ["login", 2],
      ["site", 2],
      ["api", 0],
    ]);
    return found;
  }, 20_000);
  expect(new Set(found.map(({ hash }) => hash)).size).toBe(3);
  expect(found[0]?.accounts[0]?.blockedUntil).toBeGreaterThan(Date.now());
});

it.each([[{}], [null], [{ key: "" }], [{ key: 7 }]])(
  "says what is wrong with a search for %j",
  async (body) => {
    const answer = await call(await workerWith(), "find", body);
    expect(answer.status).toBe(400);
    expect(((await answer.json()) as { detail: string }).detail).toContain("expected a string of 1 to 1024");
  },
);

type Told<Kind extends LiveMessage["kind"]> = Extract<LiveMessage, { kind: Kind }>;

/** What the hubs say to a live page of who is limited, once `isThere` finds it among that. */
const limited = (
  worker: FreshWorker,
  isThere: (message: Told<"limited">) => boolean,
): Promise<Told<"limited">> => toldOf(worker, "limited", isThere);

async function toldOf<Kind extends LiveMessage["kind"]>(
  worker: FreshWorker,
  kind: Kind,
  isThere: (message: Told<Kind>) => boolean,
): Promise<Told<Kind>> {
  const reader = (await call(worker, "live")).body?.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (;;) {
    const { value = "", done } = (await reader?.read()) ?? { done: true };
    if (done) throw new Error("the stream ended");
    text += value;
    const events = text.split("\n\n");
    text = events.pop() ?? "";
    for (const event of events) {
      const message = JSON.parse(event.slice("data: ".length)) as Told<Kind>;
      if (message.kind !== kind || !isThere(message)) continue;
      await reader?.cancel();
      return message;
    }
  }
}

it("tells who is denied how often, with what they asked for where that is wanted", async () => {
  const worker = await workerWith({ DENIED_DETAILS: "true", KEY_DISPLAY: "masked" });
  const headers = { "User-Agent": "<b>curl</b>" };
  for (let sent = 0; sent < 9; sent += 1)
    await worker.fetch("/login?password=secret", { ip: "203.0.113.22", headers });
  const isDenied = ({ denied, key }: { denied: number; key: string }) =>
    denied === 7 && key === "ip=203.0.113.*";
  const { clients } = await limited(worker, (message) => message.clients.some(isDenied));
  const client = clients.find(isDenied);
  expect(client).toMatchObject({ name: "login", about: { path: "GET /login", agent: "<b>curl</b>" } });
  expect(client?.others).toHaveLength(1);
  expect(JSON.stringify(clients)).not.toContain("secret");
});

it("keeps nothing of what a denied client asked for unless that is wanted", async () => {
  const worker = await workerWith();
  for (let sent = 0; sent < 5; sent += 1) await worker.fetch("/login", { ip: "203.0.113.23" });
  const { clients } = await limited(worker, (message) => message.clients.some(({ denied }) => denied === 3));
  expect(clients.find(({ denied }) => denied === 3)?.about).toBeNull();
});

it("tells a customer, who was admitted for long before he was denied, from who came just now", async () => {
  const worker = await workerWith({ DENIED_DETAILS: "true" });
  const ask = async (agent: string, ip: string, times: number): Promise<void> => {
    const headers = { "User-Agent": agent };
    for (let sent = 0; sent < times; sent += 1) await worker.fetch("/login", { ip, headers });
  };
  const now = Date.now();
  vi.useFakeTimers({ toFake: ["Date"], now: now - 1_200_000 });
  await ask("customer", "203.0.113.31", 2);
  vi.setSystemTime(now);
  await ask("customer", "203.0.113.31", 1);
  await ask("newcomer", "203.0.113.32", 3);
  vi.useRealTimers();
  const regulars = new Map<string | undefined, number>();
  const roster = new LimitedClientSet();
  await toldOf(worker, "roster", (message) => {
    roster.merge(message, epochMs(Date.now()));
    for (const { texts, regular } of roster.listLimited(epochMs(Date.now()))) regulars.set(texts[2], regular);
    return regulars.has("customer") && regulars.has("newcomer");
  });
  expect([regulars.get("customer"), regulars.get("newcomer")]).toEqual([1, 0]);
});

it("tells who changed something, in the log and to the live page", async () => {
  const info = vi.spyOn(console, "log").mockImplementation(() => undefined);
  const worker = await workerWith();
  const change = { rule: "login", key: "203.0.113.24", seconds: 60, who: "Anna" };
  expect((await call(worker, "block", change)).status).toBe(200);
  const lines = info.mock.calls.map(([line]) => String(line));
  info.mockRestore();
  expect(lines.find((line) => line.includes('"audit"'))).toContain('"who":"Anna"');
  const isHers = ({ who }: ManualChangeView): boolean => who === "Anna";
  const { changes } = await limited(worker, (message) => message.changes.some(isHers));
  expect(changes.find(isHers)).toMatchObject({ what: "block", rule: "login", seconds: 60 });
  const nobody = await call(worker, "unblock", { rule: "login", key: "a", who: "" });
  expect(((await nobody.json()) as { detail: string }).detail).toContain("expected your name");
});

it("remembers how many requests there were, and how they were decided where", async () => {
  const worker = await workerWith();
  // So many that they are told of soon.
  for (let sent = 0; sent < 40; sent += 1)
    await worker.fetch("/login", { ip: "203.0.113.25", cf: { colo: "ZRH", continent: "SA" } });
  const told = async <T>(query: string): Promise<Readonly<Record<string, T>>> =>
    ((await (await call(worker, `history?${query}`)).json()) as { regions: Record<string, T> }).regions;
  const sum = async (): Promise<number> =>
    (await told<HistoryView>("from=0")).sam?.minutes.reduce((all, [, requests]) => all + requests, 0) ?? 0;
  await vi.waitUntil(async () => (await sum()) >= 40, { timeout: 30_000, interval: 500 });
  const [[at] = [0]] = (await told<HistoryView>("from=0")).sam?.minutes ?? [];
  const cells = (await told<readonly (readonly unknown[])[]>(`at=${at}`)).sam ?? [];
  expect(cells.map(([pop, rule]) => `${pop} ${rule}`)).toContain("ZRH login");
  expect((await call(worker, "history?at=yesterday")).status).toBe(400);
});
