/** The chat example, running at four POPs. */

import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, it, type TestContext } from "vitest";
import { type Chat, startChat } from "../../loadtest/chat/chat.ts";
import { isFull } from "../length.ts";
import {
  closePages,
  describeInBrowser,
  expectUsable,
  itIsUsable,
  type MonitoredPage,
  openPage,
  PHONE,
  PHONE_DARK,
  type TestCleanup,
  useBrowser,
  WIDE,
  WIDE_DARK,
  waitUntil,
} from "./browser.ts";

/** Returns chat options with the example's rule for senders, but another limit. */
const createOptions = (limit: number, window: string) => ({
  distance: 0.1,
  rules: {
    sending: {
      match: { path: "/:name/to/:addressee", methods: ["POST"] },
      limit,
      window,
      threshold: 1,
      deadline: "10s",
    },
  },
});

let chat: Chat;
useBrowser();
beforeAll(async () => {
  // Latency between POPs is low, to keep the tests fast. Each test has its own users.
  chat = await startChat(createOptions(100_000, "1h"));
});
afterAll(() => chat?.stop());

/** Returns the URL of a POP. */
const getUrl = (pop: string, { pops } = chat): string => pops.find(({ name }) => name === pop)?.url ?? "";

/** Starts a chat with a limit that the test can reach. */
async function startLimitedChat(test: TestContext, limit: number, window: string): Promise<Chat> {
  const own = await startChat(createOptions(limit, window));
  test.onTestFinished(() => own.stop());
  return own;
}

const waitForLogin = (page: Page) => page.waitForSelector("#write:not([hidden])");

async function logIn(test: TestCleanup | undefined, url: string, name: string): Promise<MonitoredPage> {
  const opened = await openPage(url, WIDE, test);
  const { page } = opened;
  await page.fill("[name=name]", name);
  await page.fill("[name=password]", `${name} has a secret`);
  await page.keyboard.press("Enter");
  await waitForLogin(page);
  return opened;
}

/** Opens another window for a user who is logged in. */
async function openWindow(page: Page, url: string, name: string): Promise<Page> {
  const window = await page.context().newPage();
  await window.goto(`${url}/#${name}`);
  await waitForLogin(window);
  return window;
}

/** Sends through the page's own form, as fast as a browser can. */
const send = (page: Page, messages: readonly (readonly [to: string, text: string])[]): Promise<void> =>
  page.evaluate((all) => {
    const field = (name: string) => document.getElementsByName(name)[0] as HTMLInputElement;
    for (const [to, text] of all) {
      field("to").value = to;
      field("text").value = text;
      field("to").form?.requestSubmit();
    }
  }, messages);

/** Waits until a window shows `count` messages, and returns their texts. */
async function waitForMessages(page: Page, count: number): Promise<readonly string[]> {
  await waitUntil(page, (minimum) => document.querySelectorAll("#messages li").length >= minimum, count);
  return page
    .locator("#messages li")
    .evaluateAll((items) => items.map((item) => item.lastChild?.textContent ?? ""));
}

/** The number of messages that each of three users sends, alternating between the other two. Ann uses two windows. */
const SENT = isFull ? 100 : 20;
const createMessages = (from: string, others: readonly [string, string]) =>
  Array.from({ length: SENT }, (_, index) => {
    const to = others[index % 2] ?? "";
    return [to, `${from} to ${to}, ${1 + index}`] as const;
  });

/** Selects the texts that one user sent. */
const filterBySender = (name: string, texts: readonly string[]) =>
  texts.filter((text) => text.startsWith(`${name} to`));
const getTexts = (messages: readonly (readonly [string, string])[], to?: string) =>
  messages.filter(([addressee]) => to === undefined || addressee === to).map(([, text]) => text);

