/** A project that 0.12.0's `init` has created follows docs/upgrading.md under `wrangler dev`, and then rolls back. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { parse } from "jsonc-parser";
import { describe, expect, inject, it, onTestFinished } from "vitest";
import { ADMIN_TOKEN, KEY_SECRET, send, TIME_ZONE } from "./admin-api.ts";
import { runScript, writeFiles } from "./manual-steps.ts";
import { packReleasedPackage, RELEASED_SOURCE } from "./released-package.ts";
import { bin, createProject, type DevServer, startDevServer } from "./tools.ts";

const [VISITOR, BANNED, ATTACKER] = ["192.0.3.1", "192.0.3.2", "192.0.3.3"];
const PRO = { plan: "pro" };

const RULES = {
  pages: { match: { path: "/pages" }, limit: 10, window: "1h", deadline: "10s" },
  login: { match: { path: "/login" }, limit: 1, window: "1h", block_for: "7d", deadline: "10s" },
  api: {
    match: false,
    limit: 10,
    limits: { pro: 100 },
    window: "month",
    time_zone: TIME_ZONE,
    usage: true,
    warn_at: 0.8,
    warn_remaining: 5,
    key_display: "plain",
    deadline: "10s",
  },
};

/** The path `/call` stands for the application's own calls of the limiter. */
const CODE = `
  import { createLimiter } from "onecount";
  import { api } from "onecount/api";
  export { KeyOwner } from "onecount";

  const limiter = createLimiter({ plugins: [api] });
  export default limiter.protect({
    async fetch(request) {
      if (!request.url.endsWith("/call")) return new Response("ok");
      const [method, ...args] = await request.json();
      return Response.json(await limiter[method](...args));
    },
  });`;

class Project {
  readonly #folder: string;
  #worker: DevServer | undefined;

  constructor(name: string) {
    this.#folder = createProject(name, { "package.json": JSON.stringify({ name, type: "module" }) });
    onTestFinished(() => this.stop());
  }

