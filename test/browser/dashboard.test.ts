/**
 * The dashboard as a deployed Worker serves it: it asks for the token, reads the stream, and reconnects when that
 * ends.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, onTestFinished } from "vitest";
import { buildOnce } from "../../loadtest/cluster/build-cache.ts";
import type { LiveAnnouncement, LiveMessage } from "../../plugins/api/logic/dashboard-stream.ts";
import { PAGE_HEADERS } from "../../plugins/dashboard/page-headers.ts";
import { buildPage } from "../../scripts/page.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { epochMs } from "../../shared/time.ts";
import {
  closePages,
  describeInBrowser,
  expectUsable,
  findAxeViolations,
  itIsUsable,
  type MonitoredPage,
  openPage,
  PHONE,
  PHONE_DARK,
  useBrowser,
  WIDE,
  WIDE_DARK,
  waitUntil,
} from "./browser.ts";
import { filterByRule, getClientRows, getLimitedRows, goTo, waitForText } from "./dashboard.ts";
import { PAGE_TOKEN, type PageServer, servePage } from "./fake-dashboard-server.ts";

const EVERY_MS = 500;
const LOAD = { claims: 60, requestsPerSecond: 300, newsPerSecond: 5 };

let folder = "";
let server: PageServer;
useBrowser();
beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "onecount-page-"));
  await buildOnce(folder, "page", () => buildPage(folder));
  server = await servePage(folder, LOAD, PAGE_HEADERS, EVERY_MS);
});
afterAll(async () => {
  await server.stop();
  rmSync(folder, { recursive: true, force: true });
});

/** Opens the dashboard and enters the token. */
async function logIn(url: string, appearance = WIDE): Promise<MonitoredPage> {
  const opened = await openPage(url, appearance);
  await opened.page.fill("#token", PAGE_TOKEN);
  await opened.page.keyboard.press("Enter");
  return opened;
}

/** Starts a server for one test, with this many synthetic clients. */
async function startServer(claims: number, everyMs = EVERY_MS): Promise<PageServer> {
  const own = await servePage(folder, { ...LOAD, claims }, PAGE_HEADERS, everyMs);
  onTestFinished(() => own.stop());
  return own;
}

/** Returns a hub's announcement of a claimed client. */
const createClaim = (key: string, index = 0): LiveAnnouncement => ({
  rule: "1".repeat(16),
  key,
  hash: `${index + 1}`.repeat(32),
  epoch: 1,
  version: 1,
  claimedBy: "LHR",
  claimedUntil: Date.now() + 60_000,
  blockedUntil: null,
  released: false,
});

