/** Serving the dashboard's files: when and where they are available, and their security headers. */

import { env } from "cloudflare:workers";
import { describe, expect, it, vi } from "vitest";
import { serializeResponse } from "./black-box.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const ADMIN_TOKEN = "correct horse battery staple";
const RULES = { test: createRule() };

describe("with a token and the ASSETS binding, the dashboard", () => {
  it("is served under the API prefix, and links to its files with relative URLs", async () => {
    const worker = await freshWorker({ RULES, ADMIN_TOKEN });
    const page = await worker.fetch("/_onecount/live/");
    expect([page.status, page.headers.get("Content-Type")]).toEqual([200, "text/html; charset=utf-8"]);
    const text = await page.text();
    const files = Array.from(text.matchAll(/(?:src|href)="([^"]+)"/g), ([, file = ""]) => file);
    expect(files.length).toBeGreaterThan(2);
    for (const file of new Set(files)) {
      expect(file).toMatch(/^\.\/[\w.-]+$/);
      expect([file, (await worker.fetch(`/_onecount/live/${file.slice(2)}`)).status]).toEqual([file, 200]);
    }
  });

  it("is served without a token and without calls to Durable Objects, because its files contain no data", async () => {
    const worker = await freshWorker({ RULES, ADMIN_TOKEN });
    expect((await worker.fetch("/_onecount/live/page.js")).status).toBe(200);
    expect([worker.ownerCalls(), worker.hubCalls()]).toEqual([0, 0]);
  });

  it("is also served if only VIEW_TOKEN is set, which gives read-only access", async () => {
    const worker = await freshWorker({ RULES, ADMIN_TOKEN: undefined, VIEW_TOKEN: ADMIN_TOKEN });
    expect((await worker.fetch("/_onecount/live/")).status).toBe(200);
    const headers = { Authorization: `Bearer ${ADMIN_TOKEN}` };
    expect((await worker.fetch("/_onecount/v1/rules", { headers })).status).toBe(200);
    const command = { method: "POST", headers, body: '{"rule":"test","key":"a"}' };
    expect((await worker.fetch("/_onecount/v1/unblock", command)).status).toBe(403);
  });

  it("has a Content-Security-Policy that forbids external resources and framing", async () => {
    const worker = await freshWorker({ RULES, ADMIN_TOKEN });
    for (const file of ["", "page.js", "page.css", "icon.svg"]) {
      const { headers } = await worker.fetch(`/_onecount/live/${file}`);
      const policy = headers.get("Content-Security-Policy") ?? "";
      expect(policy).toContain("default-src 'none'");
      expect(policy).toContain("frame-ancestors 'none'");
      expect(policy).not.toMatch(/unsafe|https?:|\*/);
      expect(headers.get("X-Content-Type-Options")).toBe("nosniff");
    }
  });

  it("is sandboxed in an opaque origin, from which CORS allows calls to the API", async () => {
    const worker = await freshWorker({ RULES, ADMIN_TOKEN });
    const { headers } = await worker.fetch("/_onecount/live/");
    const policy = headers.get("Content-Security-Policy") ?? "";
    expect(/sandbox ([\w -]+)/.exec(policy)?.[1]).toBe("allow-scripts allow-forms allow-downloads");
    // Browsers refuse to show a sandboxed page that has this header.
    expect(headers.get("Cross-Origin-Opener-Policy")).toBeNull();
    const preflightHeaders = { Origin: "null", "Access-Control-Request-Method": "PUT" };
    const preflights = await Promise.all(
      ["/v1/live", "/v1/rules/test", "/nothing"].map((path) =>
        worker.fetch(`/_onecount${path}`, { method: "OPTIONS", headers: preflightHeaders }),
      ),
    );
    for (const { status, headers: received } of preflights) {
      expect([status, received.get("Access-Control-Allow-Origin")]).toEqual([204, "*"]);
      expect(received.get("Access-Control-Allow-Methods")).toContain("PUT");
      expect(received.get("Access-Control-Allow-Headers")).toBe("Authorization");
      expect(received.get("Access-Control-Allow-Credentials")).toBeNull();
    }
    for (const token of [ADMIN_TOKEN, "wrong"]) {
      const response = await worker.fetch("/_onecount/v1/rules", {
        headers: { Authorization: `Bearer ${token}` },
      });
      expect(response.headers.get("Access-Control-Allow-Origin")).toBe("*");
    }
  });

  it("responds with 304 if the ETag matches", async () => {
    const worker = await freshWorker({ RULES, ADMIN_TOKEN });
    const first = await worker.fetch("/_onecount/live/page.js");
    const headers = { "If-None-Match": first.headers.get("ETag") ?? "" };
    expect(first.headers.get("Cache-Control")).toBe("no-cache");
    expect((await worker.fetch("/_onecount/live/page.js", { headers })).status).toBe(304);
  });

  it("redirects from its path without the trailing slash", async () => {
    const worker = await freshWorker({ RULES, ADMIN_TOKEN, API_PREFIX: "/x" });
    const response = await worker.fetch("/x/live");
    expect([response.status, response.headers.get("Location")]).toEqual([308, "http://localhost/x/live/"]);
    expect((await worker.fetch("/x/live/")).status).toBe(200);
  });

  it("shadows no path of the origin, and is not served with an empty API prefix", async () => {
    const ORIGIN = { fetch: async () => new Response("origin") };
    const worker = await freshWorker({ RULES, ADMIN_TOKEN, ORIGIN });
    for (const path of ["/", "/page.js", "/index.html", "/live/", "/_onecountx/live/"]) {
      expect([path, await (await worker.fetch(path)).text()]).toEqual([path, "origin"]);
    }
    const bare = await freshWorker({ RULES, ADMIN_TOKEN, ORIGIN, API_PREFIX: "" });
    for (const path of ["/live", "/live/", "/live/page.js"]) {
      expect([path, await (await bare.fetch(path)).text()]).toEqual([path, "origin"]);
    }
  });
});