  install(tarball: string): Promise<string> {
    return runScript(this.#folder, `npm install --offline --no-audit --no-fund ${tarball}`);
  }

  async init(secrets: Readonly<Record<string, string>>): Promise<void> {
    await this.runCli("init");
    const config = parse(readFileSync(join(this.#folder, "wrangler.jsonc"), "utf8"));
    writeFiles(this.#folder, {
      [config.main]: CODE,
      "wrangler.jsonc": JSON.stringify({ ...config, vars: { RULES } }),
      ".dev.vars": Object.entries(secrets)
        .map(([name, value]) => `${name}=${value}\n`)
        .join(""),
    });
  }

  /** Runs the CLI, which must succeed. `--url` gets the URL of the running Worker. */
  runCli(line: string, cli = "node_modules/.bin/onecount"): Promise<string> {
    const args = line.replace("--url", `--url ${this.#worker?.url}/_onecount`);
    return runScript(this.#folder, `ONECOUNT_TOKEN=${ADMIN_TOKEN} ${cli} ${args}`);
  }

  async start(): Promise<void> {
    this.#worker = await startDevServer(this.#folder, bin("wrangler"), "dev");
  }

  async stop(): Promise<void> {
    const printed = this.#worker?.printed() ?? "";
    await this.#worker?.stop();
    expect(printed).not.toMatch(/unreadable|limiter-fault|bad-config|usage-lost/);
  }

  visit(path: string, ip: string): Promise<Response> {
    return send(`${this.#worker?.url}${path}`, ip);
  }

  async call(method: string, ...args: unknown[]): Promise<Record<string, unknown>> {
    const body = JSON.stringify([method, ...args]);
    const response = await fetch(`${this.#worker?.url}/call`, { method: "POST", body });
    const text = await response.text();
    expect(response.status, text).toBe(200);
    return JSON.parse(text);
  }
}

/** Starts a webhook on the loopback interface. Returns its settings, and a function that lists one customer's warnings. */
async function startWebhook() {
  const received = new Map<string, { key: string; level: number }>();
  const server = createServer(async (request, response) => {
    const warning = (await json(request)) as { id: string; key: string; level: number };
    received.set(warning.id, warning);
    response.end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());

  const WARN_URL = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const listLevels = (customer: string): number[] =>
    [...received.values()].flatMap(({ key, level }) => (key === `key=${customer}` ? level : [])).sort();
  return { settings: { WARN_URL, WARN_SECRET: btoa(KEY_SECRET) }, listLevels };
}

const buyCredits = (project: Project) =>
  project.call("topUp", "api", "ann", 50, { ...PRO, carryOver: true, idempotencyKey: "payment" });

/** Usage reaches its collector some seconds after the request. */
const expectUsage = (project: Project, key: string, allowed: number): Promise<void> =>
  expect
    .poll(() => project.call("usage", "api", key), { timeout: 90_000, interval: 1_000 })
    .toMatchObject({ allowed });

/** Returns the receipt of a reservation that is still open. */
async function writeState(project: Project): Promise<unknown> {
  for (const path of ["/pages", "/pages", "/login", "/login"]) {
    await project.visit(path, path === "/login" ? ATTACKER : VISITOR);
  }
  await project.runCli(`ban pages ${BANNED} --for 7d --reason scraper --url`);
  await project.call("block", "api", "eve", "forever");
  await project.call("override", "api", "joe", 700, "30d");

  // This uses the plan's quota, and 20 of the credits.
  await buyCredits(project);
  await project.call("limit", "api", "ann", { ...PRO, cost: 120 });
  await expectUsage(project, "ann", 120);

  // This leaves a debt of 15.
  const { receipt } = await project.call("reserve", "api", "dan", { cost: 1 });
  await project.call("settle", receipt, 25);
  await project.call("limit", "api", "kim", { cost: 8 });

  return (await project.call("reserve", "api", "bob", { cost: 6, hold: "1h" })).receipt;
}

async function expectState(project: Project, expected: { credits: number; usage: number }): Promise<void> {
  expect(await project.call("peek", "pages", VISITOR)).toMatchObject({ remaining: 8 });
  expect(await project.call("peek", "api", "joe")).toMatchObject({ limit: 700 });

  expect(await project.call("peek", "api", "dan")).toMatchObject({ used: 25, remaining: 0 });
  expect(await project.call("limit", "api", "kim")).toMatchObject({ success: true });

  expect(await project.visit("/pages", BANNED)).toMatchObject({ status: 429 });
  const retryAfter = (await project.visit("/login", ATTACKER)).headers.get("retry-after");
  expect(Number(retryAfter)).toBeGreaterThan(6 * 86_400);
  expect(await project.call("limit", "api", "eve")).toMatchObject({ reason: "blocked" });
  expect(await project.runCli("list bans --rule pages --url")).toContain("scraper");

  expect(await buyCredits(project)).toMatchObject({ duplicate: true, credits: expected.credits });
  expect(await project.call("usage", "api", "ann")).toMatchObject({ allowed: expected.usage });
}

describe.skipIf(RELEASED_SOURCE === undefined)("a project of 0.12.0", { timeout: 600_000 }, () => {
  it.each([
    ["with", { ADMIN_TOKEN, KEY_SECRET }],
    ["without", { ADMIN_TOKEN }],
  ])("%s KEY_SECRET keeps its data after the upgrade and a rollback", async (name, secrets) => {
    const released = await packReleasedPackage();
    const project = new Project(`upgrade-${name}-secret`);
    await project.install(released);
    const { settings, listLevels } = await startWebhook();
    await project.init({ ...secrets, ...settings });
    await project.start();
    const receipt = await writeState(project);
    await expect.poll(() => listLevels("kim"), { timeout: 30_000 }).toEqual([0.8, 5]);

    // This check must see 0.12.0. It precedes the installation, after which `wrangler dev` would reload the Worker.
    const currentCli = join(inject("projects"), "node_modules/.bin/onecount");
    expect(await project.runCli("check --strict --url", currentCli)).toContain("running");
    await project.stop();
    await project.install(inject("tarball"));
    await project.runCli("check --strict");
    await project.start();
    await expectState(project, { credits: 30, usage: 120 });

    expect(await project.call("peek", "api", "bob")).toMatchObject({ remaining: 4 });
    expect(await project.call("settle", receipt, 2)).toBe(true);
    await project.call("limit", "api", "ann", { ...PRO, cost: 5 });
    await Promise.all([expectUsage(project, "ann", 125), expectUsage(project, "bob", 2)]);
    expect(await project.call("usage", "api", "ann")).toMatchObject({ prepaid: 25, billable: 100 });
    expect(await project.call("usage", "api", "bob")).toMatchObject({ billable: 2 });

    await project.stop();
    await project.install(released);
    await project.start();
    await expectState(project, { credits: 25, usage: 125 });
    expect(await project.call("peek", "api", "bob")).toMatchObject({ remaining: 8 });

    // A purchase pays the debt, and a new warning arrives after any repeated one.
    expect(await project.call("topUp", "api", "dan", 20, { carryOver: true })).toMatchObject({ credits: 5 });
    await project.call("limit", "api", "lee", { cost: 8 });
    await expect.poll(() => listLevels("lee"), { timeout: 30_000 }).toEqual([0.8, 5]);
    expect(listLevels("kim")).toEqual([0.8, 5]);
  });
});
