/** `check --url` says what depends on other secrets than the current one. */
import { expect, it, onTestFinished, vi } from "vitest";
import { writeInput } from "../support/command.ts";
import { DAY, type Deployment, HOUR } from "../support/deployment.ts";
import { API_URL, deployForEachTest } from "../support/front-ends.ts";

const [OLD, NEW] = ["the old secret of this test", "the new secret of this test"];
const { at, advance, getSite, now, deployEmpty } = deployForEachTest({
  rules: {
    web: { match: { path: "/web" }, limit: 100, window: "1m" },
    api: { match: false, limit: 20, window: "week" },
  },
  env: { KEY_SECRET: OLD },
});
const { cli, code, fetch, http } = at("LHR");

/** The configuration has no rules, so that only the running Worker can cause a warning. */
async function check(...flags: string[]) {
  vi.useFakeTimers({ toFake: ["Date"], now: now() });
  onTestFinished(() => void vi.useRealTimers());
  return cli("check", writeInput('{ "name": "site" }', "wrangler.json"), "--url", API_URL, ...flags);
}

async function redeploy(env: object): Promise<void> {
  await advance(HOUR);
  await getSite().redeploy({ env });
  // This connects the isolate to its hub.
  await code("limit", "api", "zoe");
}

const rotate = () => redeploy({ KEY_SECRET: NEW, KEY_SECRET_PREVIOUS: OLD });

async function addEntries(): Promise<void> {
  await code("block", "web", "203.0.113.9", "forever");
  await code("block", "*", "203.0.113.66", "forever");
  await code("override", "api", "bob", 3, "forever");
  await code("topUp", "api", "ann", 500, { carryOver: true });
}

it("says nothing about secrets for a Worker that has always had one, or has set its first", async () => {
  await addEntries();
  expect(await check("--strict")).toMatchObject({ code: 0, stdout: expect.not.stringMatching(/secret/i) });

  await deployEmpty({ env: { KEY_SECRET: undefined } });
  await addEntries();
  await redeploy({ KEY_SECRET: NEW });
  expect(await check("--strict")).toMatchObject({ code: 0, stdout: expect.not.stringMatching(/secret/i) });
});

it("keeps the previous secret for as long as a quota's account is stored", async () => {
  await code("limit", "api", "ann");
  await rotate();
  await advance(27 * DAY);
  expect(await check("--strict")).toMatchObject({
    code: 0,
    stdout: expect.stringContaining(
      "keep KEY_SECRET_PREVIOUS: clients can have accounts under it until 2027-02-03",
    ),
  });

  await advance(2 * DAY);
  expect((await check()).stdout).toContain("KEY_SECRET_PREVIOUS may be deleted or replaced");
  await redeploy({ KEY_SECRET_PREVIOUS: undefined });
  expect(await check("--strict")).toMatchObject({ code: 0 });
});

it("does not allow the deletion while a hub is unreachable", async () => {
  await rotate();
  await advance(29 * DAY);
  getSite().network.fail({ to: "apac" });
  expect((await check()).stdout).toContain("keep KEY_SECRET_PREVIOUS: some regions have not reported");
});

it.each(["their clients return", "they are imported with their keys"])(
  "keeps the previous secret for the entries that wait under it, until %s",
  async (way) => {
    await addEntries();
    await rotate();
    await advance(29 * DAY);
    expect(await check("--strict")).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("keep KEY_SECRET_PREVIOUS: up to 4 entries wait"),
    });

    const addresses = ["203.0.113.9", "203.0.113.66"];
    if (way === "their clients return") {
      for (const ip of addresses) {
        await fetch("/web", { ip });
      }
      await code("peek", "api", "ann");
      await code("peek", "api", "bob");
    }
    // Nothing but an import moves a site-wide ban.
    const keys = way === "their clients return" ? addresses.slice(1) : [...addresses, "ann", "bob"];
    const { stdout } = await cli("export", "--inactive", "--keys", writeInput(keys.join("\n")));
    expect(await cli("import", writeInput(stdout))).toMatchObject({ code: 0 });
    await advance(HOUR);
    expect((await check()).stdout).toContain("KEY_SECRET_PREVIOUS may be deleted or replaced");

    await redeploy({ KEY_SECRET_PREVIOUS: undefined });
    expect(await check("--strict")).toMatchObject({ code: 0 });
    for (const ip of addresses) {
      expect((await fetch("/web", { ip })).status, ip).toBe(429);
    }
    expect(await code("peek", "api", "bob")).toMatchObject({ limit: 3 });
    expect(await code("peek", "api", "ann")).toMatchObject({ credits: 500 });
  },
);

