/** A Worker with customers, plans and hashed keys, for the tests of what the dashboard's buttons do and what it shows. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, vi } from "vitest";
import { type Appearance, type MonitoredPage, openPage } from "./browser.ts";
import { type DeployedWorker, startDeployedWorker, toSpecifier } from "./deployed-worker.ts";

export const ADMIN_TOKEN = "correct horse battery staple";
export const VIEW_TOKEN = "a token that can only read";

const CODE = `
import { createLimiter } from ${toSpecifier("presets/library.ts")};
import { dashboard } from ${toSpecifier("plugins/dashboard/index.ts")};
import { usage } from ${toSpecifier("plugins/usage/index.ts")};
export { KeyOwner, RegionHub } from ${toSpecifier("presets/library.ts")};
const quota = { match: false, limit: 200, window: "month", exact: true, deadline: "10s" };
const limits = { by: "header:x-plan", basic: 8, pro: 10, max: "unlimited" };
const limiter = createLimiter({
  rules: {
    api: quota,
    mail: quota,
    billed: { ...quota, usage: true },
    site: { match: { path: "/site" }, limit: 30, window: "1h", block_for: "1h", deadline: "10s" },
    plans: { match: { path: "/plans" }, limit: 5, limits, window: "1h", mode: "shadow" },
  },
  plugins: [dashboard, usage],
});
export default limiter.protect(async (request) => {
  const customer = new URL(request.url).searchParams.get("slow");
  if (customer !== null) {
    await scheduler.wait(1500);
    await limiter.limit("mail", customer, { request });
  }
  return new Response("ok");
});`;

// biome-ignore lint/suspicious/noExplicitAny: tests compare responses with expected values
type Json = any;

export interface Shop {
  /** Calls a route under `/v1`. A call with a body is a POST. */
  callApi(route: string, body?: object): Promise<Json>;
  /** Sends a client's request. With `?slow=CUSTOMER`, its handler calls the rule `mail` after 1.5 s. */
  request(path: string): Promise<string>;
  /** Starts the Worker again, with its stored data and other variables. */
  redeploy(variables: object): Promise<void>;
  /** Returns a client's account. */
  inspect(rule: string, key: string): Promise<Json>;
  /** Calls `limit` under the rule `billed` for each customer, and waits until the usage report has all of them. */
  bill(costs: Readonly<Record<string, number>>): Promise<void>;
  open(fragment?: string, appearance?: Appearance): Promise<MonitoredPage>;
  signIn(fragment?: string, token?: string, appearance?: Appearance): Promise<MonitoredPage>;
}

/** Runs the Worker during the tests of the current file or group. The variable `RULES` adds further rules. */
export function useShop(variables: object = {}): Shop {
  let worker: DeployedWorker;
  let storageFolder: string;
  async function deploy(changed: object = {}): Promise<void> {
    const all = { VIEW_TOKEN, RULES: {}, ...variables, ...changed };
    worker = await startDeployedWorker(ADMIN_TOKEN, all, undefined, false, CODE, storageFolder);
  }

  beforeAll(async () => {
    storageFolder = await mkdtemp(join(tmpdir(), "onecount-shop-"));
    await deploy();
  });
  afterAll(async () => {
    await worker?.stop();
    await rm(storageFolder, { recursive: true, force: true });
  });

  const callApi: Shop["callApi"] = async (route, body) => {
    const response = await fetch(`${worker.url}/_onecount/v1/${route}`, {
      headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
      ...(body && { method: "POST", body: JSON.stringify(body) }),
    });
    const text = await response.text();
    expect(response.status, text).toBe(200);
    return JSON.parse(text);
  };
  const open: Shop["open"] = (fragment = "", appearance) =>
    openPage(`${worker.url}/_onecount/live/${fragment}`, appearance);

  return {
    callApi,
    open,
    request: async (path) => (await fetch(worker.url + path)).text(),
    redeploy: (changed) => worker.stop().then(() => deploy(changed)),
    async bill(costs) {
      for (const [key, cost] of Object.entries(costs)) {
        await callApi("limit", { rule: "billed", key, cost });
      }
      const isReported = async (): Promise<boolean> =>
        (await callApi("usage?rule=billed")).usage.length >= Object.keys(costs).length;
      await vi.waitUntil(isReported, { interval: 1_000, timeout: 60_000 });
    },
    inspect: async (rule, key) => (await callApi("inspect", { rule, key })).accounts[0],
    async signIn(fragment, token = ADMIN_TOKEN, appearance = undefined) {
      const opened = await open(fragment, appearance);
      await enterToken(opened.page, token);
      await opened.page.waitForSelector('#status[data-kind="live"]');
      return opened;
    },
  };
}

export async function enterToken(page: Page, token: string): Promise<void> {
  await page.fill("#token", token);
  await page.keyboard.press("Enter");
}