describeInBrowser("the dashboard of a deployed Worker", () => {
  afterEach(closePages);

  it("asks for the token, reports a wrong one, and accepts the right one", async () => {
    const { page, problems } = await openPage(server.url);
    await page.waitForSelector("#token-form");
    expect(await page.locator("nav").isVisible()).toBe(false);
    expect(await findAxeViolations(page)).toEqual([]);
    await page.fill("#token", "wrong");
    await page.keyboard.press("Enter");
    await waitForText(page.getByRole("alert"), /refused this token/);
    await page.fill("#token", PAGE_TOKEN);
    await page.keyboard.press("Enter");
    await page.waitForSelector("#rules tbody tr");
    expect(page.url()).toBe(server.url);
    // The browser itself logs every 404.
    expect(problems.filter((problem) => !problem.includes("404 (Not Found)"))).toEqual([]);
  });

  it("closes the stream while its tab is hidden, and reconnects when it is visible again", async () => {
    const { page } = await openPage(server.url);
    await page.clock.install();
    await page.fill("#token", PAGE_TOKEN);
    await page.keyboard.press("Enter");
    await page.waitForSelector("#rules tbody tr");
    const setHidden = (hidden: boolean) =>
      page.evaluate((isHidden) => {
        Object.defineProperty(document, "hidden", { configurable: true, get: () => isHidden });
        document.dispatchEvent(new Event("visibilitychange"));
      }, hidden);
    const ended = page.waitForEvent("requestfailed");
    await setHidden(true);
    await page.clock.fastForward(31_000);
    expect((await ended).url()).toContain("/live");
    const again = page.waitForRequest(/live/);
    await setHidden(false);
    await again;
  });

  it("shows that its data is stale when the stream ends, and reconnects automatically", async () => {
    const { page } = await logIn(server.url);
    await page.waitForSelector('#status[data-kind="live"]');
    server.pause();
    await waitUntil(page, () => document.querySelector("#status")?.textContent?.startsWith("Stale"));
    expect(await page.locator("#status").getAttribute("data-kind")).not.toBe("live");
    await waitForText(page.locator("#connection-problem"), /The data is \d+ s old/);
    server.resume();
    await page.waitForSelector('#status[data-kind="live"]');
  });

  it("escapes markup and invisible characters in keys, so that no client looks like another", async () => {
    const few = await startServer(5);
    const evil = "ip=<img src=x onerror=document.title='!'><b>9</b>";
    const keys = ["key=victim", "key=victim\u200b", "key=\u202emitciv", "key=victim "];
    const news = [...keys.map(createClaim), { ...createClaim(evil, 4), claimedBy: "<u>LHR</u>" }];
    few.addInitialMessage({ kind: "news", at: Date.now(), standing: false, news });
    const { page, problems } = await logIn(`${few.url}#view=clients`);
    for (const shown of ["key=victim", "key=victim\\u200b", "key=\\u202emitciv", "key=victim\\u0020", evil]) {
      await page.locator("#clients").getByRole("button", { name: shown, exact: true }).click();
      await waitForText(page.locator("#panel-title"), shown);
    }
    expect(await page.locator(":is(main, aside) :is(img, u, .key b)").count()).toBe(0);
    expect([await page.title(), problems]).toEqual(["Onecount dashboard", []]);
  });

  it("has no rows for the counters that a rule had before an edit", async () => {
    const few = await startServer(0);
    const news = [{ ...createClaim("key=earlier", 0), rule: "e".repeat(16) }, createClaim("key=current", 1)];
    few.addInitialMessage({ kind: "news", at: Date.now(), standing: false, news });
    const { page } = await logIn(`${few.url}#view=clients`);
    await page.locator("#clients").getByText("current").waitFor();
    expect(await page.locator("#clients").textContent()).not.toContain("earlier");
  });

  it("shows the keys and details of limited clients as plain text, whatever characters they contain", async () => {
    const few = await startServer(0);
    const names = [
      "ip=<img src=x onerror=document.title='!'>",
      `key=${"w".repeat(2_000)}`,
      "key=\u202e9.9.9.9\u2066",
    ];
    const now = Date.now();
    const [markup = "", long = "", reversed = ""] = names;
    few.addInitialMessage({
      kind: "limited",
      ruleChanges: [],
      shedding: [],
      at: now,
      region: "oc",
      adrift: [{ pop: markup, rule: "1".repeat(16), since: now }],
      clients: names.map((key, index) => ({
        rule: "1".repeat(16),
        name: "<i>login</i>",
        hash: `${index}`.repeat(32),
        key,
        others: [],
        since: now,
        last: now + 600_000,
        denied: 5,
        perSecond: 5,
        pops: { [markup]: 5 },
        about: { path: `GET /${markup}`, country: reversed, agent: long },
      })),
      changes: [
        {
          at: now,
          by: markup,
          who: reversed,
          what: "block",
          rule: "site",
          hash: "a".repeat(32),
          key: markup,
          seconds: 3_600,
        },
      ],
    });
    const { page, problems } = await logIn(`${few.url}#view=clients`, PHONE);
    await getLimitedRows(page).nth(3).waitFor();
    const shown = await getLimitedRows(page).locator(".who").allTextContents();
    expect(shown).toHaveLength(4);
    expect(shown).toEqual(expect.arrayContaining([markup, long, "key=\\u202e9.9.9.9\\u2066"]));
    expect(await page.locator("#banner").textContent()).toContain(markup);
    const expectPlainText = async (): Promise<void> => {
      expect(await page.locator(":is(main, aside) :is(img, i)").count()).toBe(0);
      expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(390);
    };
    for (const who of await getLimitedRows(page).locator(".who").all()) {
      await who.click();
      await page.locator("#panel").waitFor();
      await expectPlainText();
      await page.keyboard.press("Escape");
    }
    await page.locator("#clients .is-banned .who").click();
    await waitForText(page.locator("#client-status"), /^Banned by key=\\u202e.*; can retry at \d\d:\d\d\.$/);
    const entry = {
      rule: markup,
      label: long,
      hash: "a".repeat(32),
      until: "forever",
      by: markup,
      who: reversed,
      at: now,
    };
    const headers = { "access-control-allow-origin": "*" };
    await page.route(/\/v1\/blocks/, (route) =>
      route.fulfill({ headers, json: { blocks: [entry], cursor: null } }),
    );
    for (const view of ["Overview", "Bans and overrides"] as const) {
      await goTo(page, view);
      await page.locator("#rules, #bans").waitFor();
      await expectPlainText();
    }
    expect([await page.title(), problems]).toEqual(["Onecount dashboard", []]);
  });

  it("says once that a rule sheds load, and when another rule stopped", async () => {
    const few = await startServer(0);
    const at = Date.now();
    // The third period ended too long ago, and the fourth rule is no longer deployed.
    const shedding = [10, -10, -70, 10].map((minutes, index) => ({
      ruleVersion: `${index + 1}`.repeat(16),
      since: epochMs(at - 7_200_000),
      until: epochMs(at + 60_000 * minutes),
    }));
    for (const region of REGIONS) {
      few.addInitialMessage({
        kind: "limited",
        ruleChanges: [],
        at,
        region,
        clients: [],
        adrift: [],
        changes: [],
        shedding,
      });
    }
    const { page, problems } = await logIn(few.url);
    const notices = page.getByRole("status").filter({ hasText: "high load" });
    await notices.first().waitFor();
    expect(await notices.allTextContents()).toEqual([
      expect.stringMatching(/the rule login has been sending all requests to Durable Objects since \d/),
      expect.stringMatching(/^The rule search works as usual again\..* from \d.* to \d/),
    ]);
    expect([await findAxeViolations(page), problems]).toEqual([[], []]);
  });

  it("quotes Cloudflare's error once if no region's hub responds", async () => {
    const none = await startServer(0, 60_000);
    const error = "Error: Exceeded allowed volume of requests in Durable Objects free tier.";
    for (const region of REGIONS) {
      none.addInitialMessage({ kind: "silent", at: Date.now(), region, error });
    }
    const { page } = await logIn(none.url);
    await page.locator("#banner").waitFor();
    const text = (await page.locator("#banner").textContent()) ?? "";
    expect(text.split(error)).toHaveLength(2);
    expect(text).toMatch(/^No data from wnam, .* and me\. .* Until midnight UTC .* setting for outages\.$/);
  });

  it("applies the rule filter of a link to every view, and updates the rates when the filter changes", async () => {
    const few = await startServer(5);
    const rules = ["login", "search"].map((name, index) => ({
      version: String(index + 1).repeat(16),
      name,
      limit: 20,
      windowMs: 60_000,
      threshold: 4,
      algorithm: "sliding-window",
      mode: "enforce",
      guarantee: "",
      onFailure: "local",
      usage: true,
    }));
    few.addInitialMessage({
      kind: "hello",
      mayChange: true,
      now: Date.now(),
      pop: "LHR",
      rules,
    } as LiveMessage);
    const { page } = await logIn(`${few.url}#only=search`);
    const preview = page.getByLabel("Rule to preview").locator("option:checked");
    await waitForText(preview, "search");
    await goTo(page, "Usage");
    await waitForText(page.getByLabel("Rule with usage").locator("option:checked"), "Rule: search");
    await goTo(page, "Overview");
    /** Each rule has a third of the 300 requests per second, and about half of them are counted locally. */
    const waitForLocalRate = (min: number, max: number): Promise<void> =>
      waitUntil(
        page,
        ([from, to]) => {
          const rate = Number.parseFloat(
            document.querySelector('[data-decision="credit"] .rate')?.textContent ?? "",
          );
          return rate > from && rate < to;
        },
        [min, max] as const,
      );
    await waitForLocalRate(30, 65);
    await filterByRule(page, "All rules");
    await waitForLocalRate(100, 200);
    await page.getByRole("button", { name: "login", exact: true }).click();
    await waitForLocalRate(30, 65);
    expect(await preview.textContent()).toBe("login");
  });

  it("fits twenty clients on a laptop screen, and renders a bounded number of elements for 5,000", async () => {
    const many = await startServer(5_000, 2_000);
    const { page } = await logIn(`${many.url}#view=clients`);
    await page.setViewportSize({ width: 1366, height: 768 });
    const { y = Infinity, height = 0 } = (await getClientRows(page).nth(19).boundingBox()) ?? {};
    expect(y + height).toBeLessThanOrEqual(768);
    for (const view of ["Clients", "Overview"] as const) {
      await goTo(page, view);
      await page.locator("#clients").waitFor();
      expect(await page.locator("*").count()).toBeLessThan(3_000);
    }
    await page.getByText(/^5,000 clients are claimed/).waitFor();
  });

  it("escapes direction overrides and control characters in the names of plans", async () => {
    const few = await startServer(0);
    const rule = {
      version: "1".repeat(16),
      name: "api",
      limit: 20,
      windowMs: 60_000,
      threshold: 4,
      ...({ algorithm: "sliding-window", mode: "enforce", guarantee: "", onFailure: "local" } as const),
    };
    const rules = [rule, { ...rule, version: "2".repeat(16), plan: "pro\u202e\u001b" }];
    few.addInitialMessage({ kind: "hello", mayChange: true, now: Date.now(), pop: "LHR", rules });
    const { page } = await logIn(few.url);
    await page.locator(".plans li").waitFor({ state: "attached" });
    await page.getByRole("button", { name: "Change a rule" }).click();
    await page.locator("option", { hasText: "(plan pro" }).waitFor({ state: "attached" });
    const html = await page.content();
    expect(html).toContain("api (plan pro\\u202e\\u001b)");
    expect(html).not.toContain("\u202e");
  });

  it("shows an error if the usage or the list of bans cannot be loaded", async () => {
    const few = await startServer(0);
    const rule = { version: "1".repeat(16), name: "api", limit: 20, windowMs: 60_000, threshold: 4 };
    const rules = [
      {
        ...rule,
        algorithm: "sliding-window",
        mode: "enforce",
        guarantee: "",
        onFailure: "local",
        usage: true,
      } as const,
    ];
    few.addInitialMessage({ kind: "hello", mayChange: true, now: Date.now(), pop: "LHR", rules });
    const { page } = await openPage(`${few.url}#view=usage`);
    const headers = { "access-control-allow-origin": "*" };
    await page.route(/\/v1\/(usage|blocks)\?/, (route) =>
      route.fulfill({ status: 503, headers, json: { detail: "no reply" } }),
    );
    await page.fill("#token", PAGE_TOKEN);
    await page.keyboard.press("Enter");
    await page.getByText("Reason: no reply. The dashboard keeps trying").waitFor();
    await page.getByRole("button", { name: "Export CSV" }).click();
    await waitForText(page.getByRole("alert"), "The export failed: no reply");
    await page.unrouteAll();
    await page.route(/\/v1\/usage\?/, (route) =>
      route.fulfill({ headers, json: { differs: [], usage: [] } }),
    );
    // The page's sandbox must permit downloads.
    await Promise.all([
      page.waitForEvent("download"),
      page.getByRole("button", { name: "Export CSV" }).click(),
    ]);
    await page.route(/\/v1\/blocks\?/, (route) =>
      route.fulfill({ status: 503, headers, json: { detail: "no reply" } }),
    );
    await goTo(page, "Bans and overrides");
    await page.getByText("The full list could not be loaded (no reply).").waitFor();
  });
});

