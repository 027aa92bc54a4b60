/** The limiter's CORS headers and those of a router's middleware never add up to a wider permission. */
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { runWorkers, type Workers } from "../cluster/workers.ts";
import { closePages, describeInBrowser, newContext, serveHtml, useBrowser } from "./browser.ts";

const main = JSON.stringify(join(import.meta.dirname, "../fixtures/cors-worker.js"));
const code = `export * from ${main};\nexport { default } from ${main};\n`;
const SETUPS = ["hono-before", "hono-after", "hono-around", "itty-before", "itty-after"];
const PATHS = SETUPS.flatMap((setup) => ["default", "returned", "thrown"].map((kind) => `${setup}/${kind}`));

let workers: Workers;
let app: Awaited<ReturnType<typeof serveHtml>>;
let other: typeof app;
useBrowser();
beforeAll(async () => {
  [app, other] = [await serveHtml("<!doctype html>"), await serveHtml("<!doctype html>")];
  const APP = `http://localhost:${app.port}`;
  workers = await runWorkers({
    unlisted: { code, variables: { APP } },
    listed: { code, variables: { APP, CORS_ORIGINS: APP } },
  });
});
afterEach(closePages);
afterAll(async () => {
  await workers?.stop();
  app?.stop();
  other?.stop();
});

/** Returns the paths at which a page on `host` can read the rejection of a request with credentials. */
async function listReadable(host: string, worker: "listed" | "unlisted"): Promise<readonly string[]> {
  const page = await (await newContext()).newPage();
  await page.goto(`http://${host}/`);
  const statuses = await page.evaluate(
    (urls) =>
      Promise.all(
        urls.map((url) =>
          fetch(url, { credentials: "include" }).then(
            ({ status }) => status,
            () => 0,
          ),
        ),
      ),
    PATHS.map((path) => `${workers.urls[worker]}/${path}`),
  );
  expect(statuses.filter((status) => status !== 0 && status !== 429)).toEqual([]);
  return PATHS.filter((_, index) => statuses[index] === 429);
}

describeInBrowser("the rejection of a request with credentials", () => {
  it("is closed to another site", async () => {
    expect(await listReadable(`localhost:${other.port}`, "unlisted")).toEqual([]);
  });

  it("is closed to another origin of the same site if the application wrote it, or if Hono's cors() came first", async () => {
    expect(await listReadable(`127.0.0.1:${other.port}`, "unlisted")).toEqual(
      SETUPS.slice(1).map((setup) => `${setup}/default`),
    );
  });

  it("is open to the origin that an earlier cors() of Hono allows", async () => {
    expect(await listReadable(`localhost:${app.port}`, "unlisted")).toEqual(
      PATHS.filter((path) => /^hono-(before|around)/.test(path)),
    );
  });

  it("is open only to the origins in CORS_ORIGINS, if that is set", async () => {
    expect(await listReadable(`localhost:${app.port}`, "listed")).toEqual(PATHS);
    for (const host of ["localhost", "127.0.0.1"]) {
      expect(await listReadable(`${host}:${other.port}`, "listed")).toEqual([]);
    }
  });
});
