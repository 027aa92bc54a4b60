/** `key_display = "plain"` names the customers of one rule, and nobody else. */
import { expect, it } from "vitest";
import type { QuotaWarning } from "../../../presets/library.ts";
import { deploy, type Isolate, MINUTE, type Rules } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";

const HASH = expect.stringMatching(/^[0-9a-f]{16,32}$/);
const hidden = { match: false, limit: 10, window: "month", usage: true, warn_at: 0.1 } as const;
const api = { ...hidden, key_display: "plain" } as const;

async function start(rules: Rules, env: object = {}) {
  const warned: string[] = [];
  const WARN_QUEUE = { send: async ({ key }: QuotaWarning) => void warned.push(key) };
  const site = await deploy({ rules, env: { ADMIN_TOKEN, WARN_QUEUE, ...env } });
  let isolate: Isolate | undefined;
  const frontEnds = createFrontEnds(() => {
    isolate = isolate?.hasEnded === false ? isolate : site.startIsolate();
    return isolate;
  });

  /** Returns the keys in the warnings, and in the rule's usage report. */
  async function listShown(rule = "api") {
    await site.advance(2 * MINUTE);
    const { usage } = await frontEnds.http(`usage?rule=${rule}`);
    return { warned: warned.splice(0), usage: usage.map(({ key }: { key: string }) => key).sort() };
  }
  return { site, listShown, ...frontEnds };
}

it("warnings, usage and lists name the customers from every interface", async () => {
  const { code, binding, client, list, listShown } = await start({ api });
  await code("limit", "api", "acme");
  await binding("limit", { rule: "api", key: "beta" });
  await client.limit({ rule: "api", key: "org::42" });
  const keys = ["key=acme", "key=beta", "key=org::42"];
  expect(await listShown()).toEqual({ warned: keys, usage: keys });

  await code("override", "api", "acme", 50, "forever");
  expect(await list("overrides", "rule=api")).toMatchObject([{ key: "key=acme" }]);
});

it("another rule keeps its keys hashed", async () => {
  const { code, listShown } = await start({ api, hidden });
  await code("limit", "hidden", "acme");
  expect(await listShown("hidden")).toEqual({ warned: [HASH], usage: [HASH] });
});

it.each([
  ["203.0.113.9"],
  ["ann:203.0.113.9"],
  ["ann@2001:db8::1"],
  ["ann:2001:db8:1:2:3:4:5:6"],
  [["ann", "2001:db8::1"]],
])("the IP address in the key %j stays hashed", async (key) => {
  const { code, listShown } = await start({ api: { ...api, key: ["header:x-user"] } });
  await code("limit", "api", key);
  expect(await listShown()).toEqual({ warned: [HASH], usage: [HASH] });
});

it.each([
  [undefined, [HASH, HASH]],
  ["masked", ["header:x-api-key=se*", "ip=203.0.113.*"]],
])("a header and the fallback to the IP address follow KEY_DISPLAY = %s", async (KEY_DISPLAY, keys) => {
  const rule = { ...api, match: { path: "/" }, key: ["header:x-api-key"] } as const;
  const { fetch, listShown } = await start({ api: rule }, { KEY_DISPLAY });
  await fetch("/", { headers: { "x-api-key": "secret" } });
  await fetch("/");
  expect(await listShown()).toEqual({ warned: keys, usage: keys });
});

it("a middleware's key function names the customer, but its fallback to the IP address does not", async () => {
  const warned: string[] = [];
  const site = await deploy({
    env: { WARN_QUEUE: { send: async ({ key }: QuotaWarning) => void warned.push(key) } },
    worker: ({ createLimiter }) =>
      createLimiter({ rules: { api } }).protect(() => new Response(), "api", {
        key: (request) => request.headers.get("x-user") ?? undefined,
      }),
  });
  const isolate = site.startIsolate();
  await isolate.fetch("/", { headers: { "x-user": "acme" } });
  await isolate.fetch("/");
  await site.advance(MINUTE);
  expect(warned).toEqual(["key=acme", HASH]);
});

it.each(["hash", "masked"])(
  "an existing customer keeps the counter, and gets a name after %s",
  async (KEY_DISPLAY) => {
    const { site, code, listShown } = await start({ api: { ...hidden, warn_at: 0.5 } }, { KEY_DISPLAY });
    await code("limit", "api", "acme", { cost: 4 });
    await site.advance(2 * MINUTE);

    await site.redeploy({ rules: { api: { ...api, warn_at: 0.5 } } });
    expect(await code("limit", "api", "acme")).toMatchObject({ used: 5 });
    expect(await listShown()).toEqual({ warned: ["key=acme"], usage: ["key=acme"] });
  },
);
