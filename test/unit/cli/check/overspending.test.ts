/** `onecount check` warns about quotas that a client can exceed by far. */
import { beforeEach, expect, it } from "vitest";
import type { CheckReport } from "../../../../cli/check/check.ts";
import { enterProject } from "../../temp-project.ts";
import { BINDINGS, check, MIGRATIONS } from "./run-check.ts";

beforeEach(enterProject);

function listWarnings(fields: object, handler = 'limiter.protect(app, "api")'): readonly string[] {
  const rules = { api: { limit: 100_000, window: "day", ...fields } };
  const files = {
    "wrangler.json": { main: "index.ts", durable_objects: { bindings: BINDINGS }, migrations: MIGRATIONS },
    "index.ts": `import { createLimiter } from "onecount";
      export { KeyOwner, RegionHub } from "onecount";
      const limiter = createLimiter({ rules: ${JSON.stringify(rules).replaceAll(/"(\w+)":/g, "$1: ")} });
      export default ${handler};`,
  };
  const report: CheckReport = JSON.parse(check(files, "--json").stdout);
  expect(report.problems).toEqual([]);
  return report.warnings.map(({ kind }) => kind);
}

const COST = { by: "response-json:usage.total_tokens", max: 8_000 };

it.each([
  ["quota-inexact", { window: "30d" }],
  ["quota-inexact", { window: "week", threshold: 2 }],
  ["quota-inexact", { window: "month", threshold: 50 }],
])("reports %s for %j", (kind, fields) => {
  expect(listWarnings(fields)).toEqual([kind]);
});

it.each([
  { window: "month" },
  { window: "1d" },
  { window: "30d", exact: true },
  { window: "30d", exact: false },
  { window: "month", threshold: 50, exact: false },
  { window: "30d", mode: "shadow" },
  { cost: COST },
])("accepts %j", (fields) => {
  expect(listWarnings(fields)).toEqual([]);
});

const ATTEMPT = 'limiter.attempt({ api: "ann" }, work, { failed })';

it.each([
  [[], { window: "30d" }, ATTEMPT],
  [["quota-inexact"], { window: "30d", threshold: 50 }, ATTEMPT],
  [["quota-inexact"], { window: "30d" }, `${ATTEMPT} && limiter.limit("api", "ann")`],
])("reports %j for %j in %s", (kinds, fields, call) => {
  expect(listWarnings(fields, `{ fetch: () => ${call} }`)).toEqual(kinds);
});
