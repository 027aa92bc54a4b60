import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { closePages, describeInBrowser, newContext, serveHtml, useBrowser } from "./browser.ts";
import { type DeployedWorker, startDeployedWorker } from "./deployed-worker.ts";

/** An API that allows all origins, and sets no quota headers itself. */
const API = `
export default {
  fetch(request) {
    const headers = {
      "Access-Control-Allow-Origin": request.headers.get("Origin") ?? "*",
      "Access-Control-Allow-Credentials": "true",
    };
    if (request.method !== "OPTIONS") return Response.json({ seen: request.method }, { headers });
    const allowed = { "Access-Control-Allow-Methods": "PUT", "Access-Control-Allow-Headers": "X-Mine" };
    return new Response(null, { status: 204, headers: { ...headers, ...allowed } });
  },
};`;

const RULE = { limit: 2, threshold: 1, lease: 0, window: "30d", algorithm: "fixed-window", deadline: "10s" };
const PATHS = ["plain", "preflight", "credentials", "cross-site"];
const RULES = Object.fromEntries(PATHS.map((name) => [name, { ...RULE, match: { path: `/${name}/**` } }]));

let api: DeployedWorker;
let pages: Awaited<ReturnType<typeof serveHtml>>;
useBrowser();
beforeAll(async () => {
  pages = await serveHtml("<!doctype html>");
  api = await startDeployedWorker("", { RULES }, API);
});
afterEach(closePages);
afterAll(async () => {
  await api?.stop();
  pages?.stop();
});

type Init = Pick<RequestInit, "method" | "credentials"> & { readonly headers?: Record<string, string> };

/** Sends three requests to different URLs under `path` from a page on `host`, and returns what the script can read. */
async function fetchFromPage(host: string, path: string, init: Init): Promise<readonly unknown[]> {
  const page = await (await newContext()).newPage();
  await page.goto(`http://${host}:${pages.port}/`);
  const send = async ({ url, init }: { url: string; init: Init }) => {
    const results: unknown[] = [];
    for (let sent = 0; sent < 3; sent += 1) {
      results.push(
        // Browsers cache a preflight for each URL for a few seconds.
        await fetch(`${url}/${sent}`, init).then(
          async (response) => ({
            status: response.status,
            remaining: /r=(\d+)/.exec(response.headers.get("RateLimit") ?? "")?.[1],
            hasRetryAfter: Number(response.headers.get("Retry-After")) > 0,
            title: ((await response.json()) as { title?: string }).title,
          }),
          (error) => String(error),
        ),
      );
    }
    return results;
  };
  return page.evaluate(send, { url: `${api.url}/${path}`, init });
}

const EXPECTED = [
  { status: 200, remaining: "1", hasRetryAfter: false, title: undefined },
  { status: 200, remaining: "0", hasRetryAfter: false, title: undefined },
  { status: 429, remaining: "0", hasRetryAfter: true, title: "Quota exceeded" },
];

describeInBrowser("a cross-origin script", () => {
  it("can read the quota headers and the rejection", async () => {
    expect(await fetchFromPage("localhost", "plain", {})).toEqual(EXPECTED);
  });

  it("can read them after a preflight, which uses none of its quota", async () => {
    expect(
      await fetchFromPage("localhost", "preflight", { method: "PUT", headers: { "X-Mine": "1" } }),
    ).toEqual(EXPECTED);
  });

  it("can read them with credentials if it is on the same site", async () => {
    expect(await fetchFromPage("127.0.0.1", "credentials", { credentials: "include" })).toEqual(EXPECTED);
  });

  it("on another site cannot read the rejection of a request with credentials", async () => {
    expect(await fetchFromPage("localhost", "cross-site", { credentials: "include" })).toEqual([
      ...EXPECTED.slice(0, 2),
      "TypeError: Failed to fetch",
    ]);
  });
});
