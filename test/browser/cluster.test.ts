/** The live page of a running cluster, as a person uses it. */

import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { type Cluster, startCluster } from "../../loadtest/cluster/cluster.ts";
import { isFull } from "../length.ts";
import {
  closePages,
  describeInBrowser,
  expectUsable,
  itIsUsable,
  openPage,
  PHONE,
  PHONE_DARK,
  until,
  useBrowser,
  type Watched,
  WIDE,
  WIDE_DARK,
} from "./browser.ts";

const POPS = ["LHR", "CDG", "CHI", "TYO"];

let cluster: Cluster;
useBrowser();
beforeAll(async () => {
  cluster = await startCluster({ slide: true });
});
afterAll(() => cluster?.stop());

const badge = (page: Page, pop: string) => page.locator(`[data-pop="${pop}"] .badge`);

/** Plays the slide to its end. */
async function playTheSlide(page: Page): Promise<void> {
  await page.waitForSelector('#status[data-kind="live"]');
  await page.selectOption("#pace", "quick");
  await page.click("#play");
  await page.waitForSelector('#caption:not([data-done="no"])');
  const ending = await page.getAttribute("#caption", "data-done");
  if (ending !== "yes") throw new Error(`the slide ended with: ${await page.textContent("#caption-text")}`);
}

describeInBrowser("the slide on the page of a cluster", () => {
  let opened: Watched;
  beforeAll(async () => {
    opened = await openPage(`${cluster.url}/#sandbox`);
    await playTheSlide(opened.page);
  });
  afterAll(closePages);

  it("plays: ten are admitted, the owner is at LHR, every POP blocks", async () => {
    const { page, wrongs } = opened;
    const tally = (await page.textContent("#caption-tally")) ?? "";
    expect(tally).toContain("10 of 10 admitted");
    for (const pop of POPS) expect(tally.split("blocked at")[1]).toContain(pop);
    await until(page, () => document.querySelector("#fact-count")?.textContent === "10 of 10");
    expect(await page.textContent("#fact-owner")).toBe("LHR");
    // Another shape, not only another colour: that is what the class stands for.
    for (const pop of POPS) await page.waitForSelector(`[data-pop="${pop}"] .badge.blocks`);
    expect(await page.locator(".badge.owns").textContent()).toMatch(/LHR, London: .*the owner is here/);
    expect(await badge(page, "TYO").locator(".octagon").isVisible()).toBe(true);
    expect(await badge(page, "TYO").locator("circle.shape").isVisible()).toBe(false);
    expect(await page.locator(".arcs .forward").count()).toBe(3);
    expect(wrongs).toEqual([]);
  });

  it("tells the client's story in order", async () => {
    const { page, wrongs } = opened;
    await page.waitForSelector("#events .blocked");
    const classes = await page
      .locator("#events li")
      .evaluateAll((items) => items.map((item) => item.className));
    // A client that is claimed within the second may be claimed before a hub hears that it was seen.
    expect(classes.filter((what, place) => what !== "seen" || place > 0)).toEqual(["claimed", "blocked"]);
    expect(await page.locator("#events .claimed").textContent()).toContain("claimed by LHR");
    expect(wrongs).toEqual([]);
  });

  itIsUsable([PHONE_DARK, PHONE, WIDE_DARK, WIDE], async (look) => {
    const { page } = opened;
    // On a busy machine its minute may be over.
    if ((await page.locator(".badge.blocks").count()) < POPS.length) await playTheSlide(page);
    await page.waitForSelector("#events .blocked");
    for (const pop of POPS) await page.waitForSelector(`[data-pop="${pop}"] .badge.blocks`);
    await expectUsable(opened, look, "cluster");
  });
});

