/** `onecount check` warns about a Worker that shares its Durable Objects, and would be missing from the dashboard. */

import { beforeEach, expect, it } from "vitest";
import type { CheckReport } from "../../../../../cli/check/check.ts";
import { enterProject, type Files } from "../../../temp-project.ts";
import { check } from "../run-check.ts";

beforeEach(enterProject);

const CODE = 'import { createLimiter } from "onecount";\nexport default createLimiter().protect(app);\n';
const CORE = CODE.replace("onecount", "onecount/core");
const EXPORT = 'export { KeyOwner } from "onecount";\n';

const bindTo = (script_name: string) => ({
  durable_objects: { bindings: [{ name: "KEY_OWNER", class_name: "KeyOwner", script_name }] },
});
const OWN_OBJECTS = { migrations: [{ tag: "v1", new_sqlite_classes: ["KeyOwner"] }] };
const SHARED = bindTo("shop");
const STORED_TOKEN = { secrets_store_secrets: [{ binding: "VIEW_TOKEN", store_id: "a", secret_name: "b" }] };

function listWarnings(config: object, code: string, files: Files = {}): readonly string[] {
  const project = {
    "wrangler.json": {
      name: "blog",
      main: "src/index.ts",
      compatibility_date: "2026-01-01",
      vars: { RULES: { api: { match: { path: "/**" }, limit: 100, window: "1m" } } },
      ...config,
    },
    "src/index.ts": code,
    ...files,
  };
  const { ok, warnings }: CheckReport = JSON.parse(check(project, "--json").stdout);
  expect(ok).toBe(true);
  return warnings.map(({ kind }) => kind);
}

it.each<[string, object, string, Files?]>([
  ["uses another Worker's objects", SHARED, CODE],
  [
    "has the objects of another Worker",
    OWN_OBJECTS,
    CODE + EXPORT,
    { "admin/wrangler.json": bindTo("blog") },
  ],
])("warns about a Worker without a token that %s", (_, ...project) => {
  expect(listWarnings(...project)).toEqual(["unreported-metrics"]);
});

it.each<[string, object, string, Files?]>([
  ["does not share its objects", OWN_OBJECTS, CODE + EXPORT],
  ["requires VIEW_TOKEN", { ...SHARED, secrets: { required: ["VIEW_TOKEN"] } }, CODE],
  ["binds a dataset", { ...SHARED, analytics_engine_datasets: [{ binding: "ANALYTICS" }] }, CODE],
  ["serves the HTTP API", SHARED, `import { api } from "onecount/api";\n${CODE}`],
  ["has no metrics", SHARED, CORE],
  [
    "adds metrics to the core, and has a token from the Secrets Store",
    { ...SHARED, ...STORED_TOKEN },
    `import { metrics } from "onecount/metrics";\n${CORE}`,
  ],
  [
    "has a second Worker only for its objects",
    SHARED,
    CODE,
    { "limiter-objects/wrangler.json": { name: "shop", ...OWN_OBJECTS } },
  ],
])("does not warn about a Worker that %s", (_, ...project) => {
  expect(listWarnings(...project)).toEqual([]);
});
