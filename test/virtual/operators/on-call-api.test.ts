/**
 * The API routes for on-call engineers: finding a client, listing limited clients, manual changes and traffic
 * history.
 */
import { expect, it } from "vitest";
import type { LiveMessage } from "../../../plugins/api/logic/dashboard-stream.ts";
import { LimitedClientSet } from "../../../plugins/metrics/logic/limited-client-set.ts";
import type { HistoryView } from "../../../plugins/metrics/logic/messages.ts";
import type { ManualChangeView } from "../../../shared/protocol/manual-change.ts";
import { epochMs } from "../../../shared/time.ts";
import { type DefaultWorker, type Deployment, deploy, type Isolate, MINUTE } from "../support/deployment.ts";
import { ADMIN_TOKEN, fetchApi } from "../support/single-rule.ts";

const COMMON = { window: "30d", algorithm: "fixed-window", threshold: 3, lease: 0, grace: 0 } as const;

let site: Deployment;

async function createWorker(env: object = {}): Promise<Isolate<DefaultWorker>> {
  site = await deploy({
    env: { ADMIN_TOKEN, ...env },
    rules: {
      login: { ...COMMON, match: { path: "/login" }, limit: 2, threshold: 1 },
      site: { ...COMMON, match: { path: "/**" }, limit: 100 },
      api: { ...COMMON, match: { path: "/api" }, key: ["header:x-api-key"], limit: 100 },
    },
  });
  return site.startIsolate();
}

interface Found {
  readonly rule: string;
  readonly hash: string;
  readonly accounts: readonly { readonly count: number; readonly blockedUntil: number | null }[];
}

it("finds a client by its IP address under every rule that can count it", async () => {
  const worker = await createWorker();
  for (let sent = 0; sent < 4; sent += 1) {
    await worker.fetch("/login", { ip: "203.0.113.21" });
  }
  await worker.drain();
  const response = await fetchApi(worker, "find", { key: "203.0.113.21" });
  const { found } = (await response.json()) as { readonly found: readonly Found[] };
  expect(found.map(({ rule, accounts }) => [rule, accounts[0]?.count])).toEqual([
    ["login", 2],
    ["site", 2],
    ["api", 0],
  ]);
  expect(new Set(found.map(({ hash }) => hash)).size).toBe(3);
  expect(found[0]?.accounts[0]?.blockedUntil).toBeGreaterThan(site.now);
});

it.each([[{}], [null], [{ key: "" }], [{ key: 7 }]])(
  "rejects the invalid search %j with an explanation",
  async (body) => {
    const response = await fetchApi(await createWorker(), "find", body);
    expect(response.status).toBe(400);
    expect(((await response.json()) as { detail: string }).detail).toContain(
      "expected a string of 1 to 1024",
    );
  },
);

type Message<Kind extends LiveMessage["kind"]> = Extract<LiveMessage, { kind: Kind }>;

/** Waits for a message about limited clients on the dashboard's stream that satisfies `matches`. */
const waitForLimited = (
  worker: Isolate<DefaultWorker>,
  matches: (message: Message<"limited">) => boolean,
): Promise<Message<"limited">> => waitForMessage(worker, "limited", matches);

async function waitForMessage<Kind extends LiveMessage["kind"]>(
  worker: Isolate<DefaultWorker>,
  kind: Kind,
  matches: (message: Message<Kind>) => boolean,
): Promise<Message<Kind>> {
  const reader = (await fetchApi(worker, "live")).body?.getReader();
  let text = "";
  for (;;) {
    const { value, done } = (await reader?.read()) ?? { done: true };
    if (done) {
      throw new Error("the stream ended");
    }
    text += new TextDecoder().decode(value);
    const events = text.split("\n\n");
    text = events.pop() ?? "";
    for (const event of events) {
      const message = JSON.parse(event.slice("data: ".length)) as Message<Kind>;
      if (message.kind !== kind || !matches(message)) {
        continue;
      }
      await reader?.cancel();
      return message;
    }
  }
}

