/** A misspelled parameter must not silently select other data. */
import { expect, it } from "vitest";
import { knownRoutes } from "../../plugins/api/routes.ts";
import { freshBinding } from "./fresh-api.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const ADMIN_TOKEN = "0123456789abcdef0123456789abcdef";
const headers = { Authorization: `Bearer ${ADMIN_TOKEN}` };
const RULES = { test: createRule({ usage: true }) };

it("every route under /v1 refuses an unknown query parameter", async () => {
  const worker = await freshWorker({ RULES, ADMIN_TOKEN });
  for (const route of knownRoutes.filter((route) => route.includes(" /v1/"))) {
    const [method = "", path = ""] = route.split(" ");
    const response = await worker.fetch(`/_onecount${path}?form=2026-11-01`, { method, headers });
    const detail = expect.stringContaining('unknown query parameter "form"');
    expect([route, response.status, await response.json()]).toMatchObject([route, 400, { detail }]);
  }
});

it.each([
  ["rules?_=123", 200],
  ["rules?1798345", 200],
  ["blocks?t=1798345&cacheBust=x", 200],
  ["usage?rule=test&_=123", 200],
  ["usage?rule=test&t=2026-11-01", 400],
  ["rules?_=123&detail", 400],
])("a cache buster is ignored, but a misspelling is not: %s gets %i", async (path, status) => {
  const worker = await freshWorker({ RULES, ADMIN_TOKEN });
  expect((await worker.fetch(`/_onecount/v1/${path}`, { headers })).status).toBe(status);
});

it.each(["/healthz", "/metrics"])("%s accepts a monitor's own parameter", async (path) => {
  const worker = await freshWorker({ RULES, ADMIN_TOKEN });
  expect((await worker.fetch(`/_onecount${path}?nocache=1798345`, { headers })).status).toBe(200);
});

it("a usage query with a misspelled field is refused, and the error lists the fields", async () => {
  const worker = await freshWorker({ RULES, ADMIN_TOKEN });
  const query = { rule: "test", form: "2026-11-01" };
  const detail = expect.stringMatching(/"form"; expected one of .*from, to/);
  for (const response of [
    await worker.fetch(`/_onecount/v1/usage?${new URLSearchParams(query)}`, { headers }),
    await worker.fetch("/_onecount/v1/usage", { method: "POST", headers, body: JSON.stringify(query) }),
  ]) {
    expect([response.status, await response.json()]).toMatchObject([400, { detail }]);
  }
  await expect((await freshBinding({ RULES })).usage(query)).rejects.toMatchObject({ message: detail });
});
