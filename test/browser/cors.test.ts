import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { closePages, describeInBrowser, newContext, serveHtml, useBrowser } from "./browser.ts";
import { type DeployedWorker, startDeployedWorker } from "./deployed-worker.ts";

/** An API that lets pages of all origins in, and says nothing of quotas. */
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

const RULE = { limit: 2, threshold: 1, lease: 0, window: "30d", algorithm: "fixed-window" };
const PATHS = ["plain", "asked", "credentials", "stranger"];
const RULES = PATHS.map((name) => ({ ...RULE, name, match: { path: `/${name}/**` } }));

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

/** What a script gets of three requests, each for another page below a path, sent by a page of that host. */
async function seen(host: string, path: string, init: Init): Promise<readonly unknown[]> {
  const page = await (await newContext()).newPage();
  await page.goto(`http://${host}:${pages.port}/`);
  const send = async ({ url, init }: { url: string; init: Init }) => {
    const answers: unknown[] = [];
    for (let sent = 0; sent < 3; sent += 1)
      answers.push(
        // Browsers ask once for a URL, and then not for some seconds.
        await fetch(`${url}/${sent}`, init).then(
          async (response) => ({
            status: response.status,
            left: /r=(\d+)/.exec(response.headers.get("RateLimit") ?? "")?.[1],
            waits: Number(response.headers.get("Retry-After")) > 0,
            title: ((await response.json()) as { title?: string }).title,
          }),
          (error) => String(error),
        ),
      );
    return answers;
  };
  return page.evaluate(send, { url: `${api.url}/${path}`, init });
}

const READ = [
  { status: 200, left: "1", waits: false, title: undefined },
  { status: 200, left: "0", waits: false, title: undefined },
  { status: 429, left: "0", waits: true, title: "Quota exceeded" },
];

describeInBrowser("a script of another origin", () => {
  it("reads quotas and the denial", async () => {
    expect(await seen("localhost", "plain", {})).toEqual(READ);
  });

  it("reads them where the browser asks first, and that takes none of its quota", async () => {
    expect(await seen("localhost", "asked", { method: "PUT", headers: { "X-Mine": "1" } })).toEqual(READ);
  });

  it("reads them with credentials from the same site", async () => {
    expect(await seen("127.0.0.1", "credentials", { credentials: "include" })).toEqual(READ);
  });

  it("of another site learns nothing of what a visitor's credentials have left", async () => {
    expect(await seen("localhost", "stranger", { credentials: "include" })).toEqual([
      ...READ.slice(0, 2),
      "TypeError: Failed to fetch",
    ]);
  });
});
