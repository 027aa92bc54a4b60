/** The live page in an attack, as somebody reads it whom an alert wakes: how many, who is a customer, and what we did about it. */

import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, it, type SuiteOptions } from "vitest";
import { type Cluster, startCluster } from "../../loadtest/cluster/cluster.ts";
import { isFull } from "../length.ts";
import {
  closePages,
  describeInBrowser,
  expectUsable,
  itIsUsable,
  newContext,
  openPage,
  PHONE,
  screenshot,
  turn,
  until,
  useBrowser,
  WIDE,
  WIDE_DARK,
} from "./browser.ts";

const VIEW_TOKEN = "who has it only looks";
const base = { window: "1h", threshold: 1, deadline: "10s", owners: 64 };
const RULES = [
  { ...base, name: "search", match: { path: "/search" }, key: ["ip"], limit: 1 },
  { ...base, name: "api", match: { path: "/api" }, key: ["header:x-api-key"], limit: 10 },
  { ...base, name: "site", match: { path: "/**" }, key: ["ip"], limit: 10_000, threshold: 100 },
];
/** Hubs name a hundred clients of their region, and half of the bots are in one: with hashes there are more than that. */
const BOTS = { plain: 2_000, hash: isFull ? 450 : 40 };
/** More would only wait for each other, and the reports for them. */
const AT_ONCE = 16;
const SHOWN = { plain: /^header:x-api-key=acme-prod$/, hash: /^[0-9a-f]{32}$/ } as const;

/** One story: each test goes on where the one before has ended. */
const IN_ORDER: SuiteOptions = { shuffle: false };

useBrowser();

/** The status of one request to the POP of that number. */
async function ask(
  { pops }: Cluster,
  pop: number,
  path: string,
  headers: Record<string, string>,
): Promise<number> {
  const response = await fetch(`${pops[pop % pops.length]?.url}${path}`, { headers });
  await response.arrayBuffer();
  return response.status;
}

/** Each bot is admitted once and denied once, and now and then comes somebody who does nothing wrong. */
async function attack(cluster: Cluster, bots: number): Promise<void> {
  let next = 0;
  let denied = 0;
  const one = async (): Promise<void> => {
    while (next < bots) {
      const bot = next++;
      const headers = { "CF-Connecting-IP": `198.18.${bot & 255}.${bot >> 8}`, "User-Agent": "botnet/1" };
      await ask(cluster, bot, "/search", headers);
      if ((await ask(cluster, bot, "/search", headers)) === 429) denied += 1;
      const visitor = { "CF-Connecting-IP": `192.0.2.${bot % 200}` };
      if (bot % 20 === 0) expect(await ask(cluster, bot, "/", visitor)).toBe(200);
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, one));
  expect(denied).toBe(bots);
}

const customer = (cluster: Cluster, pop: number): Promise<number> =>
  ask(cluster, pop, "/api", { "CF-Connecting-IP": "192.0.2.250", "x-api-key": "acme-prod" });

const headline = (page: Page): Promise<string | null> => page.textContent("#headline");
const lines = (page: Page) => page.locator("#limited > li");

/** Every headline that the page shows from now on, as it shows it. */
async function watchHeadlines(page: Page): Promise<() => Promise<readonly string[]>> {
  await page.evaluate(() => {
    const seen: string[] = [];
    Object.assign(window, { seen });
    const heading = document.querySelector("#headline");
    const note = (): void => void seen.push(heading?.textContent ?? "");
    note();
    if (heading)
      new MutationObserver(note).observe(heading, { subtree: true, childList: true, characterData: true });
  });
  return () => page.evaluate(() => (window as unknown as { seen: string[] }).seen);
}

