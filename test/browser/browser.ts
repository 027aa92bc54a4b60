/** Starts a browser for each test file, and checks pages for errors and accessibility. */

import { once } from "node:events";
import { mkdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Browser, BrowserContext, BrowserContextOptions, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, it, type TestContext } from "vitest";
import { findChromium, NO_CHROMIUM, startChromium } from "../../loadtest/tools/chromium.ts";
import { isFull } from "../length.ts";

/** The path of Chromium. Without it the browser tests are skipped, with a notice on stderr. */
const CHROMIUM = findChromium(process.env);
if (CHROMIUM === undefined) {
  process.stderr.write(`SKIPPED: the browser tests (${NO_CHROMIUM})\n`);
}

export const OUT = fileURLToPath(new URL("./out", import.meta.url));
mkdirSync(OUT, { recursive: true });

/** `describe` for tests that need the browser. If all tests of a file are skipped, its hooks are skipped too. */
export const describeInBrowser = describe.skipIf(CHROMIUM === undefined);

/** The browser of the current test file. */
let browser: Browser;

/** Starts a browser before the tests of a file, and closes it afterwards. */
export function useBrowser(): void {
  beforeAll(async () => {
    browser = await startChromium(CHROMIUM ?? "");
  });
  afterAll(() => browser?.close());
}

/** Creates a separate browser session, whose errors are not recorded. */
export async function newContext(options: BrowserContextOptions = {}): Promise<BrowserContext> {
  // Animations and smooth scrolling only slow the tests down.
  const context = await browser.newContext({ reducedMotion: "reduce", ...options });
  // No test measures speed, so the timeout is generous enough for a busy machine.
  context.setDefaultTimeout(60_000);
  return context;
}

/** Closes all pages. Otherwise they keep rendering during the next test. */
export async function closePages(): Promise<void> {
  await Promise.all((browser?.contexts() ?? []).map((context) => context.close()));
}

/** Starts a server that responds to every request with this page. */
export async function serveHtml(html: string | Buffer): Promise<{ readonly port: number; stop(): void }> {
  const server = createServer((_, response) => response.setHeader("Content-Type", "text/html").end(html));
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { port: (server.address() as AddressInfo).port, stop: () => void server.close() };
}

export interface Appearance {
  readonly width: 1280 | 390;
  readonly scheme: "light" | "dark";
}
export const WIDE: Appearance = { width: 1280, scheme: "light" };
export const WIDE_DARK: Appearance = { width: 1280, scheme: "dark" };
export const PHONE: Appearance = { width: 390, scheme: "light" };
export const PHONE_DARK: Appearance = { width: 390, scheme: "dark" };

const getViewport = (width: Appearance["width"]): { width: number; height: number } => ({
  width,
  height: width === 390 ? 844 : 900,
});

/** A page, with its console errors, its exceptions and its requests to other hosts. */
export interface MonitoredPage {
  readonly page: Page;
  readonly problems: readonly string[];
}

/** Lets a concurrent test clean up its own resources. */
export type TestCleanup = Pick<TestContext, "onTestFinished">;

/** @param test if given, the page is closed when this test ends */
export async function openPage(
  url: string,
  { width, scheme } = WIDE,
  test?: TestCleanup,
): Promise<MonitoredPage> {
  const context = await newContext({ viewport: getViewport(width), colorScheme: scheme });
  test?.onTestFinished(() => context.close());
  const problems: string[] = [];
  // These listeners also cover further pages that a test opens in the same context.
  context.on("console", (message) => {
    if (["error", "warning"].includes(message.type())) {
      problems.push(`console: ${message.text()}`);
    }
  });
  context.on("weberror", (error) => problems.push(`error: ${error.error().message}`));
  context.on("request", (request) => {
    if (new URL(request.url()).hostname !== "127.0.0.1") {
      problems.push(`request: ${request.url()}`);
    }
  });
  const page = await context.newPage();
  await page.goto(url);
  return { page, problems };
}

/** Opens all `details` elements. */
export const expandDetails = (page: Page): Promise<void> =>
  page.evaluate(() => {
    for (const folded of document.querySelectorAll("details")) {
      folded.open = true;
    }
  });

