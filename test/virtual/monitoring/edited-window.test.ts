/** After an edit of a rule's window, operators see what the next request gets, even before the client has returned. */
import { beforeEach, expect, it } from "vitest";
import { SECOND } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";
import { StatusPage } from "../support/status-page.ts";

const buildRules = (window: "month" | "week") =>
  ({ api: { match: false, limit: 40, window, exact: true } }) as const;

const { at, advance, getSite } = deployForEachTest({
  rules: buildRules("month"),
  worker({ createLimiter, load, rules }) {
    const limiter = createLimiter({ rules, plugins: [load("dashboard").dashboard] });
    return { limiter, ...limiter.protect(() => new Response("ok")) };
  },
});
const { cli, code, http, list } = at("LHR");

async function editWindow(): Promise<void> {
  await advance(SECOND);
  await getSite().redeployWorkers({ rules: buildRules("week") });
  getSite().evictIsolates();
}

beforeEach(async () => {
  await http("override", { rule: "api", key: "acme", limit: 62, seconds: "forever" });
  await code("limit", "api", "acme", { cost: 30 });
});

it("an override is listed with the limit that is enforced", async () => {
  await editWindow();
  expect(await list("overrides", "")).toMatchObject([{ limit: 15 }]);
  expect(await code("listOverrides")).toMatchObject({ overrides: [{ limit: 15 }] });
  expect((await cli("list", "overrides")).stdout).toMatch(/api +15 /);
  expect(await code("limit", "api", "acme")).toMatchObject({ limit: 15 });
});

it("a long list has each override once, although its pages are shorter", async () => {
  for (const batch of [0, 1]) {
    const overrides = Array.from({ length: 60 }, (_, index) => ({
      rule: "api",
      key: `customer-${batch}-${index}`,
      limit: 62,
      until: "forever",
    }));
    await http("import", { overrides });
  }
  await editWindow();

  const listed = await list("overrides", "limit=1000");
  expect(listed.map(({ limit }) => limit)).toEqual(Array(121).fill(15));
  expect(new Set(listed.map(({ hash }) => hash)).size).toBe(121);
});

it("commands by the listed hash report the figures of the new window", async () => {
  await editWindow();
  const [{ hash }] = await list("overrides", "");
  const client = { rule: "api", key: hash, by: "hash" };

  expect((await http("inspect", client)).accounts).toMatchObject([
    { count: 0, limit: 15, override: { limit: 15 } },
  ]);
  expect((await cli("inspect", "api", hash, "--hash")).stdout).toMatch(/api +0 +15 /);
  expect((await http("override", { ...client, limit: 20, seconds: 600 })).accounts).toMatchObject([
    { limit: 20 },
  ]);
  expect(await list("overrides", "")).toMatchObject([{ limit: 20 }]);
  expect((await http("top-up", { ...client, amount: 5, carryOver: true })).decision).toMatchObject({
    limit: 25,
    remaining: 25,
  });
  expect(await code("limit", "api", "acme")).toMatchObject({ limit: 25, remaining: 24 });
});

it("an edit that keeps the window's length keeps the listed counter too", async () => {
  await advance(SECOND);
  await getSite().redeployWorkers({
    rules: { api: { ...buildRules("month").api, time_zone: "Europe/Paris" } },
  });
  getSite().evictIsolates();

  const [{ hash, limit }] = await list("overrides", "");
  const { accounts } = await http("inspect", { rule: "api", key: hash, by: "hash" });
  expect([limit, accounts]).toMatchObject([62, [{ count: 30, limit: 62 }]]);
  expect(await code("limit", "api", "acme")).toMatchObject({ limit: 62, remaining: 31 });
});

it("the table of clients has one row for each client, under the rule's name", async () => {
  await code("limit", "api", "hooli", { cost: 40 });
  await code("limit", "api", "hooli");
  await http("block", { rule: "api", key: "stark", seconds: "forever" });
  await editWindow();

  const page = new StatusPage(getSite());
  const listRows = async (): Promise<readonly string[]> => {
    await page.watch(10);
    return page.rows.map(({ rule, status }) => `${rule} ${status}`).sort();
  };
  await page.connect();
  expect(await listRows()).toEqual(["api banned"]);

  for (const key of ["acme", "hooli", "stark"]) {
    await code("limit", "api", key);
  }
  expect(await listRows()).toEqual(["api allowed", "api allowed", "api banned"]);
});
