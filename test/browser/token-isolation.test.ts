/** The dashboard shares its host with the application, whose scripts must not be able to read the admin token. */
import type { BrowserContext, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { closePages, describeInBrowser, newContext, useBrowser } from "./browser.ts";
import { act, goTo, waitForText } from "./dashboard.ts";
import { type DeployedWorker, startDeployedWorker } from "./deployed-worker.ts";

const TOKEN = "correct horse battery staple";
const LIVE = "/_onecount/live/";

let worker: DeployedWorker;
useBrowser();
beforeAll(async () => {
  worker = await startDeployedWorker(TOKEN);
});
afterEach(closePages);
afterAll(() => worker?.stop());

async function openApp(): Promise<{ readonly appPage: Page; readonly context: BrowserContext }> {
  const context = await newContext();
  const appPage = await context.newPage();
  await appPage.goto(`${worker.url}/`);
  return { appPage, context };
}

async function logIn(page: Page): Promise<void> {
  await page.fill("#token", TOKEN);
  await page.keyboard.press("Enter");
  await page.waitForSelector('#status[data-kind="live"]');
}

/** Returns the contents of every storage mechanism that a script of this origin can read. */
const dumpStorage = (page: Page): Promise<string> =>
  page.evaluate(async () =>
    JSON.stringify([
      { ...sessionStorage },
      { ...localStorage },
      document.cookie,
      window.name,
      history.state,
      await indexedDB.databases(),
      await caches.keys(),
    ]),
  );

describeInBrowser("a script of the application", () => {
  it("finds the token in no browser storage, even in the dashboard's own tab", async () => {
    const { appPage, context } = await openApp();
    const page = await context.newPage();
    await page.goto(worker.url + LIVE);
    await logIn(page);
    expect(await dumpStorage(appPage)).not.toContain(TOKEN);
    await page.goto(`${worker.url}/`);
    expect(await dumpStorage(page)).not.toContain(TOKEN);
  });

  it("cannot access a dashboard that it has opened or framed", async () => {
    const { appPage } = await openApp();
    const opened = appPage.waitForEvent("popup");
    await appPage.evaluate((url) => void Object.assign(window, { opened: open(url) }), LIVE);
    await logIn(await opened);
    const results = await appPage.evaluate(async (url) => {
      const attempt = (act: () => unknown): string => {
        try {
          return String(act());
        } catch (error) {
          return (error as Error).name;
        }
      };
      const frame = document.createElement("iframe");
      const loaded = new Promise((resolve) => frame.addEventListener("load", resolve));
      frame.src = url;
      document.body.append(frame);
      await loaded;
      const { opened } = window as unknown as { opened: Window };
      return [
        attempt(() => opened.document.body),
        attempt(() => opened.sessionStorage),
        attempt(() => frame.contentDocument),
      ];
    }, LIVE);
    expect(results).toEqual(["SecurityError", "SecurityError", "null"]);
  });

  it("cannot see the token through a service worker, and its own API calls are not authorized", async () => {
    const { appPage, context } = await openApp();
    await appPage.evaluate(async () => {
      await navigator.serviceWorker.register("/spy.js");
      await navigator.serviceWorker.ready;
    });
    await appPage.reload();
    const page = await context.newPage();
    await page.goto(worker.url + LIVE);
    await logIn(page);
    const status = await appPage.evaluate(async () => (await fetch("/_onecount/v1/rules")).status);
    const seen = await appPage.evaluate(
      () =>
        new Promise<string[]>((resolve) => {
          const { port1, port2 } = new MessageChannel();
          port1.onmessage = ({ data }) => resolve(data);
          navigator.serviceWorker.controller?.postMessage("what have you seen?", [port2]);
        }),
    );
    expect(status).toBe(404);
    // The service worker saw the request for the dashboard itself, so it is active.
    expect(seen.join("\n")).toContain(LIVE);
    expect(seen.join("\n")).not.toContain(TOKEN);
  });
});

describeInBrowser("the dashboard of a deployed Worker", () => {
  it("reads the stream, bans and unbans a client, and asks for the token again after a reload", async () => {
    const { appPage: page } = await openApp();
    const problems: string[] = [];
    page.on("console", (message) => void (message.type() === "error" && problems.push(message.text())));
    page.on("pageerror", (error) => void problems.push(error.message));
    await page.goto(worker.url + LIVE);
    await logIn(page);
    const headers = { "CF-Connecting-IP": "203.0.113.9" };
    for (let sent = 0; sent < 25; sent += 1) {
      await fetch(`${worker.url}/login`, { method: "POST", headers });
    }
    await goTo(page, "Clients");
    await page.locator("#clients .is-over .who").first().click();
    await act(page, "Ban");
    await waitForText(page.locator("#notice"), /^Banned /);
    await act(page, "Lift ban");
    await waitForText(page.locator("#notice"), /^Lifted the ban of /);
    expect(problems).toEqual([]);
    await page.reload();
    await page.waitForSelector("#token-form");
  });
});