// These tests run in sequence, because open pages keep rendering and would slow each other down.
describeInBrowser("the chat", () => {
  it("delivers every message to every window once and in order, despite an offline user and object restarts", async (test) => {
    const [ann, bob, cho] = await Promise.all([
      logIn(test, getUrl("LHR"), "ann"),
      logIn(test, getUrl("CHI"), "bob"),
      logIn(test, getUrl("TYO"), "cho"),
    ]);
    const annToo = await openWindow(ann.page, getUrl("CDG"), "ann");
    const byAnn = createMessages("ann", ["bob", "cho"]);
    const byBob = createMessages("bob", ["cho", "ann"]);
    const byCho = createMessages("cho", ["ann", "bob"]);
    const [quarter, half] = [SENT / 4, SENT / 2];

    await Promise.all([
      send(ann.page, byAnn.slice(0, quarter)),
      send(annToo, byAnn.slice(quarter, half)),
      send(bob.page, byBob.slice(0, half)),
      send(cho.page, byCho.slice(0, half)),
    ]);
    const before = await waitForMessages(cho.page, SENT);
    await cho.page.close();
    await Promise.all([send(ann.page, byAnn.slice(half)), send(bob.page, byBob.slice(half))]);
    // Both objects restart during delivery. Ann has her windows open, and Cho is offline.
    await waitForMessages(ann.page, 1.1 * SENT);
    await Promise.all([chat.kill("ann"), chat.kill("cho")]);
    await waitForMessages(bob.page, 1.75 * SENT);

    // Cho reconnects at another POP.
    const choBack = await cho.page.context().newPage();
    await choBack.goto(`${getUrl("CDG")}/#cho`);
    expect((await waitForMessages(choBack, 1.5 * SENT)).slice(0, SENT)).toEqual(before);
    await send(choBack, byCho.slice(half));

    const [first, second, bobs, chos] = await Promise.all(
      [ann.page, annToo, bob.page, choBack].map((page) => waitForMessages(page, 2 * SENT)),
    );
    expect(second).toEqual(first);
    // Order is guaranteed for each of Ann's windows, but not between them.
    const fromSecond = byAnn.slice(quarter, half);
    const isFromSecond = (text: string) => getTexts(fromSecond).includes(text);
    for (const [texts = [], to] of [[first], [bobs, "bob"], [chos, "cho"]] as const) {
      const anns = filterBySender("ann", texts);
      expect(anns.filter((text) => !isFromSecond(text))).toEqual(
        getTexts([...byAnn.slice(0, quarter), ...byAnn.slice(half)], to),
      );
      expect(anns.filter(isFromSecond)).toEqual(getTexts(fromSecond, to));
      expect(texts).toHaveLength(2 * SENT);
    }
    expect([filterBySender("bob", first ?? []), filterBySender("cho", first ?? [])]).toEqual([
      getTexts(byBob, "ann"),
      getTexts(byCho, "ann"),
    ]);
    expect([filterBySender("bob", bobs ?? []), filterBySender("cho", bobs ?? [])]).toEqual([
      getTexts(byBob),
      getTexts(byCho, "bob"),
    ]);
    expect([filterBySender("bob", chos ?? []), filterBySender("cho", chos ?? [])]).toEqual([
      getTexts(byBob, "cho"),
      getTexts(byCho),
    ]);
    expect([...ann.problems, ...bob.problems, ...cho.problems]).toEqual([]);
  });

  it.runIf(isFull)(
    "delivers all missed messages to a returning user, and then the last 100 to each new window",
    async (test) => {
      const { page } = await logIn(test, getUrl("LHR"), "dan");
      const texts = Array.from({ length: 105 }, (_, index) => `note ${index}`);
      // This URL does not display or receive messages.
      await page.goto(`${getUrl("LHR")}/once.js`);
      await page.evaluate(async (all) => {
        for (const [index, text] of all.entries()) {
          const body = JSON.stringify({ window: "another", number: 1 + index, text });
          await fetch("/dan/to/dan", { method: "POST", body });
        }
      }, texts);
      expect(await waitForMessages(await openWindow(page, getUrl("CDG"), "dan"), 105)).toEqual(texts);
      expect(await waitForMessages(await openWindow(page, getUrl("TYO"), "dan"), 100)).toEqual(
        texts.slice(-100),
      );
    },
  );

  it("accepts 10 of 50 messages that a user sends from three POPs at once, and explains why the rest wait", async (test) => {
    const own = await startLimitedChat(test, 10, "1h");
    const fay = await logIn(test, getUrl("CDG", own), "fay");
    const eve = await logIn(test, getUrl("LHR", own), "eve");
    const windows = [
      eve.page,
      await openWindow(eve.page, getUrl("CHI", own), "eve"),
      await openWindow(eve.page, getUrl("TYO", own), "eve"),
    ];
    const shares = [17, 17, 16].map((count, window) =>
      Array.from({ length: count }, (_, index) => ["fay", `${window}: ${index}`] as const),
    );
    await Promise.all(windows.map((page, index) => send(page, shares[index] ?? [])));
    for (const page of windows) {
      await page.getByText(/^You are sending too fast\. Your message will be sent in \d+ s\./).waitFor();
    }
    expect(await waitForMessages(fay.page, 10)).toHaveLength(10);
    expect([...eve.problems, ...fay.problems]).toEqual([]);
  });

  it.runIf(isFull)("retries rejected messages automatically, in order", async (test) => {
    const { page } = await logIn(test, getUrl("LHR", await startLimitedChat(test, 3, "1s")), "gus");
    const texts = Array.from({ length: 8 }, (_, index) => `note ${index}`);
    await send(
      page,
      texts.map((text) => ["gus", text] as const),
    );
    expect(await waitForMessages(page, 8)).toEqual(texts);
  });

  it.runIf(isFull)("reconnects if its connection stops responding", async (test) => {
    const { page } = await logIn(test, getUrl("LHR"), "hal");
    const context = page.context();
    let connections = 0;
    // The first connection never gets a response.
    await context.routeWebSocket(/inbox/, (socket) => {
      connections += 1;
      if (connections > 1) {
        socket.connectToServer();
      }
    });
    const window = await context.newPage();
    await window.clock.install();
    await window.goto(`${getUrl("LHR")}/#hal`);
    await waitForLogin(window);
    await send(page, [["hal", "Still there?"]]);
    await waitForMessages(page, 1);
    expect([connections, await window.locator("#messages li").count()]).toEqual([1, 0]);
    await window.clock.runFor(60_000);
    expect(await waitForMessages(window, 1)).toEqual(["Still there?"]);
  });

  it("keeps unsent messages while the user has to log in again, and then delivers them", async (test) => {
    const { page } = await logIn(test, getUrl("LHR"), "kim");
    // A server that has restarted without its data does not know the login either.
    await page.context().clearCookies();
    await chat.kill("kim");
    await page.waitForSelector("#enter:not([hidden])");
    await send(page, [
      ["kim", "first"],
      ["kim", "second"],
    ]);
    await page.waitForSelector("#notice:not(:empty)");
    expect(await page.textContent("#notice")).toBe("Please log in again. Your message will then be sent.");

    await page.fill("[name=password]", "kim has a secret");
    await page.keyboard.press("Enter");
    await waitForLogin(page);
    expect(await waitForMessages(page, 2)).toEqual(["first", "second"]);
  });

  it("shows markup as text, and reports an unknown recipient and a name that is taken", async (test) => {
    const { page, problems } = await logIn(test, getUrl("LHR"), "ivy");
    const markup = '<img src="/x" onerror="document.title = 1"><b>bold</b> & more';
    await send(page, [["ivy", markup]]);
    expect(await waitForMessages(page, 1)).toEqual([markup]);
    expect(await page.locator("#messages :is(img, b)").count()).toBe(0);
    expect(problems).toEqual([]);
    await send(page, [["ivi", "hello"]]);
    await page.getByText("“hello” was not sent: Nobody is called ivi.").waitFor();
    const stranger = await openPage(getUrl("TYO"), PHONE_DARK, test);
    await stranger.page.fill("[name=name]", "Ivy");
    await stranger.page.fill("[name=password]", "not that one");
    await stranger.page.keyboard.press("Enter");
    await stranger.page.getByText("ivy is taken, and has another password.").waitFor();
    // The stranger cannot open Ivy's page either.
    await stranger.page.goto(`${getUrl("TYO")}/#ivy`);
    await stranger.page.waitForSelector("#enter:not([hidden])");
    expect(await stranger.page.locator("#messages li").count()).toBe(0);
  });
});

describeInBrowser("the chat's login page and message page", () => {
  let loginPage: MonitoredPage;
  let messagePage: MonitoredPage;
  beforeAll(async () => {
    loginPage = await openPage(getUrl("LHR"));
    messagePage = await logIn(undefined, getUrl("LHR"), "joe");
    await send(messagePage.page, [
      ["joe", "Hello, is anybody here?"],
      ["joe", `A long word: ${"o".repeat(100)}`],
    ]);
    await waitForMessages(messagePage.page, 2);
  });
  afterAll(closePages);

  itIsUsable([PHONE_DARK, PHONE, WIDE_DARK, WIDE], async (appearance) => {
    await expectUsable(loginPage, appearance, "chat-login");
    await expectUsable(messagePage, appearance, "chat");
  });
});
