/** The dashboard in a zone with Cloudflare's Rocket Loader, which the dashboard's Trusted Types policy does not allow to run. */
import { afterEach, expect, it, onTestFinished } from "vitest";
import { closePages, describeInBrowser, openPage, useBrowser } from "./browser.ts";
import { startDeployedWorker, toSpecifier } from "./deployed-worker.ts";

const TOKEN = "correct horse battery staple";

/** Rocket Loader disables each script by changing its type, unless it has `data-cfasync="false"` before its `src`. */
const ZONE = `
import worker from ${toSpecifier("worker/index.ts")};
export * from ${toSpecifier("worker/index.ts")};
const UNMARKED = /<script(?![^>]*data-cfasync="false"[^>]* src=)([^>]*)type="/g;
export default {
  async fetch(request, env, ctx) {
    const response = await worker.fetch(request, env, ctx);
    if (!response.headers.get("content-type")?.includes("html")) return response;
    return new Response((await response.text()).replace(UNMARKED, '<script$1type="later-'), response);
  },
};`;

useBrowser();
afterEach(closePages);

describeInBrowser("a zone with Rocket Loader", () => {
  it("loads the dashboard", async () => {
    const worker = await startDeployedWorker(TOKEN, {}, undefined, false, ZONE);
    onTestFinished(() => worker.stop());
    const { page, problems } = await openPage(`${worker.url}/_onecount/live/`);
    expect(await page.locator('script[type^="later-"]').count()).toBe(0);

    await page.fill("#token", TOKEN);
    await page.keyboard.press("Enter");
    await page.waitForSelector('#status[data-kind="live"]');
    expect(problems).toEqual([]);
  });
});
