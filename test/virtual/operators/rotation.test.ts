/** One export and one import end the need for KEY_SECRET_PREVIOUS, with the default KEY_DISPLAY. */
import { expect, it } from "vitest";
import { writeInput } from "../support/command.ts";
import { DAY, SECOND } from "../support/deployment.ts";
import { API_URL, deployForEachTest } from "../support/front-ends.ts";

const [OLD, NEW] = ["the old secret of this test", "the new secret of this test"];
const { at, advance, getSite } = deployForEachTest({
  rules: {
    api: { match: { path: "/api" }, key: ["header:x-api-key"], limit: 20, window: "month" },
    web: { match: { path: "/web" }, limit: 100, window: "1m" },
    subnet: { match: { path: "/subnet" }, limit: 100, window: "1m", ipv4_prefix: 24 },
    jobs: { match: false, limit: 20, window: "month" },
  },
  env: { KEY_SECRET: OLD },
});
const { cli, code, fetch, http, api } = at("LHR");

async function run(line: string): Promise<void> {
  expect(await cli(...line.split(" ")), line).toMatchObject({ code: 0 });
}

async function rotate(env: object = { KEY_SECRET_PREVIOUS: OLD }): Promise<void> {
  await advance(SECOND);
  await getSite().redeploy({ env: { KEY_SECRET: NEW, ...env } });
}

const exportWithKeys = (keys: readonly string[]) =>
  cli("export", "--inactive", "--keys", writeInput(`\ufeff${keys.join("\r\n")}\r\n\r\n`));

const getStatus = async (path: string, ip: string, key = "zoe"): Promise<number> =>
  (await fetch(path, { ip, headers: { "x-api-key": key } })).status;

/** The configuration has no rules, so that only the running Worker can cause a warning. */
const checkStrictly = () =>
  cli("check", writeInput('{ "name": "site" }', "wrangler.json"), "--url", API_URL, "--strict");

it("restores bans, site-wide bans, overrides and credits from a file of keys", async () => {
  await getStatus("/api", "192.0.2.1", "ann");
  await code("limit", "jobs", "a&b", { window: "1h" });
  await run("ban api mallory --for forever --reason scraper");
  await run("ban web 2001:db8::7 --for forever");
  await run("ban --all-rules 203.0.113.66 --for forever");
  await run("override jobs.1h a&b --limit 3 --for forever");
  await run("top-up api ann 500 --carry-over");
  for (const [rule, ip] of [
    ["web", "203.0.113.77"],
    ["subnet", "198.51.100.7"],
  ] as const) {
    const [{ hash }] = (await http("find", { rule, key: ip })).found;
    await run(`ban --all-rules ${rule}:${hash} --for forever`);
  }
  await rotate();
  await getStatus("/api", "192.0.2.1");
  await advance(35 * DAY);

  const others = Array.from({ length: 250 }, (_, index) => `customer-${index}`);
  const addresses = ["2001:db8::7", "203.0.113.66", "203.0.113.77", "198.51.100.7"];
  const exported = await exportWithKeys([...others, " ann ", "mallory", "a&b", ...addresses]);
  expect(exported).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/^Entries without a key: 0 of \d+\.\n$/),
  });
  expect(await cli("import", writeInput(exported.stdout))).toMatchObject({ code: 0 });
  await rotate({ KEY_SECRET_PREVIOUS: undefined });

  expect(await getStatus("/api", "192.0.2.1", "mallory")).toBe(429);
  for (const ip of [...addresses, "198.51.100.200"]) {
    expect(await getStatus("/web", ip), ip).toBe(429);
  }
  for (const ip of ["203.0.113.67", "198.51.101.7"]) {
    expect(await getStatus("/web", ip), ip).toBe(200);
  }
  expect(await code("peek", "jobs", "a&b", { window: "1h" })).toMatchObject({ limit: 3 });
  expect(await code("peek", "api", "ann")).toMatchObject({ credits: 500 });
  expect((await cli("list", "bans")).stdout).toContain("scraper");
  expect(await checkStrictly()).toMatchObject({ code: 0 });
});

it("says how many entries are left without a key, and gives none to a mistyped key", async () => {
  await run("top-up jobs ann 500 --carry-over");
  await run("top-up jobs bob 300 --carry-over");
  await run("ban --all-rules 203.0.113.66 --for 7d");
  await rotate();

  const exported = await exportWithKeys(["ann", "bbo", "203.0.113.67"]);
  expect(exported.stderr).toMatch(/^Entries without a key: 2 of 3\./);
  expect(await cli("import", writeInput(exported.stdout))).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/2 imported.* 1 skipped/),
  });
  expect((await checkStrictly()).stdout).toContain("keep KEY_SECRET_PREVIOUS");

  const [entry] = (await http("credits?inactive=true")).credits;
  expect(await http("import", { credits: [{ ...entry, key: "bbo" }] })).toMatchObject({
    failed: [{ message: expect.stringContaining("belong to another client") }],
  });
  expect(await code("peek", "jobs", "bbo")).not.toHaveProperty("credits");
  expect(await http("import", { credits: [{ ...entry, key: "bob" }] })).toMatchObject({ imported: 1 });
  expect(await code("peek", "jobs", "bob")).toMatchObject({ credits: 300 });
});

it("fills in no key under a missing or wrong previous secret", async () => {
  await run("ban jobs ann --for 7d");
  await rotate({});
  expect((await exportWithKeys(["ann"])).stderr).toContain("1 of 1.");

  await rotate({ KEY_SECRET_PREVIOUS: "another secret of this test" });
  expect((await exportWithKeys(["ann"])).stderr).toMatch(/1 of 1\..*KEY_SECRET_PREVIOUS is not their secret/);
});

it("refuses bad input", async () => {
  await rotate();
  expect((await cli("export", "--keys", writeInput("ann"))).stderr).toBe(
    "--keys applies only with --inactive",
  );
  expect((await exportWithKeys([])).stderr).toContain("got an empty one");
  expect((await exportWithKeys(["ann", "x".repeat(1_025)])).stderr).toContain(
    "--keys, line 2: expected one key",
  );

  for (const keys of ["ann", [""], Array(101).fill("ann")]) {
    expect(await api("previous-hashes", { rule: "jobs", keys })).toMatchObject({ status: 400 });
  }
  expect(await http("previous-hashes", { rule: "removed", keys: ["ann"] })).toEqual({ hashes: [] });
});
