/** The live page as somebody uses it whom it wakes: who is limited, since when, why; let him in, keep him out, look back. */

import type { Locator, Page } from "playwright-core";
import { expect, it } from "vitest";
import { type Cluster, type ClusterOptions, startCluster } from "../../loadtest/cluster/cluster.ts";
import { isFull } from "../length.ts";
import {
  describeInBrowser,
  type Ending,
  type Look,
  openPage,
  outOfReach,
  PHONE,
  screenshot,
  until,
  useBrowser,
  violations,
  type Watched,
  WIDE,
} from "./browser.ts";

const [SCRAPER, GUESSER] = ["203.0.113.9", "198.51.100.7"];
const ORDINARY = Array.from({ length: 100 }, (_, index) => `192.0.2.${1 + index}`);
/** One limit for all pages, one for log-ins. Their windows outlast the test. */
const RULES = [
  {
    name: "login",
    match: { path: "/login", methods: ["POST"] },
    key: ["ip"],
    limit: 5,
    window: "1h",
    threshold: 2,
  },
  { name: "site", match: { path: "/**" }, key: ["ip"], limit: 60, window: "1h", threshold: 10 },
];
const SHOWN: Readonly<Record<string, readonly [scraper: string, guesser: string]>> = {
  plain: [`ip=${SCRAPER}`, `ip=${GUESSER}`],
  masked: ["ip=203.0.113.*", "ip=198.51.100.*"],
  hash: ["[0-9a-f]{32}", "[0-9a-f]{32}"],
};
const TEN_MINUTES = 600_000;

useBrowser();

/**
 * The tests mostly wait for what is told every few seconds, so they run at once: each has a cluster and pages of its
 * own. On a busy machine they take as long as all of them.
 */
const AT_ONCE = { concurrent: true, timeout: 400_000 };

async function startFor({ onTestFinished }: Ending, options: ClusterOptions): Promise<Cluster> {
  const cluster = await startCluster(options);
  onTestFinished(() => cluster.stop());
  return cluster;
}

const start = (test: Ending, display: string): Promise<Cluster> =>
  startFor(test, { rules: RULES, vars: { KEY_DISPLAY: display, DENIED_DETAILS: "true" } });

const visit = (test: Ending, { url }: Cluster, look: Look): Promise<Watched> => openPage(url, look, test);

/** Statuses of one request to each of the POPs. */
const ask = ({ pops }: Cluster, at: readonly string[], path: string, ip: string): Promise<number[]> =>
  Promise.all(
    at.map(async (name) => {
      const url = `${pops.find((pop) => pop.name === name)?.url}${path}`;
      const headers = { "CF-Connecting-IP": ip, "User-Agent": "<b>scraper</b>/1.0" };
      return (await fetch(url, { method: path === "/login" ? "POST" : "GET", headers })).status;
    }),
  );

const EVERYWHERE = ["LHR", "CDG", "CHI", "TYO"];

/** A scraper at three POPs, a guesser at one, and a hundred clients that do nothing wrong. Returns how often who was denied. */
async function traffic(here: Cluster): Promise<{ readonly scraper: number; readonly guesser: number }> {
  let [scraper, guesser] = [0, 0];
  const denied = (statuses: readonly number[]): number => statuses.filter((status) => status === 429).length;
  for (let round = 0; round < 50; round += 1) {
    scraper += denied(await ask(here, EVERYWHERE.slice(0, 3), "/search", SCRAPER));
    if (round % 3 === 0) guesser += denied(await ask(here, ["TYO"], "/login", GUESSER));
    const ordinary = [0, 1].map((one) =>
      ask(here, [EVERYWHERE[round % 4] ?? ""], "/", ORDINARY[2 * round + one] ?? ""),
    );
    expect((await Promise.all(ordinary)).flat()).toEqual([200, 200]);
  }
  return { scraper, guesser };
}

const line = (page: Page, text: RegExp): Locator => page.locator("#limited li").filter({ hasText: text });
/** Something was done, and holds everywhere: when a POP could not say at once that it has heard it, the page tells how long that may take. */
async function done(page: Page, text: RegExp): Promise<void> {
  const told = page.locator("#done").getByText(text);
  await told.waitFor();
  const [, seconds = 0] = /everywhere in (\d+)/.exec((await told.textContent()) ?? "") ?? [];
  await page.waitForTimeout(1_000 * Number(seconds));
}

