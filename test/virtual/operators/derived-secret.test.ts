/** A Worker without KEY_SECRET derives a private secret. A backup outlasts its namespace. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { runCommand, writeInput } from "../support/command.ts";
import { DAY, deploy, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, API_URL, createFrontEnds } from "../support/front-ends.ts";
import { SEED } from "../support/seed.ts";

const VIEW_TOKEN = "the view token of this test, which is long";
const OWN_SECRET = "the secret that this test has chosen";
const rules = {
  web: { match: { path: "/web" }, limit: 100, window: "1m" },
  api: { match: false, limit: 20, window: "month" },
} as const;

/** Each number stands for another namespace. */
async function deploySite(namespace: number, env: object = {}) {
  const site = await deploy({
    seed: SEED + namespace,
    rules,
    env: { ADMIN_TOKEN, VIEW_TOKEN, KEY_SECRET: undefined, ...env },
  });
  const ends = createFrontEnds(() => site.startIsolate());
  const exportEntries = (home: string, token = ADMIN_TOKEN) => {
    vi.stubEnv("HOME", home).stubEnv("USERPROFILE", home);
    return runCommand(["export"], { url: API_URL, token, fetch: ends.fetch });
  };
  const getStatus = async (ip: string): Promise<number> => (await ends.fetch("/web", { ip })).status;
  return { site, exportEntries, getStatus, ...ends };
}

function createHome(): string {
  const home = mkdtempSync(join(tmpdir(), "onecount-home-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  return home;
}

const findSecretsFile = (home: string): string => join(home, String(readdirSync(home)[0]));

const readSaved = (home: string): readonly string[] =>
  readFileSync(findSecretsFile(home), "utf8").match(/(?<=^DERIVED_SECRET=).+/gm) ?? [];

async function deployWithEntries() {
  const deployed = await deploySite(0);
  const { code } = deployed;
  await code("block", "web", "203.0.113.9", "7d");
  await code("block", "*", "203.0.113.66", "7d");
  await code("override", "api", "bob", 3, "7d");
  await code("topUp", "api", "ann", 500, { carryOver: true });
  await deployed.site.advance(SECOND);
  return deployed;
}

it("two sites have different hashes, and a site keeps its own across deployments", async () => {
  const [bakery, garage] = [await deploySite(0), await deploySite(1)];
  const getHash = async ({ http }: typeof bakery): Promise<string> =>
    (await http("find", { rule: "web", key: "203.0.113.9" })).found[0].hash;
  const hash = await getHash(bakery);
  expect(await getHash(garage)).not.toBe(hash);

  await bakery.site.redeploy({ env: { JURISDICTION: "eu" } });
  expect(await getHash(bakery)).toBe(hash);
  expect(bakery.site.lines).toEqual([]);
});

it.each(["KEY_SECRET", "KEY_SECRET_PREVIOUS"])(
  "a backup is restored in a new namespace, with the saved secret as %s",
  async (variable) => {
    const home = createHome();
    const { stdout, stderr } = await (await deployWithEntries()).exportEntries(home);
    const [secret] = readSaved(home);
    expect(stderr).toContain(findSecretsFile(home));
    expect(statSync(findSecretsFile(home)).mode & 0o777).toBe(0o600);
    expect(stdout + stderr).not.toContain(secret);

    const { site, cli, code, getStatus } = await deploySite(1);
    const backup = writeInput(stdout);
    expect(await cli("import", backup)).toMatchObject({
      code: 1,
      stdout: expect.stringContaining("4 failed"),
    });

    await site.redeploy({ env: { [variable]: secret } });
    expect(await cli("import", backup)).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("4 imported"),
    });
    await site.advance(2 * DAY);
    const statuses = [];
    for (const ip of ["203.0.113.9", "203.0.113.66", "203.0.113.10"]) {
      statuses.push(await getStatus(ip));
    }
    expect(statuses).toEqual([429, 429, 200]);
    expect(await code("peek", "api", "bob")).toMatchObject({ limit: 3 });
    expect(await code("peek", "api", "ann")).toMatchObject({ credits: 500 });

    await cli("import", backup);
    expect(await code("peek", "api", "ann")).toMatchObject({ credits: 500 });
  },
);

it("export saves each namespace's secret once, and keeps the others", async () => {
  const home = createHome();
  const [first, second] = [await deploySite(0), await deploySite(1)];
  await first.exportEntries(home);
  await second.exportEntries(home);
  expect(await first.exportEntries(home)).toMatchObject({ code: 0, stderr: "" });
  expect(new Set(readSaved(home)).size).toBe(2);
  expect(readSaved(home)).toHaveLength(2);
});

it("export prints the entries and a warning if it cannot save the secret", async () => {
  const { exportEntries } = await deployWithEntries();
  const home = createHome();
  for (const result of [await exportEntries(home, VIEW_TOKEN), await exportEntries(join(home, "missing"))]) {
    expect(result).toMatchObject({ code: 0, stderr: expect.stringContaining("cannot be restored") });
    expect(JSON.parse(result.stdout).blocks).toHaveLength(2);
  }
  expect(readdirSync(home)).toEqual([]);
});

it("a Worker that has always had KEY_SECRET does not reveal its derived secret", async () => {
  const { http, exportEntries } = await deploySite(0, { KEY_SECRET: OWN_SECRET });
  const home = createHome();
  expect(await http("derived-secret")).toEqual({ secret: null });
  expect(await exportEntries(home, VIEW_TOKEN)).toMatchObject({ code: 0, stderr: "" });
  expect(await exportEntries(home)).toMatchObject({ code: 0, stderr: "" });
  expect(readdirSync(home)).toEqual([]);
});

it("export still saves the derived secret while entries wait under it", async () => {
  const { site, http, exportEntries } = await deployWithEntries();
  const { secret } = await http("derived-secret");
  await site.redeploy({ env: { KEY_SECRET: OWN_SECRET } });
  const home = createHome();
  await exportEntries(home);
  expect(readSaved(home)).toEqual([secret]);
});

it("no view or log has the secret, and no object has its id", async () => {
  const { site, http, fetchApi } = await deployWithEntries();
  const { secret } = await http("derived-secret");
  const paths = ["rules?details", "blocks", "overrides", "credits", "claims"].map((path) => `/v1/${path}`);
  const views = [];
  for (const path of [...paths, "/healthz"]) {
    views.push(await (await fetchApi(path)).text());
  }
  expect(secret).toContain("the default KEY_SECRET");
  expect(JSON.stringify([views, site.lines, site.objects().map(({ name }) => name)])).not.toContain(
    "the default KEY_SECRET",
  );
});
