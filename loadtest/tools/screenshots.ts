/** `npm run screenshots`: takes screenshots of every view of the dashboard, with real traffic in a local cluster. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { fail, parseOptions, runCli } from "../../cli/terminal/run.ts";
import { ROOT } from "../../scripts/entries.ts";
import { type Cluster, DEMO_RULE, LOCAL_TOKEN, startCluster } from "../cluster/cluster.ts";
import { findChromium, NO_CHROMIUM, startChromium } from "./chromium.ts";

const HELP = `npm run screenshots -- [FOLDER]

Starts a local cluster, and takes screenshots of each view of the dashboard: with no traffic, with an hour of normal
traffic, and during an attack. Each is taken in light, in dark and at the width of a phone. FOLDER (default:
test/browser/out) also gets one contact sheet for each kind of traffic and look. This takes a few minutes.
`;

const BASE = { deadline: "10s", owners: 16 };
const RULES = {
  api: {
    ...BASE,
    match: { path: "/api/**" },
    key: ["header:x-api-key"],
    limit: 120,
    window: "1h",
    usage: true,
  },
  login: { ...BASE, match: { path: "/login", methods: ["POST"] }, limit: 3, window: "15m" },
  search: { ...BASE, match: { path: "/search" }, limit: 30, window: "10m" },
  pages: { ...BASE, match: { path: "/" }, limit: 300, window: "1m", mode: "shadow" },
  demo: DEMO_RULE,
};
const CUSTOMERS =
  "acme globex initech umbrella hooli stark wayne wonka tyrell soylent vandelay aperture".split(" ");
const LOOKS = {
  light: { width: 1366, height: 768, colorScheme: "light" },
  dark: { width: 1366, height: 768, colorScheme: "dark" },
  phone: { width: 390, height: 844, colorScheme: "light" },
} as const;
const VIEWS = ["overview", "clients", "panel", "bans", "usage", "demo"] as const;
const NORMAL_MINUTES = 54;
const ATTACK_MINUTES = 6;
const BOTS_PER_MINUTE = 60;

type TestRequest = readonly [path: string, ip: string, headers?: Record<string, string>];

/** Simulates minutes of traffic by advancing the cluster's clock. */
class Traffic {
  readonly #cluster: Cluster;
  #minute = 0;
  #sent = 0;
  #skewMs = 0;
  #advancedAt = Date.now();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  async runMinute(extra: readonly TestRequest[] = []): Promise<void> {
    this.#minute += 1;
    const minute = this.#minute;
    this.#skewMs += Math.max(0, 60_000 - (Date.now() - this.#advancedAt));
    this.#advancedAt = Date.now();
    await this.#cluster.fault({ skewMs: this.#skewMs });
    const visitors = Math.round(70 + 25 * Math.sin(minute / 7) + ((minute * 7) % 19));
    await this.send([
      ...Array.from(
        { length: visitors },
        (_, index): TestRequest => [
          index % 3 ? "/" : "/search",
          `192.0.2.${1 + ((index * 5 + minute) % 120)}`,
        ],
      ),
      ...CUSTOMERS.flatMap((name, index) => {
        const perMinute = 2.2 / (1 + index / 5);
        const count = Math.floor(perMinute * minute) - Math.floor(perMinute * (minute - 1));
        return Array.from(
          { length: count },
          (): TestRequest => ["/api/orders", `198.51.100.${index + 1}`, { "x-api-key": `${name}-prod` }],
        );
      }),
      ...extra,
    ]);
    // Isolates report once a second while a dashboard is open.
    await new Promise((resolve) => setTimeout(resolve, 1_100));
  }

  async send(requests: readonly TestRequest[]): Promise<void> {
    const queue = [...requests];
    const { pops } = this.#cluster;
    const sendAll = async (): Promise<void> => {
      for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
        const [path, ip, headers] = next;
        this.#sent += 1;
        // A bot stays at one POP, and other clients move.
        const pop = pops[(path === "/login" ? Number(ip.split(".")[3]) : this.#sent) % pops.length];
        const init = {
          method: path === "/login" ? "POST" : "GET",
          headers: { "CF-Connecting-IP": ip, ...headers },
        };
        await (await fetch(`${pop?.url}${path}`, init)).arrayBuffer();
      }
    };
    await Promise.all(Array.from({ length: 12 }, sendAll));
  }

  async callApi(route: string, body: object): Promise<void> {
    const init = {
      method: "POST",
      headers: { authorization: `Bearer ${LOCAL_TOKEN}` },
      body: JSON.stringify(body),
    };
    const response = await fetch(`${this.#cluster.url}/v1/${route}`, init);
    if (!response.ok) {
      fail(`POST /v1/${route} failed: ${await response.text()}`);
    }
  }
}