describeInBrowser("the dashboard of a deployed Worker, after login", () => {
  let opened: MonitoredPage;
  beforeEach(async () => {
    opened = await logIn(server.url);
  });
  afterEach(closePages);

  it("has none of the local cluster's controls", async () => {
    const { page } = opened;
    await page.waitForSelector("[data-pop] .badge");
    expect(await page.getByRole("link", { name: "Demo" }).count()).toBe(0);
    expect(await page.locator("[data-pop] button").count()).toBe(0);
  });

  it("draws a chart with a scale, and a tooltip for the bar under the pointer", async () => {
    const { page } = opened;
    const chart = page.getByRole("slider", { name: "Requests per minute" });
    await chart.hover();
    await waitForText(
      page.locator(".tooltip"),
      /^\d\d:\d\d to \d\d:\d\dAllowed [\d,]+Rejected [\d,]+ \([\d.]+ %\)$/,
    );
    expect((await page.locator(".y-axis text").allTextContents()).join(" ")).toMatch(/^0( [\d.]+K){2,}$/);
    expect(await page.locator(".x-axis").count()).toBeGreaterThan(4);
    await page.getByRole("button", { name: "7 days" }).click();
    await page.getByRole("slider", { name: "Requests per hour" }).waitFor();
    expect(page.url()).toContain("range=7d");
  });

  it("previews the effect of another limit, with a confidence interval", async () => {
    const { page } = opened;
    await page.getByText("20 per minute (current)").waitFor();
    const preview = page.locator("#what-answer");
    expect(await preview.textContent()).toMatch(
      /^About 800 clients .* between 344 and 1,576\. 8 of 250 audited clients/,
    );
    expect(await page.textContent("#what-proposal")).toMatch(
      /^Proposed: \d+ (a|per) minute\. .*based on only 250 audited clients/,
    );
    expect(await page.textContent("#what-trial")).toMatch(/^candidate = \{ limit = \d+, window = "1m" \}$/);
    await page.getByLabel("Limit to preview").press("End");
    await waitForText(preview, /^Probably no clients .* at most 367\./);
  });

  it("moves the focus into the side panel, and back to the row on Escape", async () => {
    const { page } = opened;
    await goTo(page, "Clients");
    const key = (await page.locator("#clients .who").first().textContent()) ?? "";
    const row = page.locator("#clients").getByRole("button", { name: key, exact: true });
    await row.press("Enter");
    await page.locator("#panel-title:focus").waitFor();
    await page.keyboard.press("Escape");
    await row.and(page.locator(":focus")).waitFor();
    expect(await page.locator("#panel").count()).toBe(0);
  });

  it("closes the side panel on an Escape that is pressed before the panel is painted", async () => {
    const { page } = opened;
    await goTo(page, "Clients");
    await page.evaluate(() => {
      const observer = new MutationObserver(() => {
        const title = document.querySelector("#panel-title");
        if (title !== null) {
          observer.disconnect();
          title.dispatchEvent(new KeyboardEvent("keydown", { key: "Escape", bubbles: true }));
          document.body.dataset.pressed = "Escape";
        }
      });
      observer.observe(document.body, { childList: true, subtree: true });
    });

    await page.locator("#clients .who").first().click();
    await page.locator("body[data-pressed]").waitFor();
    await expect.poll(() => page.locator("#panel").count(), { timeout: 10_000 }).toBe(0);
  });
});

describeInBrowser("each view of a deployed Worker's dashboard", () => {
  let opened: MonitoredPage;
  beforeAll(async () => {
    opened = await logIn(server.url);
  });
  afterAll(closePages);

  itIsUsable([WIDE, WIDE_DARK, PHONE, PHONE_DARK], async (appearance) => {
    const { page } = opened;
    for (const view of ["Overview", "Bans and overrides", "Usage", "Clients"] as const) {
      await goTo(page, view);
      await expectUsable(opened, appearance, `deployed-${view}`);
    }
    await page.locator("#clients .who").first().click();
    await page.locator("#panel summary").click();
    await page.locator("#events li").nth(4).waitFor();
    await expectUsable(opened, appearance, "deployed-panel");
    await page.locator("#panel").getByRole("button", { name: "Close" }).click();
  });
});