/** Changes the viewport and the color scheme of an open page, which is much faster than opening it again. */
export async function setAppearance(page: Page, { width, scheme }: Appearance): Promise<void> {
  await page.emulateMedia({ colorScheme: scheme });
  await page.setViewportSize(getViewport(width));
  // The page renders the change in the next frame.
  await page.evaluate(
    () => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))),
  );
}

/**
 * Waits for a condition in the page. It polls every 100 ms, because polling on each frame forces 60 frames per
 * second.
 */
export async function waitUntil<Arg>(
  page: Page,
  condition: (arg: Arg) => unknown,
  ...[arg]: undefined extends Arg ? [] : [arg: Arg]
): Promise<void> {
  await page.waitForFunction(condition as (arg: unknown) => unknown, arg, { polling: 100 });
}

/** Saves a screenshot only with PICTURES=yes. No test reads screenshots, and they are slow. */
export async function screenshot(page: Page, name: string, fullPage = true): Promise<void> {
  if (process.env.PICTURES === "yes") {
    await page.screenshot({ path: join(OUT, `${name}.png`), fullPage });
  }
}

const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

/**
 * Runs axe and collects only violations, because describing the passed checks would take most of the time.
 * A sandboxed page's own style sheet is cross-origin, and axe would log an error when it preloads it.
 */
const RUN = `axe
  .run(document, { preload: origin !== "null", resultTypes: ["violations"], selectors: false })
  .then(({ violations }) => violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => id + ": " + html)))`;

/** Returns each violated axe rule with the element that violates it. */
export async function findAxeViolations(page: Page): Promise<readonly string[]> {
  // The page's Content-Security-Policy blocks injected scripts, but not those that the debugger evaluates.
  if (await page.evaluate('typeof axe === "undefined"')) {
    await page.evaluate(AXE);
  }
  return (await page.evaluate(RUN)) as readonly string[];
}

/** Lists the controls that cannot be focused, are outside the viewport's width, or are covered. */
export const findInaccessibleControls = (page: Page): Promise<readonly string[]> =>
  page.evaluate(() => {
    const width = document.documentElement.clientWidth;
    const problems: string[] = [];
    if (document.documentElement.scrollWidth > width) {
      problems.push("the page scrolls sideways");
    }
    for (const control of document.querySelectorAll<HTMLElement>("button, input, select, a")) {
      if (!control.checkVisibility() || (control as HTMLButtonElement).disabled) {
        continue;
      }
      const name = control.id || control.getAttribute("aria-label") || control.textContent || "";
      control.focus();
      if (document.activeElement !== control) {
        problems.push(`${name} cannot be focused`);
      }
      control.scrollIntoView({ block: "center", inline: "center" });
      const { left, right, top, bottom } = control.getBoundingClientRect();
      if (left < 0 || right > width + 1) {
        problems.push(`${name} is outside the viewport`);
      }
      const hit = document.elementFromPoint((left + right) / 2, (top + bottom) / 2);
      if (hit === null || !control.contains(hit)) {
        problems.push(`${name} is covered`);
      }
    }
    scrollTo(0, 0);
    return problems;
  });

/** Sets a page's appearance, and expects the page to be accessible and free of errors. */
export async function expectUsable(
  { page, problems }: MonitoredPage,
  appearance: Appearance,
  screenshotName: string,
): Promise<void> {
  await setAppearance(page, appearance);
  await screenshot(page, `${screenshotName}-${appearance.width}-${appearance.scheme}`);
  expect([await findInaccessibleControls(page), await findAxeViolations(page), problems]).toEqual([
    [],
    [],
    [],
  ]);
}

/** Defines a test for each appearance. `npm test` runs only the first, so each view lists a different one first. */
export function itIsUsable(
  appearances: readonly Appearance[],
  check: (appearance: Appearance) => Promise<void>,
): void {
  for (const appearance of appearances) {
    it.runIf(isFull || appearance === appearances[0])(
      `is accessible and has no errors at a width of ${appearance.width} px, in ${appearance.scheme} mode`,
      () => check(appearance),
    );
  }
}
