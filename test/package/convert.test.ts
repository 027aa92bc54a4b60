/** Counters and bans that a Worker stored under the list form of RULES still apply after `onecount convert`. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, inject, it } from "vitest";
import { ADMIN_TOKEN, callAdminApi, KEY_SECRET, send, TIME_ZONE, WEEK_SECONDS } from "./admin-api.ts";
import { buildConfig, createProject, type DevServer, replaceInFile, run } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const EXACT = { threshold: 1, lease: 0, deadline: "10s" };
const RULES = [
  {
    name: "site",
    limit: 100,
    limits: { by: "code", pro: 200 },
    window: "month",
    time_zone: TIME_ZONE,
    ...EXACT,
  },
  { name: "login", match: { path: "/login" }, limit: 1, window: "1h", block_for: "7d", ...EXACT },
];

const CODE = `
  import { createLimiter } from "onecount";
  import { api } from "onecount/api";
  export { KeyOwner } from "onecount";

  const limiter = createLimiter({ plugins: [api] });
  export default limiter.protect({ fetch: () => new Response("ok") }, { plan: ({ headers }) => headers.get("x-plan") });`;

const PLANS = { "192.0.3.1": "", "192.0.3.2": "pro" };
const [BANNED, ATTACKER] = ["192.0.3.5", "192.0.3.7"];

let worker: DevServer | undefined;
afterEach(() => worker?.stop());

it.each([
  ["from the files", false],
  ["from the deployed Worker, after an edit", true],
])("keeps counters and bans, with ids %s", { timeout: 120_000 }, async (_, usesUrl) => {
  const name = usesUrl ? "convert-url" : "convert";
  const folder = createProject(name, {
    "src/index.ts": CODE,
    "wrangler.jsonc": buildConfig(name, { vars: { RULES } }),
  });
  const config = join(folder, "wrangler.jsonc");
  const deploy = async (): Promise<string> => {
    await worker?.stop();
    worker = await startInWorkerd(folder, { ADMIN_TOKEN, KEY_SECRET });
    return `${worker.url}`;
  };
  const onecount = (...args: string[]) =>
    run(
      folder,
      "env",
      `ONECOUNT_TOKEN=${ADMIN_TOKEN}`,
      join(inject("projects"), "node_modules/.bin/onecount"),
      ...args,
    );
  const expectNoReset = async (url: string): Promise<void> => {
    const { code, stdout } = await onecount("check", "--strict", "--url", `${url}/_onecount`);
    expect([code, stdout]).toEqual([0, expect.stringContaining("a deploy would reset nothing")]);
  };

  const before = await deploy();
  for (const [ip, plan] of Object.entries(PLANS)) {
    for (let sent = 0; sent < 3; sent++) {
      await send(`${before}/`, ip, { "x-plan": plan });
    }
  }
  await callAdminApi(before, "block", { rule: "site", key: BANNED, seconds: WEEK_SECONDS });
  for (let sent = 0; sent < 2; sent++) {
    await send(`${before}/login`, ATTACKER);
  }

  if (usesUrl) {
    replaceInFile(config, "100", "150");
  }
  expect(await onecount("convert", ...(usesUrl ? ["--url", `${before}/_onecount`] : []))).toMatchObject({
    code: 0,
  });
  expect(Object.keys(JSON.parse(readFileSync(config, "utf8")).vars.RULES)).toEqual(["site", "login"]);
  await expectNoReset(before);

  const after = await deploy();
  for (const [ip, plan] of Object.entries(PLANS)) {
    expect((await send(`${after}/`, ip, { "x-plan": plan })).status).toBe(200);
    const accounts = await callAdminApi(after, "inspect", { rule: "site", key: ip });
    expect(Math.max(...accounts.map(({ count }) => count))).toBe(4);
  }
  expect((await send(`${after}/`, BANNED)).status).toBe(429);
  const rejected = await send(`${after}/login`, ATTACKER);
  expect(Number(rejected.headers.get("retry-after"))).toBeGreaterThan(WEEK_SECONDS - 3_600);
  await expectNoReset(after);
});
