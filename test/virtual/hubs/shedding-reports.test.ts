/** What operators see of load shedding and of an overloaded hub: the log, the metrics, the dashboard and the CLI. */
import { expect, it } from "vitest";
import { buildModel, type Model } from "../../../plugins/dashboard/page/model.ts";
import { createState } from "../../../plugins/dashboard/page/stream/state.ts";
import { applyMessage } from "../../../plugins/dashboard/page/stream/state-updates.ts";
import { runCommand } from "../support/command.ts";
import {
  createOverloadError,
  DAY,
  type DefaultWorker,
  type Deployment,
  HOUR,
  MINUTE,
  SECOND,
} from "../support/deployment.ts";
import { countAnnouncements, flood, SMALL_HUBS, useUp } from "../support/flood.ts";
import { ADMIN_TOKEN, AS_ADMIN, CLIENT_IP, deployRule, fetchApi } from "../support/single-rule.ts";

const deploySmall = (window = "1m") =>
  deployRule<DefaultWorker>(
    { match: { path: "/" }, limit: 20, window },
    {
      constants: SMALL_HUBS,
      rules: { other: { match: { path: "/other" }, limit: 20, window: "24h" } },
      env: { KEY_DISPLAY: "plain" },
      worker: ({ createLimiter, load, rules }) => {
        const limiter = createLimiter({ rules, plugins: [load("api").api, load("dashboard").dashboard] });
        return { limiter, ...limiter.protect(() => new Response("ok")) };
      },
    },
  );

const [START, END] = ["shedding-start api", "shedding-end api"];
const readLog = (site: Deployment): string[] =>
  site
    .logs()
    .map(({ event, rule }) => `${event} ${rule}`)
    .filter((line) => line.startsWith("shedding"));
const countRows = (site: Deployment): number =>
  site.objects("hub").filter(({ storage }) => storage.rows.has("shedding")).length;

async function readGauges(site: Deployment): Promise<string[]> {
  const text = await (await site.startIsolate().fetch("/_onecount/metrics", AS_ADMIN)).text();
  return Array.from(
    text.matchAll(/^onecount_shedding\{rule="(.*)"\} (.*)/gm),
    ([, rule, value]) => `${rule} ${value}`,
  ).sort();
}

async function openDashboard(site: Deployment): Promise<Model> {
  const { body } = await fetchApi(site.startIsolate(), "live");
  const reader = (body as ReadableStream).pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  void (async () => {
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      text += chunk.value;
    }
  })();
  await site.advance(5 * SECOND);
  await reader.cancel();
  const state = createState();
  for (const [json] of text.matchAll(/\{.*\}$/gm)) {
    applyMessage(state, JSON.parse(json));
  }
  return buildModel(state, { client: undefined, ruleFilter: undefined, past: undefined }, site.now);
}

it("reports one start and one end of a flood, even if the hubs restart and get no further call", async () => {
  const { site } = await deploySmall();
  await flood(site);
  site.resetObjects("hub");
  expect([readLog(site), await readGauges(site)]).toEqual([[START], ["api 1", "other 0"]]);
  expect((await openDashboard(site)).shedding).toMatchObject([{ rule: "api", isOver: false }]);
  site.resetObjects("hub");
  await site.advance(8 * MINUTE);
  expect([readLog(site), await readGauges(site)]).toEqual([
    [START, END],
    ["api 0", "other 0"],
  ]);
  expect(site.logs("shedding-end")[0]?.since).toBe(site.logs("shedding-start")[0]?.at);
  expect((await openDashboard(site)).shedding).toMatchObject([{ rule: "api", isOver: true }]);
  await flood(site);
  await site.advance(2 * DAY);
  expect([readLog(site), countRows(site)]).toEqual([[START, END, START, END], 0]);
});

it("does not log a short pause", async () => {
  const { site } = await deploySmall();
  await flood(site);
  while ((await readGauges(site)).includes("api 1")) {
    await site.advance(20 * SECOND);
  }
  await flood(site);
  expect(await readGauges(site)).toContain("api 1");
  await site.advance(HOUR);
  expect(readLog(site)).toEqual([START, END]);
});

it("lists a limited client that was never announced, in the CLI and the dashboard", async () => {
  const { site, isolate } = await deploySmall();
  await flood(site);
  const before = countAnnouncements(site);
  await useUp(isolate);
  await site.advance(30 * SECOND);
  expect(countAnnouncements(site)).toBe(before);
  const target = {
    url: "https://example.com/_onecount",
    token: ADMIN_TOKEN,
    fetch: isolate.fetch.bind(isolate),
  };
  expect(await runCommand(["list"], target)).toMatchObject({ stdout: expect.stringContaining(CLIENT_IP) });
  expect((await openDashboard(site)).limited).toMatchObject([{ key: `ip=${CLIENT_IP}` }]);
});

it("stores nothing until the claims overflow, and names their rule even if another rule adds the last one", async () => {
  const { site, isolate } = await deploySmall("24h");
  for (let client = 0; client < SMALL_HUBS.CLAIMS_MAX; client++) {
    await isolate.limiter.limit("api", `10.0.0.${client}`, { cost: 20 });
    await site.advance(100);
  }
  await site.advance(MINUTE);
  expect([readLog(site), countRows(site)]).toEqual([[], 0]);
  site.resetObjects("hub");
  await isolate.limiter.limit("other", CLIENT_IP, { cost: 20 });
  await site.advance(3 * DAY);
  expect(readLog(site)).toEqual([START, END]);
});

it("reports a full list for as long as it is full, although no isolate connects", async () => {
  const { site, isolate } = await deploySmall();
  for (let client = 0; client <= SMALL_HUBS.LIST_TAGS_MAX; client++) {
    await isolate.limiter.block("api", `10.0.0.${client}`, 7_200);
  }
  await site.advance(1.9 * HOUR);
  expect([readLog(site), await readGauges(site)]).toEqual([[START], ["api 1", "other 0"]]);
  await site.advance(HOUR / 2);
  expect(readLog(site)).toEqual([START, END]);
});

it("reports an overloaded hub once, even if it restarts, and forgets it afterwards", async () => {
  const { site } = await deploySmall();
  for (let round = 0; round < 3; round++) {
    site.network.fail({ to: "weur", method: "connect", times: 1 }, createOverloadError());
    await site.startIsolate().fetch();
    await site.advance(MINUTE);
    site.resetObjects("hub");
  }
  const advice = expect.stringContaining("Workers with separate Durable Objects");
  expect(site.logs("hub-overloaded")).toMatchObject([{ region: "weur", message: advice }]);
  const { problems } = await openDashboard(site);
  expect(problems).toEqual([expect.stringMatching(/^The hub of weur was overloaded from/)]);
  expect(problems).toEqual([advice]);
  await site.advance(5 * MINUTE);
  expect((await openDashboard(site)).problems).toEqual([]);
  await site.advance(2 * DAY);
  expect(site.objects("hub").filter(({ storage }) => storage.rows.has("overload"))).toEqual([]);
});

it("does not take another failure of a connection for an overload", async () => {
  const { site, isolate } = await deploySmall();
  site.network.fail({ method: "connect", times: 1 });
  await isolate.fetch();
  await isolate.drain();
  expect(site.logs("hub-overloaded")).toEqual([]);
});
