/** The local cluster's control API: which callers it accepts, the dashboard's token, and the state that it reports. */
import { request } from "node:http";
import { describe, expect, it } from "vitest";
import { Heaps } from "../../loadtest/cluster/heap.ts";
import type { ClusterInfo } from "../../plugins/dashboard/page/demo/cluster-info.ts";
import { newAddress, send, until } from "./client.ts";
import { ownCluster } from "./clusters.ts";

const SHELL_TOKEN = "the-token-of-the-shell";
const cluster = await ownCluster({
  rules: {
    exact: {
      match: { path: "/exact" },
      limit: 1_000,
      window: "1h",
      threshold: 1,
      lease: 0,
      deadline: "10s",
    },
  },
  pops: ["LHR", "CDG"],
  distance: 0,
  inspector: true,
  vars: { ADMIN_TOKEN: SHELL_TOKEN },
  // A slow client's grant would expire while its lost reply is repeated, which adds calls. So would the report
  // of a client that has become inactive.
  limits: { LEASE_AFTER: 0, ACTIVE_TIMEOUT: 120_000 },
});
const port = new URL(cluster.url).port;
const popPort = new URL(cluster.pops[0]?.url ?? "").port;

/** Sends a request with exactly these headers, including those that `fetch` would not send. */
function sendRaw(
  path: string,
  headers: Readonly<Record<string, string>> = {},
  targetPort = port,
  body?: string,
) {
  return new Promise<{ readonly status: number; readonly text: string }>((resolve, reject) => {
    const method = body === undefined ? "GET" : "POST";
    const sent = request(
      { host: "127.0.0.1", port: targetPort, path, method, headers: { ...headers } },
      (response) => {
        let text = "";
        response.setEncoding("utf8").on("data", (chunk: string) => (text += chunk));
        response.on("end", () => resolve({ status: response.statusCode ?? 0, text }));
      },
    );
    sent.on("error", reject).end(body);
  });
}
const bearer = (token: string) => ({ Authorization: `Bearer ${token}` });

// test/unit/loadtest/cluster/origin-check.test.ts covers which headers count as cross-site.
it.each([{ Host: "evil.example" }, { Origin: "https://evil.example" }, { "Sec-Fetch-Site": "cross-site" }])(
  "refuses a cross-site request with %j, and does not reveal the token",
  async (headers) => {
    for (const path of ["/", "/cluster.json", "/api/state", "/v1/rules", "/nothing"]) {
      const { status, text } = await sendRaw(path, headers);
      expect([path, status]).toEqual([path, 403]);
      expect(text).not.toContain("token");
    }
    expect((await sendRaw("/api/fault", headers, port, '{"heal":true}')).status).toBe(403);
    expect((await sendRaw("/api/fault", {}, port, '{"heal":true}')).status).toBe(200);
  },
);

describe("the dashboard's token", () => {
  it("is random, differs from ADMIN_TOKEN, and works only on the dashboard's port", async () => {
    const { text } = await sendRaw("/cluster.json");
    expect(text).not.toContain(SHELL_TOKEN);
    const { token } = JSON.parse(text) as ClusterInfo;
    expect(token).toMatch(/^[0-9a-f]{64}$/);
    const getStatus = async (candidate: string) => (await sendRaw("/v1/rules", bearer(candidate))).status;
    expect([await getStatus(token), await getStatus(SHELL_TOKEN), await getStatus("local")]).toEqual([
      200, 200, 404,
    ]);
    expect((await sendRaw("/_onecount/v1/rules", bearer(token), popPort)).status).toBe(404);
  });
});

it("a POP serves the origin under any host, but refuses cross-site calls to its API", async () => {
  const foreign = { Host: "shop.example", Origin: "https://evil.example" };
  expect((await sendRaw("/some/path", foreign, popPort)).status).toBe(200);
  const callApi = (headers: Record<string, string>) => sendRaw("/_onecount/v1/rules", headers, popPort);
  expect((await callApi(bearer(SHELL_TOKEN))).status).toBe(200);
  expect((await callApi({ ...bearer(SHELL_TOKEN), ...foreign })).status).toBe(403);
  // Without the token, it responds like a deployed Worker, under any host.
  expect((await callApi(foreign)).status).toBe(404);
});

it("reports each POP's calls to owners, and how many of them were retries", async () => {
  const ip = newAddress();
  const getCalls = async () => (await cluster.traffic()).pops.map(({ calls, repeated }) => [calls, repeated]);
  expect(await getCalls()).toEqual([
    [0, 0],
    [0, 0],
  ]);
  for (const pop of ["LHR", "CDG", "LHR"]) {
    await send(cluster, pop, "/exact", ip);
  }
  await cluster.fault({ next: "lost", link: ["LHR", "owner"] });
  expect((await send(cluster, "LHR", "/exact", ip)).decision).toBe("owner");
  expect(await getCalls()).toEqual([
    [4, 1],
    [1, 0],
  ]);
});

it("reports the requests that wait at each POP while its link is cut, and none after it is restored", async () => {
  const getWaiting = async () => (await cluster.waiting()).pops.map((pop) => [pop.waiting, pop.out]);
  await cluster.fault({ cut: ["LHR", "owner"] });
  const ips = [newAddress(), newAddress()];
  const sent = [...ips, ...ips].map((ip) => send(cluster, "LHR", "/exact", ip));
  await until("four waiting requests", async () => `${await getWaiting()}` === "4,2,0,0");
  await cluster.fault({ heal: true });
  expect((await Promise.all(sent)).map(({ status }) => status)).toEqual([200, 200, 200, 200]);
  await until("no waiting requests", async () => `${await getWaiting()}` === "0,0,0,0");
});

it("reports the memory of each isolate after garbage collection", async () => {
  const heaps = await Heaps.open(cluster.inspectorUrl ?? "");
  let reading = true;
  // An isolate replies to the inspector only when it next runs.
  const traffic = (async () => {
    while (reading) {
      await Promise.all(["LHR", "CDG"].map((pop) => send(cluster, pop, "/", newAddress())));
    }
  })();
  try {
    const read = await heaps.read();
    expect(read.map(({ isolate }) => isolate).sort()).toEqual(["core", "pop-CDG", "pop-LHR"]);
    // Each isolate holds at least its code, and none exceeds the platform's memory limit.
    expect(read.filter(({ bytes }) => bytes < 1e6 || bytes > 128e6)).toEqual([]);
  } finally {
    reading = false;
    await traffic;
    heaps.close();
  }
});