describe("the dashboard is not served", () => {
  it.each([
    ["no token is set", { ADMIN_TOKEN: undefined }],
    ["a blank token is set", { ADMIN_TOKEN: " " }],
    ["ASSETS is not bound", { ADMIN_TOKEN, ASSETS: undefined }],
  ])("if %s: its paths respond like an unknown path", async (_why, overrides) => {
    const worker = await freshWorker({ RULES, ...overrides });
    const notFound = await serializeResponse(await worker.fetch("/_onecount/nothing"));
    for (const path of ["/live", "/live/", "/live/page.js", "/live/index.html"]) {
      expect([path, await serializeResponse(await worker.fetch(`/_onecount${path}`))]).toEqual([
        path,
        notFound,
      ]);
    }
  });

  it("without ASSETS, and then the API sends no CORS headers", async () => {
    const worker = await freshWorker({ RULES, ADMIN_TOKEN, ASSETS: undefined });
    const headers = { Authorization: `Bearer ${ADMIN_TOKEN}`, "Access-Control-Request-Method": "GET" };
    for (const method of ["GET", "OPTIONS"]) {
      const response = await worker.fetch("/_onecount/v1/rules", { method, headers });
      expect([response.status, response.headers.get("Access-Control-Allow-Origin")]).toEqual([
        method === "GET" ? 200 : 404,
        null,
      ]);
    }
  });

  it("while ASSETS is unreachable", async () => {
    vi.spyOn(console, "error").mockImplementation(() => undefined);
    const ASSETS = { fetch: () => Promise.reject(new Error("unreachable")) };
    const worker = await freshWorker({ RULES, ADMIN_TOKEN, ASSETS });
    const notFound = await serializeResponse(await worker.fetch("/_onecount/nothing"));
    expect(await serializeResponse(await worker.fetch("/_onecount/live/"))).toEqual(notFound);
  });

  it("for an unknown file, a path traversal or a POST", async () => {
    expect(env.ASSETS).toBeDefined();
    const worker = await freshWorker({ RULES, ADMIN_TOKEN });
    const notFound = await serializeResponse(await worker.fetch("/_onecount/nothing"));
    for (const path of ["/live/none.js", "/live/../page.js", "/live//page.js", "/live/%2e%2e/page.js"]) {
      expect([path, await serializeResponse(await worker.fetch(`/_onecount${path}`))]).toEqual([
        path,
        notFound,
      ]);
    }
    expect(await serializeResponse(await worker.fetch("/_onecount/live/", { method: "POST" }))).toEqual(
      notFound,
    );
  });
});