describeInBrowser("somebody on call", AT_ONCE, () => {
  it.for(Object.keys(SHOWN))(
    "sees who is limited and acts on it, with keys shown as %s",
    async (display, test) => {
      test.skip(!isFull && display !== "plain");
      const here = await start(test, display);
      const { page, wrongs } = await visit(test, here, WIDE);
      await page.getByText("Nobody is limited.").waitFor();
      const { scraper, guesser } = await traffic(here);
      const [shownScraper = "", shownGuesser = ""] = SHOWN[display] ?? [];

      // Who, how many, since when, why.
      const scrapers = line(page, new RegExp(`denied by site since \\d\\d:\\d\\d, ${scraper} times`));
      const guessers = line(page, new RegExp(`denied by login since \\d\\d:\\d\\d, ${guesser} times`));
      await Promise.all([scrapers.waitFor(), guessers.waitFor()]);
      expect(await page.locator("#limited li").count()).toBe(2);
      expect(await scrapers.locator(".who").textContent()).toMatch(
        new RegExp(`^${shownScraper.replace("*", "\\*")}$`),
      );
      expect(await guessers.locator(".who").textContent()).toMatch(
        new RegExp(`^${shownGuesser.replace("*", "\\*")}$`),
      );
      // From where: all that it was at, and no other.
      const places = (await scrapers.locator(".where").textContent()) ?? "";
      expect([...places.matchAll(/[A-Z]{3}/g)].map(String).toSorted()).toEqual(["CDG", "CHI", "LHR"]);
      expect(await guessers.locator(".where").textContent()).toBe("from TYO");
      expect(await scrapers.locator(".pace").textContent()).toContain("60 an hour allowed");
      expect(await scrapers.locator(".about").textContent()).toMatch(
        /^for GET \/search · .* · <b>scraper<\/b>\/1\.0$/,
      );
      await scrapers.locator(".who").click();
      await page.locator("#story-sentence").getByText(`${scraper} times`).waitFor();
      // Where keys are shown it is the README's picture.
      await screenshot(page, `on-call-${display}`, false);

      // Let one in: his next request is admitted at every POP.
      await scrapers.getByRole("button", { name: "Let in" }).click();
      await page.fill("#order-who", "Anna");
      await page.click("#order-act");
      await done(page, /is let in, everywhere[^,]*, under site\./);
      expect(await ask(here, EVERYWHERE, "/search", SCRAPER)).toEqual([200, 200, 200, 200]);
      await scrapers.waitFor({ state: "detached" });

      // Keep the other out, under all rules.
      await guessers.getByRole("button", { name: "Block", exact: true }).click();
      await page.selectOption("#order-rules", "all");
      await page.click("#order-act");
      await done(page, /is blocked, everywhere[^,]*, under login and site\./);
      await test.expect
        .poll(() => ask(here, EVERYWHERE, "/", GUESSER), { timeout: 60_000 })
        .toEqual([429, 429, 429, 429]);

      // Find a third one by his address.
      await page.fill("#find", ORDINARY[6] ?? "");
      // On a busy machine who counts may not answer in time, and a person tries again.
      const found = page.getByText(`${ORDINARY[6]}: admitted, 1 of 60 this hour.`);
      await test.expect
        .poll(
          async () => {
            await page.click("#find-form button");
            await page.locator("#find-answer").getByText("Looking").waitFor({ state: "hidden" });
            return found.isVisible();
          },
          { interval: 500, timeout: 60_000 },
        )
        .toBe(true);

      // Text that nobody uses is nobody's.
      await page.fill("#find", "203.0.113.99");
      await page.click("#find-form button");
      await page.getByText("203.0.113.99: Never seen. Is it spelt right?").waitFor();

      // The address of the page is enough to see the same again, and says no key.
      await page.fill("#find", SCRAPER);
      await page.click("#find-form button");
      await page.locator("#episodes").getByText(`denied by site, ${scraper} times`).waitFor();
      await page
        .locator("#episodes")
        .getByText(/let in under site by Anna \(token [0-9a-f]{8}\)/)
        .waitFor();
      expect(page.url()).toMatch(/#rule=site&client=[0-9a-f]{32}$/);
      expect(wrongs).toEqual([]);
      // The rest is the same however keys are shown.
      if (display !== "plain") return;

      // Also when the object that remembers it dies meanwhile.
      await here.fault({ kill: "hub", region: "weur" });
      await page.reload();
      await page.locator("#episodes").getByText(`denied by site, ${scraper} times`).waitFor();
      await page
        .locator("#episodes")
        .getByText(/let in under site by Anna/)
        .waitFor();
      await line(page, /blocked by Anna/)
        .first()
        .waitFor();

      // Ten minutes later it is still there to be looked at.
      await here.fault({ skewMs: TEN_MINUTES });
      await page.reload();
      await until(page, () => (document.querySelector(".bars .denied")?.getAttribute("d") ?? "") !== "");
      await page.locator("#time").focus();
      for (let back = 1; back <= 12 && (await scrapers.count()) === 0; back += 1) {
        const before = await page.textContent("#limited-title");
        await page.keyboard.press("ArrowLeft");
        // The page is drawn anew a little after the strip has moved.
        await until(page, (title) => document.querySelector("#limited-title")?.textContent !== title, before);
      }
      await scrapers.waitFor();
      expect(await page.textContent("#limited-title")).toMatch(/^Limited at \d\d:\d\d$/);
      await until(page, () => Number(document.querySelector("#figure-denied")?.textContent) > 0);
      await until(page, () => document.querySelector('[data-pop="LHR"] text')?.textContent !== "0");
      expect(page.url()).toMatch(/&at=\d{4}-\d\d-\d\dT/);
      await screenshot(page, `on-call-${display}-before`);
      expect(await violations(page)).toEqual([]);
      expect(wrongs).toEqual([]);
    },
  );

  it("sees it on the first screen of a phone, whole", async (test) => {
    const here = await start(test, "plain");
    const { scraper } = await traffic(here);
    const { page, wrongs } = await visit(test, here, PHONE);
    const scrapers = line(page, new RegExp(`, ${scraper} times`));
    await scrapers.waitFor();
    for (const part of await page.locator("#limited li > *, #limited button").all()) {
      const box = await part.boundingBox();
      expect(box === null || (box.x >= 0 && box.x + box.width <= 390)).toBe(true);
    }
    const { y = 0, height = 0 } = (await scrapers.boundingBox()) ?? {};
    expect(y + height).toBeLessThan(844);
    // What happened to it is below the list, and comes into view.
    await scrapers.locator(".who").click();
    await until(page, () => {
      const { top = -1, bottom = Infinity } =
        document.querySelector("#story-sentence:not(:empty)")?.getBoundingClientRect() ?? {};
      return top >= 0 && bottom <= innerHeight;
    });
    await page.click("#close-story");
    await screenshot(page, "on-call-phone", false);
    await scrapers.getByRole("button", { name: "Raise the limit" }).click();
    await screenshot(page, "on-call-phone-order", false);
    expect(await violations(page)).toEqual([]);
    await page.fill("#order-limit", "500");
    await page.click("#order-act");
    await done(page, /has another limit, everywhere/);
    expect(await ask(here, EVERYWHERE, "/search", SCRAPER)).toEqual([200, 200, 200, 200]);
    expect(await outOfReach(page)).toEqual([]);
    expect(wrongs).toEqual([]);
  });

  it("is told when a POP cannot reach owners, and still sees who is denied there", async (test) => {
    const here = await start(test, "plain");
    const { page, wrongs } = await visit(test, here, WIDE);
    await page.waitForSelector('#status[data-kind="live"]');
    await here.fault({ cut: ["TYO", "owner"] });
    let denied = 0;
    const banner = page.locator("#banner");
    const isSeen = async (): Promise<boolean> => {
      denied += (await ask(here, ["TYO"], "/login", GUESSER)).filter((status) => status === 429).length;
      return denied > 0 && (await banner.isVisible());
    };
    await test.expect.poll(isSeen, { interval: 200, timeout: 60_000 }).toBe(true);
    expect(await banner.textContent()).toMatch(
      /^TYO cannot reach who counts for login since .* Meanwhile each isolate there counts alone, and admits 5 an hour of each client\./,
    );
    await page.waitForSelector('#status[data-kind="trouble"]');
    await line(page, new RegExp(`denied by login since .*, (?:once|${denied} times)`)).waitFor();
    await page.locator("#limited .who").first().click();
    await page.locator("#story-sentence").getByText("denied by login since").waitFor();
    await screenshot(page, "on-call-adrift", false);
    expect(await violations(page)).toEqual([]);
    await here.fault({ heal: true });
    await banner.waitFor({ state: "hidden" });
    expect(wrongs).toEqual([]);
  });
});

describeInBrowser("what clients used", AT_ONCE, () => {
  it("stands on the page for rules that keep it, also on a phone", async (test) => {
    const here = await startFor(test, {
      rules: [{ name: "api", match: { path: "/**" }, limit: 5, window: "1h", threshold: 1, usage: true }],
      limits: { USAGE_INTERVAL: 1_000 },
    });
    const statuses = await Promise.all(
      [1, 2, 3, 4].map(() => ask(here, EVERYWHERE.slice(0, 2), "/", SCRAPER)),
    );
    const { page } = await visit(test, here, PHONE);
    await page.getByText("What clients used this month").click();
    const row = page.locator("#usage tr");
    const admitted = statuses.flat().filter((status) => status === 200).length;
    // It is looked at every 10 s.
    await row.filter({ hasText: `ip=${SCRAPER}${admitted}${8 - admitted}` }).waitFor({ timeout: 60_000 });
    expect(await violations(page)).toEqual([]);
  });
});
