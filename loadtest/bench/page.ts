/** What the live page takes of a browser while a deployment is busy: its weight, its first paint, its longest frame. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import type { Page } from "playwright-core";
import { formatMs, formatNumber } from "../../cli/terminal/columns.ts";
import { PAGE_HEADERS } from "../../plugins/dashboard/page-headers.ts";
import { buildPage } from "../../scripts/page.ts";
import { findChromium, NO_CHROMIUM, startChromium } from "../tools/chromium.ts";
import { PAGE_TOKEN, servePage } from "./page-server.ts";
import { atMost, type Context, type Outcome, outcome, type Progress, sum } from "./part.ts";
import { scoped } from "./scope.ts";

const LOAD = { claims: 5_000, requestsPerSecond: 500, newsPerSecond: 20 };
const EVERY_MS = 1_000;
const WATCHED_MS = 10_000;

export const bench = ({ progress }: Context): Promise<Outcome> =>
  scoped(async (scope) => {
    const program = findChromium(process.env);
    if (program === undefined)
      return { figures: { skipped: NO_CHROMIUM }, text: `The dashboard: SKIPPED (${NO_CHROMIUM})` };
    const folder = await scope.folder();
    await buildPage(folder);
    const server = scope.keep(await servePage(folder, LOAD, PAGE_HEADERS, EVERY_MS));
    const browser = await startChromium(program);
    scope.signal.addEventListener("abort", scope.keep({ stop: () => browser.close() }).stop);
    const page = await browser.newPage({ viewport: { width: 1280, height: 900 } });
    const { firstPaintMs, frames } = await watch(page, server.url, progress);
    const gzipKb =
      sum(readdirSync(folder).map((file) => gzipSync(readFileSync(join(folder, file))).length)) / 1e3;
    const longestFrameMs = Math.max(...frames);
    const p99FrameMs = frames.toSorted((a, b) => a - b)[Math.floor(0.99 * frames.length)] ?? Number.NaN;
    const seconds = WATCHED_MS / 1_000;
    const text = [
      `The dashboard with ${LOAD.claims} clients, ${LOAD.requestsPerSecond} requests per second and the side panel open, for ${seconds} s`,
      `${formatNumber(frames.length)} frames, p99 ${formatMs(p99FrameMs)} ms`,
    ];
    const figures = {
      ...LOAD,
      seconds,
      gzipKb,
      firstPaintMs,
      frames: frames.length,
      longestFrameMs,
      p99FrameMs,
    };
    return outcome(text, figures, [
      atMost("at most 250 KB compressed, with all its files: KB", gzipKb, 250),
      atMost("first contentful paint within 1000 ms", firstPaintMs, 1_000),
      atMost("no frame over 100 ms while the side panel is open: the longest", longestFrameMs, 100),
    ]);
  });

interface Watched {
  readonly firstPaintMs: number;
  /** From one frame to the next, ms. */
  readonly frames: readonly number[];
}

async function watch(page: Page, url: string, progress: Progress): Promise<Watched> {
  await page.goto(`${url}#view=clients`);
  // It may not be painted yet.
  const firstPaintMs: number = await page.evaluate(`new Promise((resolve) => {
    new PerformanceObserver((list) => {
      const [paint] = list.getEntriesByName("first-contentful-paint");
      if (paint) resolve(paint.startTime);
    }).observe({ type: "paint", buffered: true });
  })`);
  await page.fill("#token", PAGE_TOKEN);
  await page.keyboard.press("Enter");
  await page.locator("#clients tr:not(.is-group) .who").first().click();
  await page.waitForSelector("#events li", { state: "attached" });
  progress(0.2);
  // As text: what runs in a page has other types than what runs here.
  const frames: readonly number[] = await page.evaluate(`new Promise((resolve) => {
    const frames = [];
    const beganAt = performance.now();
    let before = beganAt;
    requestAnimationFrame(function frame(now) {
      if (now > before) frames.push(now - before);
      before = now;
      if (now - beganAt < ${WATCHED_MS}) requestAnimationFrame(frame);
      else resolve(frames);
    });
  })`);
  return { firstPaintMs, frames };
}