describeInBrowser("the page of a cluster", () => {
  // What a test broke and could not mend must not break the next.
  afterEach(async () => {
    await closePages();
    await cluster.fault({ heal: true });
  });

  it.runIf(isFull)("shows another incarnation, with a higher epoch, once the owner is killed", async () => {
    const { page, wrongs } = await openPage(`${cluster.url}/#sandbox`);
    await page.waitForSelector('#status[data-kind="live"]');
    await page.fill("#ip", "203.0.113.66");
    const send = async (): Promise<void> => {
      await badge(page, "TYO").click();
      await until(page, () => document.querySelector("#sent")?.textContent?.startsWith("TYO"));
      await page.evaluate(() => document.querySelector("#sent")?.replaceChildren());
    };
    // A quarter of the limit, and more: from then on everyone hears of its owner.
    for (let request = 0; request < 6; request += 1) await send();
    await until(page, () => document.querySelector("#fact-owner")?.textContent === "TYO");
    await until(page, () => document.querySelector("#fact-epoch")?.textContent === "1");
    await page.click("#kill");
    await until(page, () => document.querySelector("#faults")?.textContent?.startsWith("Killed"));
    await send();
    await until(page, () => Number(document.querySelector("#fact-epoch")?.textContent) > 1);
    await page.waitForSelector("#events .moved");
    expect(wrongs).toEqual([]);
  });

  it("blocks a client at every POP, and unblocks it with a new count", async () => {
    const { page, wrongs } = await openPage(`${cluster.url}/#sandbox`);
    const urls: string[] = [];
    page.on("request", (request) => urls.push(request.url()));
    await page.waitForSelector('#status[data-kind="live"]');
    await page.fill("#ip", "203.0.113.77");
    // With the keyboard alone: a POP is a button.
    for (const pop of POPS) {
      await badge(page, pop).focus();
      await page.keyboard.press("Enter");
      await until(
        page,
        (name) => document.querySelector("#sent")?.textContent?.startsWith(name),
        `${pop}: admitted`,
      );
    }
    await until(page, () => document.querySelector("#story-key")?.textContent === "ip=203.0.113.77");
    await page.click("#block");
    await page.click("#order-act");
    for (const pop of POPS) await page.waitForSelector(`[data-pop="${pop}"] .badge.blocks`);
    await page.click("#unblock");
    await page.click("#order-act");
    await page.waitForSelector("#events .released");
    await until(page, () => document.querySelector("#fact-blocked")?.textContent === "no");
    await until(page, () =>
      document.querySelector("#done")?.textContent?.startsWith("ip=203.0.113.77 is let in, everywhere"),
    );
    await until(page, () => document.querySelector("#fact-count")?.textContent?.startsWith("0 of"));
    // URLs stand in logs, and a key may be a session or a token.
    expect(urls).toContainEqual(expect.stringContaining("/v1/unblock"));
    expect(urls.filter((url) => url.includes("203.0.113.77"))).toEqual([]);
    expect(wrongs).toEqual([]);
  });

  it.runIf(isFull)(
    "sends bursts and crowds, cuts links and mends them, and says what became of it",
    async () => {
      const { page, wrongs } = await openPage(`${cluster.url}/#sandbox`);
      await page.waitForSelector('#status[data-kind="live"]');
      const says = (id: string, text: string): Promise<unknown> =>
        until(
          page,
          ([where = "", what = ""]) => document.getElementById(where)?.textContent?.includes(what),
          [id, text],
        );
      await page.fill("#ip", "203.0.113.200");
      await page.click("#burst");
      await says("sent", "20 admitted, 0 denied");
      await page.click("#burst");
      await says("sent", "0 admitted, 20 denied");
      await page.fill("#ip", "198.51.100.1");
      await page.click("#crowd");
      await says("sent", "25 clients everywhere:");
      await page.selectOption("#cut-pop", "TYO");
      await page.click("#cut");
      await says("faults", "Cut: TYO to the owners");
      await page.click("#mend");
      await says("faults", "Nothing is broken");
      // What the cluster refuses is said, in its own words.
      await page.fill("#ip", "no address");
      await badge(page, "LHR").click();
      await says("sent", '"ip" is "no address"; allowed');
      expect(wrongs.filter((wrong) => !wrong.includes("400 (Bad Request)"))).toEqual([]);
    },
  );
});