it("reports how often a client was rejected, with request details if DENIED_DETAILS is set", async () => {
  const worker = await createWorker({ DENIED_DETAILS: "true", KEY_DISPLAY: "masked" });
  const headers = { "User-Agent": "<b>curl</b>" };
  for (let sent = 0; sent < 9; sent += 1) {
    await worker.fetch("/login?password=secret", { ip: "203.0.113.22", headers });
  }
  const isDenied = ({ denied, key }: { denied: number; key: string }) =>
    denied === 7 && key === "ip=203.0.113.*";
  const { clients } = await waitForLimited(worker, (message) => message.clients.some(isDenied));
  const client = clients.find(isDenied);
  expect(client).toMatchObject({ name: "login", about: { path: "GET /login", agent: "<b>curl</b>" } });
  expect(client?.others).toHaveLength(1);
  expect(JSON.stringify(clients)).not.toContain("secret");
});

it("stores no request details of a rejected client without DENIED_DETAILS", async () => {
  const worker = await createWorker();
  for (let sent = 0; sent < 5; sent += 1) {
    await worker.fetch("/login", { ip: "203.0.113.23" });
  }
  const { clients } = await waitForLimited(worker, (message) =>
    message.clients.some(({ denied }) => denied === 3),
  );
  expect(clients.find(({ denied }) => denied === 3)?.about).toBeNull();
});

it("distinguishes a client that was allowed long before its first rejection from a new client", async () => {
  const worker = await createWorker({ DENIED_DETAILS: "true" });
  const send = async (agent: string, ip: string, times: number): Promise<void> => {
    const headers = { "User-Agent": agent };
    for (let sent = 0; sent < times; sent += 1) {
      await worker.fetch("/login", { ip, headers });
    }
  };
  await send("customer", "203.0.113.31", 2);
  await site.advance(20 * MINUTE);
  await send("customer", "203.0.113.31", 1);
  await send("newcomer", "203.0.113.32", 3);
  const regulars = new Map<string | undefined, number>();
  const roster = new LimitedClientSet();
  await waitForMessage(worker, "roster", (message) => {
    roster.merge(message, epochMs(site.now));
    for (const { texts, regular } of roster.listLimited(epochMs(site.now))) {
      regulars.set(texts[2], regular);
    }
    return regulars.has("customer") && regulars.has("newcomer");
  });
  expect([regulars.get("customer"), regulars.get("newcomer")]).toEqual([1, 0]);
});

it("reports the author of a change in the log and on the dashboard", async () => {
  const worker = await createWorker();
  const change = { rule: "login", key: "203.0.113.24", seconds: 60, who: "Anna" };
  expect((await fetchApi(worker, "block", change)).status).toBe(200);
  expect(site.logs("audit")).toMatchObject([{ who: "Anna" }]);
  const isByAnna = ({ who }: ManualChangeView): boolean => who === "Anna";
  const { changes } = await waitForLimited(worker, (message) => message.changes.some(isByAnna));
  expect(changes.find(isByAnna)).toMatchObject({ what: "block", rule: "login", seconds: 60 });
  const anonymous = await fetchApi(worker, "unblock", { rule: "login", key: "a", who: "" });
  expect(((await anonymous.json()) as { detail: string }).detail).toContain("expected your name");
});

it("records the number of requests per minute, by POP and rule", async () => {
  const worker = await createWorker();
  for (let sent = 0; sent < 40; sent += 1) {
    await worker.fetch("/login", { ip: "203.0.113.25", cf: { colo: "ZRH", continent: "SA" } });
  }
  const getHistory = async <T>(query: string): Promise<Readonly<Record<string, T>>> =>
    ((await (await fetchApi(worker, `history?${query}`)).json()) as { regions: Record<string, T> }).regions;
  const sum = async (): Promise<number> =>
    (await getHistory<HistoryView>("from=0")).sam?.minutes.reduce((all, [, requests]) => all + requests, 0) ??
    0;
  await worker.drain();
  expect(await sum()).toBe(40);
  const [[at] = [0]] = (await getHistory<HistoryView>("from=0")).sam?.minutes ?? [];
  const cells = (await getHistory<readonly (readonly unknown[])[]>(`at=${at}`)).sam ?? [];
  expect(cells.map(([pop, rule]) => `${pop} ${rule}`)).toContain("ZRH login");
  expect((await fetchApi(worker, "history?at=yesterday")).status).toBe(400);
});
