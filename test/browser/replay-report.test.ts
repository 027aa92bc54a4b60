/** The HTML report of `onecount replay`, as shown in `docs/replay.png`. Log content must never run as code in it. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { drawBelow, seededRandom } from "../../simulation/tools/random.ts";
import {
  closePages,
  describeInBrowser,
  expandDetails,
  findAxeViolations,
  findInaccessibleControls,
  itIsUsable,
  type MonitoredPage,
  openPage,
  PHONE,
  PHONE_DARK,
  screenshot,
  serveHtml,
  setAppearance,
  useBrowser,
  WIDE,
  WIDE_DARK,
} from "./browser.ts";

const CLI = fileURLToPath(new URL("../../cli/main.ts", import.meta.url));
const START = Date.parse("2026-01-12T07:00:00Z");
const HOUR = 3_600;
/** The screenshot shows the whole morning. The tests need only a tenth of its visitors and bursts. */
const SHARE = process.env.PICTURES === "yes" ? 1 : 0.1;
const EVIL = `</style><script>document.title="!"</script><img src=x onerror=alert(1)>`;

let url = "";

interface Visit {
  readonly second: number;
  readonly client: string;
  readonly request: string;
  readonly status: number;
  readonly agent: string;
}

/** Generates a shop's morning: visitors, an office behind one IP address, a scraper and a brute-force attacker. */
function generateVisits(): readonly Visit[] {
  const random = seededRandom(4);
  const visits: Visit[] = [];
  const browserAgent = "Mozilla/5.0 (Windows NT 10.0; Win64; x64; rv:140.0) Gecko/20100101 Firefox/140.0";
  const add = (second: number, client: string, request: string, agent = browserAgent, status = 200): void =>
    void visits.push({ second: Math.floor(second), client, request, status, agent });
  for (let visitor = 0; visitor < 400 * SHARE; visitor++) {
    for (let page = 0, at = random() * 6 * HOUR; page < 12; page++, at += 40 * random()) {
      add(at, `198.51.100.${visitor % 250}`, `GET /products/${drawBelow(random, 90)} HTTP/1.1`);
    }
  }
  for (
    let at = HOUR;
    at < (1 + 4 * SHARE) * HOUR;
    at += 1 + random() * (2 + 6 * Math.abs(Math.sin(at / HOUR)))
  ) {
    add(at, "192.0.2.44", `GET /products/${drawBelow(random, 90)} HTTP/1.1`);
  }
  for (const begin of [1.5, 3.2, 4.4]) {
    for (let at = begin * HOUR; at < (begin + 0.25 * SHARE) * HOUR; at += 0.3) {
      add(at, "203.0.113.80", `GET /api/stock?page=${Math.floor(at)} HTTP/1.1`, "python-requests/2.32.3");
    }
  }
  for (let at = 2.5 * HOUR; at < 2.8 * HOUR; at += 1.7) {
    add(at, "203.0.113.9", "POST /login HTTP/1.1", "curl/8.5.0", 401);
  }
  add(2 * HOUR, "203.0.113.66", `GET /${EVIL.replaceAll(" ", "")} HTTP/1.1`, EVIL);
  for (let at = 0; at < 70; at++) {
    add(2 * HOUR + at / 4, "203.0.113.66", `GET /${EVIL.replaceAll(" ", "")} HTTP/1.1`, EVIL);
  }
  return visits.sort((a, b) => a.second - b.second);
}

const formatLine = ({ second, client, request, status, agent }: Visit): string => {
  const time = new Date(START + 1_000 * second).toISOString();
  return `${JSON.stringify({ time, remote_addr: client, request, status, http_user_agent: agent })}\n`;
};

const RULES = `
[rules.login]
match = { path = "/login", methods = ["POST"] }
limit = 10
window = "1m"

[rules.site]
match = { path = "/**" }
limit = 60
window = "1m"
`;

useBrowser();
beforeAll(async () => {
  const folder = mkdtempSync(join(tmpdir(), "onecount-page-"));
  writeFileSync(join(folder, "shop.log"), generateVisits().map(formatLine).join(""));
  writeFileSync(join(folder, "rules.toml"), RULES);
  const args = ["replay", "shop.log", "--rules", "rules.toml", "--limit", "30,120", "--html", "page.html"];
  execFileSync(process.execPath, [CLI, ...args], { cwd: folder });
  const { port, stop } = await serveHtml(readFileSync(join(folder, "page.html")));
  rmSync(folder, { recursive: true });
  url = `http://127.0.0.1:${port}/`;
  return stop;
});

describeInBrowser("the HTML report of a replay", () => {
  afterEach(closePages);

  it("shows markup that clients sent as plain text", async () => {
    const { page, problems } = await openPage(url);
    await page.getByText("203.0.113.66", { exact: true }).click();
    await page.locator("details").getByText(EVIL).waitFor();
    expect(await page.locator("script, img, iframe, link, [style]").count()).toBe(0);
    expect(await page.title()).toBe("Rate limit replay");
    expect(problems).toEqual([]);
  });

  it("blocks an injected script", async () => {
    const { page } = await openPage(url);
    await page.evaluate(() => {
      const script = document.createElement("script");
      script.textContent = "document.title = 'hit'";
      document.body.append(script);
    });
    expect(await page.title()).toBe("Rate limit replay");
  });
});

describeInBrowser("the HTML report of a replay, with all details expanded", () => {
  let opened: MonitoredPage;
  beforeAll(async () => {
    opened = await openPage(url);
    await opened.page.getByText("203.0.113.80", { exact: true }).click();
    await opened.page.locator("details").getByText("python-requests/2.32.3").waitFor();
  });
  afterAll(closePages);

  itIsUsable([PHONE_DARK, PHONE, WIDE_DARK, WIDE], async (appearance) => {
    const { page, problems } = opened;
    await setAppearance(page, appearance);
    await screenshot(page, `replay-${appearance.width}-${appearance.scheme}`, appearance.width === 390);
    await expandDetails(page);
    expect(await findInaccessibleControls(page)).toEqual([]);
    expect(await findAxeViolations(page)).toEqual([]);
    expect(problems).toEqual([]);
  });
});
