/** `POST /v1/forget` with two isolates that share their Durable Objects. */
import { expect, it } from "vitest";
import { DAY, deploy, HOUR, MINUTE } from "../support/deployment.ts";
import { deployForAllTests } from "../support/front-ends.ts";

const rule = { limit: 100, window: "30d" } as const;
const { at, advance } = deployForAllTests({
  rules: {
    billed: { ...rule, match: { path: "/billed" }, usage: true },
    pages: { ...rule, match: { path: "/pages/*" }, key: ["ip", "path"], threshold: 1 },
    tenants: { ...rule, match: { path: "/tenants" }, key: ["header:x-tenant", "header:x-user"] },
  },
  env: { KEY_DISPLAY: "plain" },
});
const { http } = at("LHR");

async function visit(pop: string, path: string, ip: string, times: number): Promise<void> {
  for (let sent = 0; sent < times; sent += 1) {
    await at(pop).fetch(path, { ip });
  }
}

async function sumUsage(key: string): Promise<number> {
  const { usage } = await http("usage", { rule: "billed", key, from: "0" });
  return (usage as { allowed: number }[]).reduce((sum, { allowed }) => sum + allowed, 0);
}

it("bills usage after the erasure, and drops earlier usage that was still in flight", async () => {
  const [ann, bob] = ["203.0.113.1", "203.0.113.2"];
  const visitBoth = async (pop: string, times: number) => {
    for (const ip of [ann, bob]) {
      await visit(pop, "/billed", ip, times);
    }
  };
  await visitBoth("CDG", 5);
  await visitBoth("LHR", 6);
  await http("forget", { rule: "*", key: ann });
  await visitBoth("CDG", 4);
  await visitBoth("LHR", 3);
  await advance(MINUTE);
  expect(await sumUsage(bob)).toBe(18);
  expect(await sumUsage(ann)).toBe(7);
});

it("lists the rules under which it cannot derive the client's keys", async () => {
  const ip = "203.0.113.3";
  const key = `ip=${ip}&path=/pages/a`;
  const pages = { rule: "pages", key: ["ip", "path"] };
  const tenants = { rule: "tenants", key: ["header:x-tenant", "header:x-user"] };
  await visit("CDG", "/pages/a", ip, 3);

  expect(await http("forget", { rule: "*", key: ip })).toMatchObject({
    complete: false,
    unreached: [pages, tenants],
  });
  expect(await http("forget", { rule: "*", key: `ip=${ip}` })).toMatchObject({
    complete: false,
    unreached: [pages],
  });
  expect(await http("inspect", { rule: "pages", key })).toMatchObject({ accounts: [{ count: 3 }] });

  expect(await http("forget", { rule: "*", key })).toMatchObject({
    found: { rules: ["pages"] },
    unreached: [{ rule: "billed", key: ["ip"] }],
  });
  expect(await http("inspect", { rule: "pages", key })).toMatchObject({ accounts: [{ count: 0 }] });
});

it.each(["header:x-tenant=a&header:x-user=b", "key=ann"])(
  "reports the erasure of %s as complete",
  async (key) => {
    expect(await http("forget", { rule: "*", key })).toMatchObject({ complete: true, unreached: [] });
  },
);

it("erases a key that a caller has named, even if it looks like a request's key", async () => {
  const key = "header:x-tenant=a&header:x-user=c";
  await http("acquire", { rule: "billed", key });
  expect(await http("forget", { rule: "*", key })).toMatchObject({ found: { rules: ["billed"] } });
});

it("a collector without usage keeps an erasure's tombstone for a week", async () => {
  const token = "0123456789abcdef0123456789abcdef";
  const site = await deploy({
    rules: { billed: { ...rule, match: { path: "/billed" }, usage: true } },
    env: { ADMIN_TOKEN: token },
  });
  await site.startIsolate().fetch("/_onecount/v1/forget", {
    method: "POST",
    headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
    body: JSON.stringify({ rule: "*", key: "203.0.113.1" }),
  });
  const findTombstones = () =>
    new Set(site.objects("collector").map(({ storage }) => storage.rows.has("forgotten")));
  await site.advance(3 * HOUR);
  expect(findTombstones()).toEqual(new Set([true]));
  await site.advance(8 * DAY);
  expect(findTombstones()).toEqual(new Set([false]));
});
