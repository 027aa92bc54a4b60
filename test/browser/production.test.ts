/** The page as a deployed Worker serves it: it asks for the token, follows the stream, and comes back when that ends. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished } from "vitest";
import { PAGE_TOKEN, type PageServer, servePage } from "../../loadtest/bench/page-server.ts";
import { buildOnce } from "../../loadtest/cluster/kept-build.ts";
import { PAGE_HEADERS } from "../../plugins/dashboard/page-headers.ts";
import { buildPage } from "../../scripts/page.ts";
import { REGIONS } from "../../shared/places/region.ts";
import type { LiveAnnouncement, LiveMessage } from "../../shared/protocol/dashboard-stream.ts";
import {
  closePages,
  describeInBrowser,
  expectUsable,
  itIsUsable,
  openWhole,
  PHONE,
  PHONE_DARK,
  until,
  useBrowser,
  violations,
  type Watched,
  WIDE,
  WIDE_DARK,
} from "./browser.ts";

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

/** Opens the page and gives it the token. */
async function enter(url: string, look = WIDE): Promise<Watched> {
  const watched = await openWhole(url, look);
  await watched.page.fill("#token", PAGE_TOKEN);
  await watched.page.keyboard.press("Enter");
  return watched;
}

/** A server for one test, with so many made-up clients. */
async function ownServer(claims: number, everyMs = EVERY_MS): Promise<PageServer> {
  const own = await servePage(folder, { ...LOAD, claims }, PAGE_HEADERS, everyMs);
  onTestFinished(() => own.stop());
  return own;
}

/** What a hub tells of a client that was claimed. */
const claimOf = (key: string, index = 0): LiveAnnouncement => ({
  rule: "made-up",
  key,
  hash: `${index}`.repeat(32),
  epoch: 1,
  version: 1,
  claimedBy: "LHR",
  claimedUntil: Date.now() + 60_000,
  blockedUntil: null,
  released: false,
});