function attackWith(display: keyof typeof BOTS): void {
  const clients = BOTS[display] + 1;
  const total = `${clients.toLocaleString("en")} clients limited`;
  let cluster: Cluster;
  let page: Page;
  let wrongs: readonly string[];
  /** How the customer is shown. */
  let acme = "";
  beforeAll(async () => {
    cluster = await startCluster({
      rules: RULES,
      vars: { KEY_DISPLAY: display, DENIED_DETAILS: "true", VIEW_TOKEN },
    });
    ({ page, wrongs } = await openPage(cluster.url));
    await page.getByText("Nobody is limited.").waitFor();
  });
  afterAll(async () => {
    await closePages();
    await cluster?.stop();
  });

  it("is one line with all who take part, beside the customer who is denied meanwhile", async () => {
    for (let sent = 0; sent < 10; sent += 1) expect(await customer(cluster, sent)).toBe(200);
    await attack(cluster, BOTS[display]);
    for (let sent = 0; sent < 12; sent += 1) expect(await customer(cluster, sent)).toBe(429);
    await until(page, (text) => document.querySelector("#headline")?.textContent?.startsWith(text), total);
    const told = await watchHeadlines(page);
    expect(await headline(page)).toMatch(/ clients limited · [\d.]+ denied\/s · nearly all search$/);

    expect(await lines(page).count()).toBe(2);
    const [first, second] = [lines(page).nth(0), lines(page).nth(1)];
    acme = (await first.locator(".who").textContent()) ?? "";
    expect(acme).toMatch(SHOWN[display]);
    await first.getByText(/^denied by api since \d\d:\d\d, 12 times/).waitFor();
    expect(await second.locator(".who").textContent()).toBe(
      `${BOTS[display].toLocaleString("en")} alike: GET /search · “botnet/1”`,
    );
    expect(await page.locator("#filter").textContent()).toBe(
      `allsearch ${BOTS[display].toLocaleString("en")}api 1site`,
    );

    // Two minutes without a word of them: they were told to come back in an hour.
    await cluster.fault({ skewMs: 120_000 });
    await ask(cluster, 0, "/", { "CF-Connecting-IP": "192.0.2.1" });
    await until(page, () => document.querySelector("#headline")?.textContent?.includes("· 0 denied/s"));
    for (const text of await told()) expect(text.startsWith(total), text).toBe(true);
    expect(wrongs).toEqual([]);
  });

  it("keeps its lines in their places while somebody points at them", async () => {
    await lines(page).nth(1).hover();
    const headers = { "CF-Connecting-IP": "192.0.2.251", "x-api-key": "other" };
    for (let sent = 0; sent < 50; sent += 1) await ask(cluster, sent, "/api", headers);
    await page.getByText("denied by api since").nth(1).waitFor();
    expect(await lines(page).locator(".why").first().textContent()).toContain(" 12 times");
    await page.mouse.move(0, 0);
    await until(page, () => document.querySelector("#limited .why")?.textContent?.includes(" 40 times"));
  });

  it("is filtered by a rule with one click, everywhere", async () => {
    await page.getByRole("button", { name: /^api/ }).click();
    await until(page, () =>
      document.querySelector("#headline")?.textContent?.startsWith("2 clients limited"),
    );
    expect(await headline(page)).toMatch(/ · by api$/);
    expect(await lines(page).count()).toBe(2);
    expect(page.url()).toContain("only=api");
    await page.getByRole("button", { name: "all", exact: true }).click();
    await page.locator("#limited .is-group").waitFor();
  });

  it("lets a client be found by the value of its key, and calls nobody admitted who never came", async () => {
    const find = async (text: string): Promise<string> => {
      await page.fill("#find", text);
      await page.click("#find-form button");
      await page.locator("#find-answer").getByText(text).waitFor();
      return (await page.textContent("#find-answer")) ?? "";
    };
    expect(await find("acme-prod")).toMatch(/^acme-prod: denied by api since \d\d:\d\d, 12 times/);
    await until(page, () =>
      document.querySelector("#story-sentence")?.textContent?.startsWith("denied by api"),
    );
    expect(await page.textContent("#story-key")).toBe("header:x-api-key=acme-prod");
    // A busy owner may not answer in time, which is another answer.
    await expect
      .poll(() => find("acme-prdo"), { timeout: 60_000 })
      .toBe("acme-prdo: Never seen. Is it spelt right?");
  });

  it("says how long an unblock lasts, and offers a limit that would do", async () => {
    let isAsking = true;
    const asks = (async () => {
      for (let sent = 0; isAsking; sent += 1) {
        await customer(cluster, sent);
        // At a customer's pace.
        await new Promise((resolve) => setTimeout(resolve, 200));
      }
    })();
    const line = lines(page).filter({ hasText: acme });
    await line.getByText("asks for about").waitFor();
    await line.getByRole("button", { name: "Let in" }).click();
    expect(await page.textContent("#order-outlook")).toMatch(
      /^It asks for about [\d,]+ an hour and may have 10: at this pace it is limited again after about \d/,
    );
    await page.getByRole("button", { name: /^Give it [\d,]+ instead$/ }).click();
    expect(Number(await page.inputValue("#order-limit"))).toBeGreaterThan(10);
    await page.fill("#order-limit", "40000");
    await page.fill("#order-who", "Anna");
    await page.click("#order-act");
    await page.getByText("has another limit, everywhere").waitFor();
    expect(await customer(cluster, 0)).toBe(200);
    isAsking = false;
    await asks;
  });

  it("answers within two clicks what we changed, who let a client in, and whether a limit is too strict", async () => {
    const change = page.locator("#in-force li");
    await change.getByText(/^Anna: .* → 40,000 under api until \d\d:\d\d$/).waitFor();
    await page.fill("#find", "acme-prod");
    await page.click("#find-form button");
    await page
      .locator("#episodes")
      .getByText("given a limit of 40,000 for 60 min under api by Anna")
      .waitFor();
    await page
      .locator("#story-own")
      .getByText(/^Its own limit is 40,000 until \d\d:\d\d, by Anna\.$/)
      .waitFor();
    await page
      .locator("#find-answer")
      .getByText(/^acme-prod: admitted, \d+ of 40,000 this hour\.$/)
      .waitFor();
    // Where keys are shown it is the manual's picture.
    await page.mouse.move(0, 0);
    await page.evaluate(() => scrollTo(0, 0));
    await screenshot(page, `attack-${display}`, false);

    await page.getByRole("button", { name: /^api/ }).click();
    await page.getByText("What if the limit were another?").click();
    await page.locator("#what-quota").getByText("10 an hour, as now").waitFor();
    expect(await page.textContent("#what-answer")).toMatch(/^1 client is limited now\./);
    await page.getByRole("button", { name: "all", exact: true }).click();

    await change.getByRole("button", { name: /^End: Anna/ }).click();
    await page.locator("#changes").waitFor({ state: "hidden" });
  });

  // These two are the same however keys are shown.
  it.runIf(display === "hash")(
    "shows everything and no button to a token that only looks, and is never stale as it begins",
    async () => {
      const context = await newContext();
      await context.route("**/cluster.json", (route) => route.fulfill({ json: null }));
      await context.addInitScript(() => {
        const said: string[] = [];
        Object.assign(window, { said });
        const note = (): void => void said.push(document.querySelector("#status-text")?.textContent ?? "");
        new MutationObserver(note).observe(document, {
          subtree: true,
          childList: true,
          characterData: true,
        });
      });
      const guest = await context.newPage();
      await guest.goto(cluster.url);
      await guest.fill("#token", VIEW_TOKEN);
      await guest.keyboard.press("Enter");
      await guest.getByText("this token only looks").waitFor();
      await lines(guest).locator(".link").first().click();
      await until(guest, () => document.querySelector("#story-sentence")?.textContent !== "");
      for (const name of ["Let in", "Block", "Raise the limit", "Let all in", "Block all", "End"])
        expect(await guest.getByRole("button", { name, exact: true }).count(), name).toBe(0);
      const said = await guest.evaluate(() => (window as unknown as { said: string[] }).said);
      expect(said.filter((text) => text.startsWith("Stale"))).toEqual([]);
      await context.close();
    },
  );

  it.runIf(display === "hash")("says that it looks back, and comes back to now with a click", async () => {
    await page.locator("#time").focus();
    await page.keyboard.press("ArrowLeft");
    await page.getByText(/^You see \d\d:\d\d$/).waitFor();
    await page.waitForSelector('#status[data-kind="past"]');
    expect(await page.locator('nav [aria-current="page"]').count()).toBe(0);
    await page.getByRole("button", { name: "Back to now" }).click();
    await page.waitForSelector('#status[data-kind="live"]');
    expect(await page.textContent('nav [aria-current="page"]')).toBe("Now");
  });

  itIsUsable([WIDE_DARK, PHONE], (look) => expectUsable({ page, wrongs }, look, `attack-${display}`));

  it.runIf(display === "hash")(
    "is blocked as one after it is said how many that are, and let in again",
    async () => {
      const many = BOTS[display];
      await turn(page, WIDE);
      await page.getByRole("button", { name: "Block all" }).click();
      expect(await page.textContent("#together-title")).toBe(`Block ${many} clients`);
      await page.fill("#together-who", "Anna");
      await page.click("#together-act");
      await page.getByText(`${many} of ${many} clients are blocked, under search.`).waitFor();
      const change = page.locator("#in-force li");
      await change
        .getByText(`Anna: ${many} clients alike (GET /search · “botnet/1”) blocked under search`)
        .waitFor();
      await change.getByRole("button", { name: /^End/ }).click();
      expect(await page.textContent("#together-title")).toBe(`Let in ${many} clients`);
      await page.click("#together-act");
      await page.locator("#changes").waitFor({ state: "hidden" });
      await page.locator("#limited .is-group").waitFor({ state: "detached" });
    },
  );
}

describeInBrowser("an attack, with keys shown as hashes", IN_ORDER, () => attackWith("hash"));
describeInBrowser("an attack, with keys shown as they are", { ...IN_ORDER, skip: !isFull }, () =>
  attackWith("plain"),
);
