/** A browser for each test file, and what a page may never do in it. */

import { once } from "node:events";
import { mkdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Browser, BrowserContext, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, it, type TestContext } from "vitest";
import { findChromium, NO_CHROMIUM, startChromium } from "../../loadtest/tools/chromium.ts";
import { isFull } from "../length.ts";

/** The browser's program; without it the tests of a file are skipped, and stderr says so. */
const CHROMIUM = findChromium(process.env);
if (CHROMIUM === undefined) process.stderr.write(`SKIPPED: the browser tests (${NO_CHROMIUM})\n`);

export const OUT = fileURLToPath(new URL("./out", import.meta.url));
mkdirSync(OUT, { recursive: true });

/** `describe`, for tests that need the browser. Where all tests of a file are skipped, so are its hooks. */
export const describeInBrowser = describe.skipIf(CHROMIUM === undefined);

/** Of the file that runs. */
let browser: Browser;

/** Gives the tests of a file a browser. */
export function useBrowser(): void {
  beforeAll(async () => {
    browser = await startChromium(CHROMIUM ?? "");
  });
  afterAll(() => browser?.close());
}

/** The windows of another person, which nobody watches. */
export const newContext = (): Promise<BrowserContext> => browser.newContext({ reducedMotion: "reduce" });

/** Pages that a test leaves open go on drawing beside the next one's. */
export async function closePages(): Promise<void> {
  await Promise.all((browser?.contexts() ?? []).map((context) => context.close()));
}

/** A server that answers every request with one page. */
export async function serveHtml(html: string | Buffer): Promise<{ readonly port: number; stop(): void }> {
  const server = createServer((_, response) => response.setHeader("Content-Type", "text/html").end(html));
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { port: (server.address() as AddressInfo).port, stop: () => void server.close() };
}

export interface Look {
  readonly width: 1280 | 390;
  readonly scheme: "light" | "dark";
}
export const WIDE: Look = { width: 1280, scheme: "light" };
export const WIDE_DARK: Look = { width: 1280, scheme: "dark" };
export const PHONE: Look = { width: 390, scheme: "light" };
export const PHONE_DARK: Look = { width: 390, scheme: "dark" };

const sizeOf = (width: Look["width"]): { width: number; height: number } => ({
  width,
  height: width === 390 ? 844 : 900,
});

/** A page, and all that went wrong on it or left this machine. */
export interface Watched {
  readonly page: Page;
  readonly wrongs: readonly string[];
}

/** A test that others run beside: what is its own ends with it. */
export type Ending = Pick<TestContext, "onTestFinished">;

/** @param test closes the page at its end */
export async function openPage(url: string, { width, scheme } = WIDE, test?: Ending): Promise<Watched> {
  const context = await browser.newContext({
    viewport: sizeOf(width),
    colorScheme: scheme,
    // Rings and smooth scrolling say nothing here, and take time.
    reducedMotion: "reduce",
  });
  test?.onTestFinished(() => context.close());
  // Nothing here is about time: a busy machine takes longer, and that is all.
  context.setDefaultTimeout(60_000);
  const wrongs: string[] = [];
  // Also on pages that a test opens besides, as further windows of the same person.
  context.on("console", (message) => {
    if (["error", "warning"].includes(message.type())) wrongs.push(`console: ${message.text()}`);
  });
  context.on("weberror", (error) => wrongs.push(`error: ${error.error().message}`));
  context.on("request", (request) => {
    if (new URL(request.url()).hostname !== "127.0.0.1") wrongs.push(`request: ${request.url()}`);
  });
  const page = await context.newPage();
  await page.goto(url);
  return { page, wrongs };
}

/** Opens all `details` elements. */
export const unfold = (page: Page): Promise<void> =>
  page.evaluate(() => {
    for (const folded of document.querySelectorAll("details")) folded.open = true;
  });

/** Gives an open page another look, as a window gets narrow and an evening dark: to open it anew would cost more than to check it. */
export async function turn(page: Page, { width, scheme }: Look): Promise<void> {
  await page.emulateMedia({ colorScheme: scheme });
  await page.setViewportSize(sizeOf(width));
  // What the page draws by itself it draws with the next frame.
  await page.evaluate(
    () => new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn))),
  );
}

/** Waits until something is so. It looks ten times a second: a look at each frame has the browser draw sixty. */
export async function until<Arg>(
  page: Page,
  isSo: (arg: Arg) => unknown,
  ...[arg]: undefined extends Arg ? [] : [arg: Arg]
): Promise<void> {
  await page.waitForFunction(isSo as (arg: unknown) => unknown, arg, { polling: 100 });
}

/** For people, who ask for pictures with PICTURES=yes: no test looks at them, and to paint them takes a while. */
export async function screenshot(page: Page, name: string, fullPage = true): Promise<void> {
  if (process.env.PICTURES === "yes") await page.screenshot({ path: join(OUT, `${name}.png`), fullPage });
}

const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

/**
 * What axe is asked, and all that is wanted of its answer: to describe what is right would take most of the time.
 * To a page in a sandbox its own style sheet is foreign, and axe complains of that.
 */
const RUN = `axe
  .run(document, { preload: origin !== "null", resultTypes: ["violations"], selectors: false })
  .then(({ violations }) => violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => id + ": " + html)))`;

/** What axe finds: rules that are broken, each with the elements that break it. */
export async function violations(page: Page): Promise<readonly string[]> {
  // The page's policy lets no script in; the debugger may still evaluate one.
  if (await page.evaluate('typeof axe === "undefined"')) await page.evaluate(AXE);
  return (await page.evaluate(RUN)) as readonly string[];
}

/** Controls that cannot be reached with the keyboard, lie beyond the page's edges, or are covered. */
export const outOfReach = (page: Page): Promise<readonly string[]> =>
  page.evaluate(() => {
    const width = document.documentElement.clientWidth;
    const wrong: string[] = [];
    if (document.documentElement.scrollWidth > width) wrong.push("the page scrolls sideways");
    for (const control of document.querySelectorAll<HTMLElement>("button, input, select, a")) {
      if (!control.checkVisibility() || (control as HTMLButtonElement).disabled) continue;
      const name = control.id || control.getAttribute("aria-label") || control.textContent || "";
      control.focus();
      if (document.activeElement !== control) wrong.push(`${name} takes no focus`);
      control.scrollIntoView({ block: "center", inline: "center" });
      const { left, right, top, bottom } = control.getBoundingClientRect();
      if (left < 0 || right > width + 1) wrong.push(`${name} lies beyond the edge`);
      const hit = document.elementFromPoint((left + right) / 2, (top + bottom) / 2);
      if (hit === null || !control.contains(hit)) wrong.push(`${name} is covered`);
    }
    scrollTo(0, 0);
    return wrong;
  });

/** Gives a page a look, and expects that all of it can be read and reached, and that nothing went wrong on it. */
export async function expectUsable({ page, wrongs }: Watched, look: Look, picture: string): Promise<void> {
  await turn(page, look);
  await screenshot(page, `${picture}-${look.width}-${look.scheme}`);
  expect([await outOfReach(page), await violations(page), wrongs]).toEqual([[], [], []]);
}

/** A test for each look. `npm test` runs the first alone, so the views of the live page each begin with another. */
export function itIsUsable(looks: readonly Look[], check: (look: Look) => Promise<void>): void {
  for (const look of looks)
    it.runIf(isFull || look === looks[0])(
      `can be read and reached in all its parts, ${look.width} px wide, ${look.scheme}`,
      () => check(look),
    );
}