describeInBrowser("the page of a deployed Worker", () => {
  afterEach(closePages);

  it("asks for the token, says when it is wrong, and takes the right one", async () => {
    const { page, wrongs } = await openWhole(server.url);
    await page.waitForSelector("#token-form");
    expect(await page.locator("#board").isVisible()).toBe(false);
    expect(await violations(page)).toEqual([]);
    await page.fill("#token", "wrong");
    await page.keyboard.press("Enter");
    await until(page, () => document.querySelector("#token-problem")?.textContent !== "");
    await page.fill("#token", PAGE_TOKEN);
    await page.keyboard.press("Enter");
    await page.waitForSelector("#clients tr");
    expect(page.url()).toBe(server.url);
    // A browser says by itself that a path was not found.
    expect(wrongs.filter((wrong) => !wrong.includes("404 (Not Found)"))).toEqual([]);
  });

  it("follows no stream while its tab is hidden, and goes on when it is shown", async () => {
    const { page } = await openWhole(server.url);
    await page.clock.install();
    await page.fill("#token", PAGE_TOKEN);
    await page.keyboard.press("Enter");
    await page.waitForSelector("#clients tr");
    const turn = (hidden: boolean) =>
      page.evaluate((isHidden) => {
        Object.defineProperty(document, "hidden", { configurable: true, get: () => isHidden });
        document.dispatchEvent(new Event("visibilitychange"));
      }, hidden);
    const ended = page.waitForEvent("requestfailed");
    await turn(true);
    await page.clock.fastForward(31_000);
    expect((await ended).url()).toContain("/live");
    const again = page.waitForRequest(/live/);
    await turn(false);
    await again;
  });

  it("says that it is stale when the stream ends, and follows it again by itself", async () => {
    const { page } = await enter(server.url);
    await page.waitForSelector('#status[data-kind="live"]');
    server.pause();
    await until(page, () => document.querySelector("#status-text")?.textContent?.startsWith("Stale"));
    expect(await page.locator("#status").getAttribute("data-kind")).not.toBe("live");
    server.resume();
    await page.waitForSelector('#status[data-kind="live"]');
  });

  it("shows no client as another one, and nothing as markup, whatever characters are in its key", async () => {
    const few = await ownServer(5);
    const evil = "ip=<img src=x onerror=document.title='!'><b>9</b>";
    const keys = ["key=victim", "key=victim\u200b", "key=\u202emitciv", "key=victim "];
    const news = [
      ...keys.map(claimOf),
      { ...claimOf(evil, 4), rule: "<i>rule</i>", claimedBy: "<u>LHR</u>" },
    ];
    few.say({ kind: "news", at: Date.now(), standing: false, news });
    const { page, wrongs } = await enter(few.url);
    for (const shown of ["key=victim", "key=victim\\u200b", "key=\\u202emitciv", "key=victim\\u0020", evil]) {
      await page.getByText(shown, { exact: true }).first().click();
      await until(page, (text) => document.querySelector("#story-key")?.textContent === text, shown);
      await until(
        page,
        (text) => document.querySelector("#map-hint")?.textContent?.includes(text),
        `of ${shown} that`,
      );
    }
    expect(await page.locator("main img, main u, main b b").count()).toBe(0);
    expect([await page.title(), wrongs]).toEqual(["Onecount live", []]);
  });

  it("tells who is limited in text, whatever their names are made of", async () => {
    const few = await ownServer(0);
    const names = [
      "ip=<img src=x onerror=document.title='!'>",
      `key=${"w".repeat(2_000)}`,
      "key=\u202e9.9.9.9\u2066",
    ];
    const now = Date.now();
    const [markup = "", long = "", turned = ""] = names;
    few.say({
      ...{
        kind: "limited",
        at: now,
        region: "oc",
        adrift: [{ pop: markup, rule: "1".repeat(16), since: now }],
      },
      clients: names.map((key, index) => ({
        ...{ rule: "1".repeat(16), name: "<i>login</i>", hash: `${index}`.repeat(32), key, others: [] },
        ...{ since: now, last: now + 60_000, denied: 5, perSecond: 5, pops: { [markup]: 5 } },
        about: { path: `GET /${markup}`, country: turned, agent: long },
      })),
      changes: [
        {
          at: now,
          by: markup,
          who: turned,
          what: "block",
          rule: "site",
          hash: "a".repeat(32),
          key: markup,
          seconds: 60,
        },
      ],
    });
    const { page, wrongs } = await enter(few.url, PHONE);
    await until(page, () => document.querySelectorAll("#limited li").length === 4);
    const shown = await page.locator("#limited .who").allTextContents();
    expect(shown).toEqual(expect.arrayContaining([markup, long, "key=\\u202e9.9.9.9\\u2066"]));
    for (const who of await page.locator("#limited .who").all()) await who.click();
    expect(await page.locator("#banner").textContent()).toContain(markup);
    await page
      .locator("#limited .why")
      .getByText(/, blocked by .*; next try in \d+ s$/)
      .waitFor();
    expect(
      await page.evaluate(() => document.querySelectorAll("main img, main i:not(#story-rule)").length),
    ).toBe(0);
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(390);
    expect([await page.title(), wrongs]).toEqual(["Onecount live", []]);
  });

  it("says in Cloudflare's words why no hub answers, once for all regions", async () => {
    const none = await ownServer(0, 60_000);
    const error = "Error: Exceeded allowed volume of requests in Durable Objects free tier.";
    for (const region of REGIONS) none.say({ kind: "silent", at: Date.now(), region, error });
    const { page } = await enter(none.url);
    await page.locator("#banner").waitFor();
    const words = (await page.locator("#banner").textContent()) ?? "";
    expect(words.split(error)).toHaveLength(2);
    expect(words).toMatch(
      /^Nothing comes from wnam, .* and me: .* Until midnight UTC .* on_failure decides\.$/,
    );
  });

  it("shows the rule that a link names in all its parts, and counts on when another one is chosen", async () => {
    const few = await ownServer(5);
    const rules = ["login", "search"].map((name, index) => ({
      ...{ version: String(index + 1).repeat(16), name, limit: 20, windowMs: 60_000, threshold: 4 },
      ...{ algorithm: "sliding-window", mode: "enforce", guarantee: "", usage: true },
    }));
    few.say({ kind: "hello", now: Date.now(), pop: "LHR", rules } as LiveMessage);
    const { page } = await enter(`${few.url}#only=search`);
    await page.getByText("20 a minute, as now").waitFor();
    await page.locator("#usage-card").waitFor();
    expect([await page.inputValue("#what-rule"), await page.inputValue("#usage-rule")]).toEqual([
      "search",
      "search",
    ]);
    /** Of 300 requests a second a third is under each rule, and about half of them are decided by credit. */
    const creditIs = (least: number, most: number): Promise<void> =>
      until(
        page,
        ([from, to]) => {
          const label = document.querySelector("#chart")?.getAttribute("aria-label") ?? "";
          const credit = Number(/credit ([\d.]+)/.exec(label)?.[1]);
          return credit > from && credit < to;
        },
        [least, most] as const,
      );
    await creditIs(30, 65);
    await page.getByRole("button", { name: "all", exact: true }).click();
    await creditIs(100, 200);
    await page.getByRole("button", { name: /^login/ }).click();
    await creditIs(30, 65);
    expect(await page.inputValue("#what-rule")).toBe("login");
  });
});

describeInBrowser("the page of a deployed Worker, in use", () => {
  let opened: Watched;
  beforeAll(async () => {
    opened = await enter(server.url);
    const { page } = opened;
    await page.locator("#clients button").first().click();
    await until(page, () => document.querySelectorAll("#events li").length >= 5);
  });
  afterAll(closePages);

  it("has nothing that only a cluster has", async () => {
    const { page } = opened;
    await page.waitForSelector("[data-pop] .badge");
    expect(await page.locator("#panel").isVisible()).toBe(false);
    expect(await page.locator("[data-pop] button").count()).toBe(0);
  });

  it("says what another limit would have done, and how sure that is", async () => {
    const { page } = opened;
    await page.getByText("20 a minute, as now").waitFor();
    const answer = page.locator("#what-answer");
    expect(await answer.textContent()).toMatch(
      /^It would have denied about 800 clients .* between 344 and 1,576: 8 of the 250 /,
    );
    expect(await page.textContent("#what-proposal")).toMatch(
      /^Proposed: \d+ a minute\. .*based on only 250 sampled clients/,
    );
    expect(await page.textContent("#what-trial")).toMatch(/^candidate = \{ limit = \d+, window = "1m" \}$/);
    await page.locator("#what-limit").focus();
    await page.keyboard.press("End");
    expect(await answer.textContent()).toMatch(/^Probably nobody .* hardly more than 367 clients/);
  });

  itIsUsable([WIDE, WIDE_DARK, PHONE, PHONE_DARK], async (look) => {
    await expectUsable(opened, look, "deployed");
    expect(await opened.page.locator("#clients tr").count()).toBe(50);
  });
});
