/** `check` and `init` in a Worker that has a binding named ANALYTICS. */
import { beforeEach, expect, it } from "vitest";
import { enterProject, type Files, write } from "../../../temp-project.ts";
import { init } from "../../init/run-init.ts";
import { check } from "../run-check.ts";

beforeEach(enterProject);

const SHOP = { name: "shop", main: "index.ts", compatibility_date: "2026-01-01" };
const DATASET = { analytics_engine_datasets: [{ binding: "ANALYTICS", dataset: "sales" }] };
const OWN_USE = "const track = (env) => env.ANALYTICS.writeDataPoint({});";
const ADVICE = 'WRITE_ANALYTICS to "false"';

const createProject = (entry: string, code: string, vars = {}, bindings: object = DATASET): Files => ({
  "wrangler.json": {
    ...SHOP,
    ...bindings,
    vars: { RULES: { api: { limit: 100, window: "1m" } }, ...vars },
    migrations: [{ tag: "v1", new_sqlite_classes: ["KeyOwner"] }],
  },
  "index.ts": `import { createLimiter } from "${entry}"; export { KeyOwner } from "${entry}";
    export default createLimiter().protect(app, "api"); ${code}`,
});

it.each([
  ["onecount", OWN_USE],
  ["onecount", "const track = ({ ANALYTICS: sales }) => sales.writeDataPoint({});"],
  ["onecount/core", `import { api, apiObjects } from "onecount/api"; ${OWN_USE}`],
])("check warns if both %s and the application write to the dataset: %s", (entry, code) => {
  expect(JSON.parse(check(createProject(entry, code), "--json").stdout).warnings).toMatchObject([
    { kind: "shared-dataset", text: expect.stringContaining(ADVICE) },
  ]);
});

it("check has only a note if the code does not use the binding", () => {
  const project = createProject("onecount", "interface Env { ANALYTICS: AnalyticsEngineDataset }");
  const { warnings, notes } = JSON.parse(check(project, "--json").stdout);
  expect([warnings, notes.join()]).toEqual([[], expect.stringContaining(ADVICE)]);
});

it.each([
  ["onecount", OWN_USE, { WRITE_ANALYTICS: "false" }],
  ["onecount", OWN_USE, { WRITE_ANALYTICS: true }],
  ["onecount/core", OWN_USE, {}],
  ["onecount/core", "", { WRITE_ANALYTICS: "false" }],
])("check is silent with %s, '%s' and %j", (entry, code, vars) => {
  const { status, stdout, stderr } = check(createProject(entry, code, vars), "--strict");
  expect([status, stdout + stderr]).toEqual([0, expect.not.stringContaining("ANALYTICS")]);
});

it("check accepts another kind of binding under that name once writing is turned off", () => {
  const service = { services: [{ binding: "ANALYTICS", service: "statistics" }] };
  expect(check(createProject("onecount", "", {}, service)).stderr).toContain(ADVICE);
  expect(check(createProject("onecount", "", { WRITE_ANALYTICS: "false" }, service)).status).toBe(0);
});

it("init says when Onecount writes to the dataset", async () => {
  write({ "wrangler.json": { ...SHOP, ...DATASET }, "index.ts": "export default { fetch() {} };" });
  expect(await init("--dry-run")).toMatchObject({ status: 0, stderr: expect.stringContaining(ADVICE) });
});
