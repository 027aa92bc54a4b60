/** Tests the built site in dist/: its links, its files for language models, and its pages in Chromium. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import type { Browser, Page } from "playwright-core";
import { findChromium, NO_CHROMIUM, startChromium } from "../loadtest/tools/chromium.ts";
import { findDeadLinks, listPages } from "../scripts/markdown.ts";

const DIST = join(import.meta.dirname, "dist");
const BASE = process.env.DOCS_BASE ?? "/";
const texts = new Map<string, string>();
function read(file: string): string {
  const text = texts.get(file) ?? readFileSync(join(DIST, file), "utf8");
  texts.set(file, text);
  return text;
}
const HTML_FILES = readdirSync(DIST, { recursive: true, encoding: "utf8" }).filter(
  (file) => file.endsWith(".html") && file !== "404.html",
);
const PAGE_COUNT = listPages(join(import.meta.dirname, "..")).length;

it("every link, anchor and image exists", () => {
  assert.ok(HTML_FILES.length >= PAGE_COUNT);
  const dead = HTML_FILES.flatMap((file) =>
    Array.from(read(file).matchAll(/<\w+ [^>]*?\b(?:href|src)="([^"]+)"/g), ([, target = ""]) => target)
      .filter((target) => !/^[a-z]+:/.test(target))
      .filter((target) => {
        const { pathname, hash } = new URL(target, `http://site${BASE}${file}`);
        const linked = pathname.replace(/\/$/, "/index.html").slice(BASE.length);
        if (!existsSync(join(DIST, linked))) {
          return true;
        }
        return hash !== "" && !read(linked).includes(`id="${decodeURIComponent(hash.slice(1))}"`);
      })
      .map((target) => `${file}: ${target}`),
  );
  assert.deepEqual(dead, []);
});

it("llms.txt lists every page, and its links and those of llms-full.txt work", () => {
  assert.equal(new Set(read("llms.txt").match(/(?<=^- \[.*\]\()[^)]+/gm)).size, PAGE_COUNT);
  assert.deepEqual([...findDeadLinks(DIST, "llms.txt"), ...findDeadLinks(DIST, "llms-full.txt")], []);
});

it('"Going live" is listed once, under "Get started"', () => {
  const sections = read("llms.txt").split(/^## /m);
  const listing = sections.filter((section) => section.includes("(operations/going-live.md)"));
  assert.deepEqual(
    listing.map((section) => section.split("\n")[0]),
    ["Get started"],
  );
});

it("warnings are rendered as callouts", () => {
  assert.match(read("guides/login.html"), /class="warning custom-block/);
  assert.deepEqual(
    HTML_FILES.filter((file) => /<p>(?:\[!WARNING\]|Warning: )/.test(read(file))),
    [],
  );
});

const chromium = findChromium(process.env);

describe("in Chromium", { skip: chromium === undefined && `SKIPPED: ${NO_CHROMIUM}` }, () => {
  let browser: Browser;
  before(async () => {
    browser = await startChromium(chromium ?? "");
  });
  after(() => browser?.close());

  /** Opens a tab that gets all of its requests from dist/. */
  async function openTab(width: number, javaScriptEnabled: boolean): Promise<Page> {
    const page = await browser.newPage({ viewport: { width, height: 800 }, javaScriptEnabled });
    page.setDefaultTimeout(120_000);
    await page.route("**", (route) => {
      const { host, pathname } = new URL(route.request().url());
      const path = join(DIST, pathname.replace(/\/$/, "/index.html").slice(BASE.length));
      return host === "localhost" && existsSync(path) ? route.fulfill({ path }) : route.abort();
    });
    return page;
  }

  for (const width of [1280, 390]) {
    it(`the search leads to a page at a width of ${width} pixels`, async () => {
      const page = await openTab(width, true);
      const problems: string[] = [];
      page.on("pageerror", (error) => problems.push(error.message));
      page.on("console", (message) => message.type() === "error" && problems.push(message.text()));
      await page.goto(`http://localhost${BASE}`);
      await page.waitForFunction('document.querySelector("#app").__vue_app__ !== undefined');
      await page.getByRole("button", { name: "Search" }).click();
      await page.getByRole("searchbox").fill("brute force");
      await page.locator('.results a[href*="guides/login"]').first().click();
      await page.getByRole("heading", { level: 1, name: /login/i }).waitFor();
      await page.close();
      assert.deepEqual(problems, []);
    });
  }

  it("the search finds the allow and deny lists by their other names", async () => {
    const page = await openTab(1280, true);
    await page.goto(`http://localhost${BASE}`);
    await page.waitForFunction('document.querySelector("#app").__vue_app__ !== undefined');
    await page.getByRole("button", { name: "Search" }).click();

    const result = page.locator('.results a[href$="reference/rules.html#allow-and-deny-lists"]');
    for (const word of ["allowlist", "whitelist", "blocklist"]) {
      await page.getByRole("searchbox").fill(word);
      await result.waitFor();
      await page.getByRole("searchbox").fill("");
      await result.waitFor({ state: "detached" });
    }
    await page.close();
  });

  it("no page is wider than a phone's screen", async () => {
    const page = await openTab(390, false);
    const tooWide: string[] = [];
    // All pages have the same style sheets. Replacing only the body loads them once.
    await page.goto(`http://localhost${BASE}`);
    for (const file of HTML_FILES) {
      const width = await page.evaluate(
        async ({ path, html }) => {
          history.replaceState(null, "", path);
          document.body = new DOMParser().parseFromString(html, "text/html").body;
          await Promise.allSettled(Array.from(document.images, (image) => image.decode()));
          return document.documentElement.scrollWidth;
        },
        { path: BASE + file, html: read(file) },
      );
      if (width > 390) {
        tooWide.push(file);
      }
    }
    assert.deepEqual(tooWide, []);
  });
});
