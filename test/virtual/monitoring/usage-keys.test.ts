/** The stream links the hash of a counter to the client's key in usage records, so that the Usage view can be filtered by it. */
import { expect, it } from "vitest";
import { listReportedPeriods } from "../../../plugins/dashboard/page/clients/denial-history.ts";
import {
  filterUsage,
  getMonth,
  summarizeUsage,
  toExcelCsv,
} from "../../../plugins/dashboard/page/traffic/usage-report.ts";
import { deploy, MINUTE } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";
import { StatusPage } from "../support/status-page.ts";

async function start(KEY_DISPLAY = "hash") {
  const site = await deploy({
    env: { ADMIN_TOKEN, KEY_DISPLAY },
    rules: { api: { match: { path: "/*" }, limit: 10, window: "month", exact: true, usage: true } },
    worker({ createLimiter, load, rules }) {
      const limiter = createLimiter({ rules, plugins: [load("dashboard").dashboard, load("usage").usage] });
      return { limiter, ...limiter.protect(() => new Response("ok")) };
    },
  });
  const operator = site.startIsolate("LHR");
  const { http, code, cli, client } = createFrontEnds(() => operator);
  const page = new StatusPage(site);

  return {
    site,
    page,
    http,
    code,
    cli,
    client,
    /** Sends requests to a new isolate. */
    async send(count: number) {
      const isolate = site.startIsolate("ORD");
      for (let sent = 0; sent < count; sent += 1) {
        await isolate.fetch("/", { ip: "198.51.100.7" });
      }
      await page.watch(15);
    },
    listBusy: () => [...page.state.keys.values()].flatMap(({ keys }) => keys),
    fetchUsageKey: async () => (await http("usage", { rule: "api" })).usage[0].key as string,
  };
}

it("names the usage key of an active client, also where only its owner records the usage", async () => {
  const { page, send, listBusy, fetchUsageKey } = await start();
  await page.connect();
  await send(5);
  await send(1);

  const usageKey = await fetchUsageKey();
  expect(listBusy().map((client) => client.usageKey)).toEqual([usageKey, usageKey]);
});

it("names the usage key of a rejected client in the history", async () => {
  const { site, http, send, fetchUsageKey } = await start();
  await send(11);
  await site.advance(5 * MINUTE);

  const { regions } = await http("history?from=0");
  const periods = Object.values<{ episodes: object[] }>(regions).flatMap(({ episodes }) => episodes);
  expect(periods).toMatchObject([{ usageKey: await fetchUsageKey() }]);
});

it("names none if keys are readable", async () => {
  const { page, send, listBusy } = await start("plain");
  await page.connect();
  await send(11);

  const clients = [listBusy()[0], listReportedPeriods(page.state)[0]];
  expect(clients.map((client) => [client?.key, client?.usageKey])).toEqual(
    Array(2).fill(["ip=198.51.100.7", undefined]),
  );
});

it.each([
  ["masked", "acme-"],
  ["plain", "x".repeat(128)],
])("tells customers apart whose %s keys are shown alike", async (display, prefix) => {
  const { site, http, code, cli, client } = await start(display);
  const costs = [6, 3, 1];
  for (const cost of costs) {
    await code("limit", "api", prefix + cost, { cost });
  }
  await site.advance(MINUTE);

  const report = await http("usage", { rule: "api" });
  const query = { rule: "api", ...getMonth(site.now, 0) };
  expect(summarizeUsage(report.usage, report.usage, query).clients).toMatchObject(
    costs.map((allowed) => ({ allowed, isAmbiguous: true })),
  );
  expect(await client.usage({ rule: "api" })).toMatchObject({ usage: report.usage });

  const [{ hash }] = (await http("usage", { rule: "api", key: `${prefix}3`, by: "period" })).usage;
  const csv = toExcelCsv(filterUsage(report, { text: `${prefix}3`, hashes: [hash] }));
  expect(csv.trimEnd().split("\r\n").slice(1)).toEqual([
    expect.stringMatching(`,3,0,0,false,${hash},0,0,0,3,false$`),
  ]);
  expect(JSON.stringify(await cli("usage", "api"))).toMatch(new RegExp(`3 +0 +${hash}`));
});