const createAttack = (minute: number): readonly TestRequest[] =>
  Array.from({ length: (4 + Math.min(minute, 3)) * BOTS_PER_MINUTE }, (_, index) => [
    "/login",
    `198.18.${minute * 10 + (index % 10)}.${1 + (index % BOTS_PER_MINUTE)}`,
    { "User-Agent": "python-requests/2.31" },
  ]);

async function openView(page: Page, view: (typeof VIEWS)[number], runsDemo: boolean): Promise<void> {
  await page.locator(`nav a[href*="view=${view === "panel" ? "clients" : view}"]`).click();
  const row = page.locator("#clients .who").first();
  await page.waitForTimeout(1_200);
  if (view === "panel" && (await row.count()) > 0) {
    await row.click();
  }
  for (let step = 0; view === "demo" && runsDemo && step < 3; step += 1) {
    await page.locator("#demo .primary").click();
    await page.locator(".steps .is-done").nth(step).waitFor();
  }
  await page.mouse.move(0, 0);
  await page.waitForTimeout(view === "panel" || view === "overview" ? 2_000 : 300);
}

async function captureAll(browser: Browser, page: Page, folder: string, traffic: string): Promise<void> {
  const images: Record<string, string[]> = { light: [], dark: [], phone: [] };
  for (const view of VIEWS) {
    await openView(page, view, traffic === "attack");
    for (const [look, { width, height, colorScheme }] of Object.entries(LOOKS).toReversed()) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height });
      await page.waitForTimeout(200);
      const image = await page.screenshot({
        path: join(folder, `${traffic}-${view}-${look}.png`),
        fullPage: true,
      });
      images[look]?.push(`<div><img src="data:image/png;base64,${image.toString("base64")}"></div>`);
    }
    if (view === "overview") {
      await page.screenshot({ path: join(folder, `${traffic}-first-screen.png`) });
    }
  }
  for (const [look, tags] of Object.entries(images)) {
    const sheet = await browser.newPage({ viewport: { width: 2400, height: 800 } });
    const [columns, height] = look === "phone" ? [VIEWS.length, 1_700] : [2, 680];
    const style = `body { display: grid; grid-template-columns: repeat(${columns}, 1fr); gap: 10px; margin: 0; background: #888 }
      div { max-height: ${height}px; overflow: hidden } img { width: 100% }`;
    await sheet.setContent(`<!doctype html><style>${style}</style>${tags.join("")}`);
    await sheet.screenshot({ path: join(folder, `sheet-${traffic}-${look}.png`), fullPage: true });
    await sheet.close();
  }
  await page.locator('nav a[href*="view=overview"]').click();
}

await runCli(async () => {
  const [folder = join(ROOT, "test/browser/out")] = parseOptions({}, HELP, 1).positionals;
  const program = findChromium(process.env) ?? fail(NO_CHROMIUM);
  mkdirSync(folder, { recursive: true });
  const cluster = await startCluster({
    rules: RULES,
    distance: 0,
    limits: { USAGE_INTERVAL: 1_000 },
    vars: { KEY_DISPLAY: "plain", DENIED_DETAILS: "true" },
  });
  const browser = await startChromium(program);
  try {
    const page = await browser.newPage({
      viewport: LOOKS.light,
      reducedMotion: "reduce",
      deviceScaleFactor: 1.5,
    });
    page.on("pageerror", (error) => console.error(error));
    await page.goto(`${cluster.url}/#view=overview`);
    await captureAll(browser, page, folder, "idle");

    const traffic = new Traffic(cluster);
    for (let minute = 0; minute < NORMAL_MINUTES; minute += 1) {
      await traffic.runMinute();
    }
    await captureAll(browser, page, folder, "normal");

    for (let minute = 0; minute < ATTACK_MINUTES; minute += 1) {
      await traffic.runMinute(createAttack(minute));
    }
    await traffic.callApi("block", { rule: "search", key: "ip=203.0.113.66", seconds: 86_400, who: "Dana" });
    await traffic.callApi("override", {
      rule: "api",
      key: "header:x-api-key=globex-prod",
      limit: 500,
      seconds: 604_800,
      who: "Sam",
    });
    // The bots keep trying while the screenshots are taken.
    const retries = createAttack(0).slice(0, 4);
    const timer = setInterval(() => void traffic.send(retries).catch(() => undefined), 1_000);
    await captureAll(browser, page, folder, "attack").finally(() => clearInterval(timer));
    console.log(`The screenshots are in ${folder}`);
  } finally {
    await browser.close();
    await cluster.stop();
  }
});