it("fails while entries wait under a secret that the Worker lacks", async () => {
  await addEntries();
  await redeploy({ KEY_SECRET: NEW });
  await advance(70 * DAY);
  const { code: exitCode, stdout } = await check();
  expect(exitCode).toBe(1);
  for (const text of ['"*": 1 entry waits', '"web": 1 entry waits', '"api": up to 2 entries wait']) {
    expect(stdout).toContain(`warning: rule ${text} under a secret that the Worker lacks`);
  }

  await redeploy({ KEY_SECRET_PREVIOUS: OLD });
  expect(await check("--strict")).toMatchObject({ code: 0 });
});

it("does not fail for a balance that was empty before its secret was lost", async () => {
  await code("topUp", "api", "ann", 5, { carryOver: true });
  await code("limit", "api", "ann", { cost: 25 });
  await advance(8 * DAY);
  await redeploy({ KEY_SECRET: NEW });
  await advance(8 * DAY);
  expect(await check("--strict")).toMatchObject({ code: 0 });
});

it("reports another Worker that keeps a different secret, but not a gradual deployment", async () => {
  await addEntries();
  await rotate();
  const runOtherFor = async (hours: number): Promise<void> => {
    for (let hour = 0; hour < hours; hour += 4) {
      await getSite()
        .startIsolate("ORD", { env: { KEY_SECRET: OLD } })
        .fetch("/web");
      await fetch("/web");
      await advance(4 * HOUR);
    }
  };

  await runOtherFor(20);
  expect(await check("--strict")).toMatchObject({ code: 0 });
  await runOtherFor(20);
  expect((await check()).stdout).toMatch(/rule "web": another Worker .* different secret/);
  await advance(2 * DAY);
  expect(await check("--strict")).toMatchObject({ code: 0 });
});

it("ignores the entries of a Worker that has other rules and another secret", async () => {
  await fetch("/web");
  const other = (getSite() as Deployment).startIsolate("LHR", {
    rules: { blog: { limit: 5, window: "1m" } },
    env: { KEY_SECRET: NEW },
  });
  await other.limiter.limit("blog", "eve");
  await other.limiter.block("blog", "eve", "forever");
  await other.limiter.block("*", "203.0.113.66", "forever");
  await advance(2 * DAY);
  expect(await check("--strict")).toMatchObject({ code: 0 });
});

it("forget asks no owner under a secret that the site has never used", async () => {
  const countCalls = async (): Promise<number> => {
    const count = () => getSite().network.calls({ from: "isolate", to: "owner" }).length;
    const before = count();
    await http("forget", { rule: "*", key: "203.0.113.9" });
    return count() - before;
  };
  const calls = await countCalls();
  await rotate();
  expect(await countCalls()).toBe(2 * calls);
});

it("an import keeps a site-wide ban for the old version while that may still run", async () => {
  await code("limit", "api", "zoe");
  await code("block", "*", "203.0.113.66", "forever");
  await rotate();
  const { stdout } = await cli("export", "--inactive", "--keys", writeInput("203.0.113.66"));
  expect(await cli("import", writeInput(stdout))).toMatchObject({ code: 0 });
  await advance(HOUR);
  const old = getSite().startIsolate("ORD", { env: { KEY_SECRET: OLD } });
  expect((await old.fetch("/web", { ip: "203.0.113.66" })).status).toBe(429);
});

it("limiter.forget erases the entries from before an edit and a rotation, so that they do not return", async () => {
  await addEntries();
  await getSite().redeploy({ rules: { api: { match: false, limit: 20, window: "day", owners: 64 } } });
  await rotate();
  for (const key of ["ann", "bob"]) {
    expect(await code("forget", "api", key)).toMatchObject({ complete: true, found: { rules: ["api"] } });
  }
  expect(await code("peek", "api", "ann")).not.toHaveProperty("credits");
  expect(await code("peek", "api", "bob")).toMatchObject({ limit: 20 });
});
