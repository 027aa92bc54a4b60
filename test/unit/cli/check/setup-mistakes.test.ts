/** `check` fails for each mistake that would stop the Worker at startup, or keep it from its Durable Objects. */
import { beforeEach, expect, it } from "vitest";
import { enterProject } from "../../temp-project.ts";
import { check } from "./run-check.ts";

beforeEach(enterProject);

const API = { match: { path: "/**" }, limit: 100, window: "1m" };
const COMPUTED = '{ rules: { api: { match: { path: "/**" }, limit: Number(LIMIT), window: "1m" } } }';

const checkProject = (settings: object, options = "") =>
  check({
    "wrangler.json": JSON.stringify({
      name: "shop",
      main: "index.js",
      compatibility_date: "2026-10-06",
      exports: { KeyOwner: { type: "durable-object", storage: "sqlite" } },
      vars: { RULES: { api: API } },
      ...settings,
    }),
    "index.js": `import { createLimiter } from "onecount"; export { KeyOwner } from "onecount";
export default createLimiter(${options}).protect({ fetch() {} });`,
  });

it.each<[string, object, string, string?]>([
  ["KeyOwner is not declared", { exports: undefined }, "KeyOwner"],
  ["JURISDICTION is misspelled", { vars: { RULES: { api: API }, JURISDICTION: "europe" } }, "JURISDICTION"],
  ["KEY_SECRET is a list", { vars: { RULES: { api: API }, KEY_SECRET: ["a"] } }, "KEY_SECRET"],
  ["there are no rules", { vars: {} }, "RULES"],
  ["RULES is not valid JSON", { vars: { RULES: '{ "api": ' } }, "RULES", COMPUTED],
  ["a field is misspelled", { vars: { RULES: { api: { ...API, blok_for: "1h" } } } }, "blok_for"],
  ["a field is missing", { vars: { RULES: { api: { ...API, window: undefined } } } }, "window"],
  ["a change of a computed rule has a typo", { vars: { RULES: { api: { limt: 5 } } } }, "limt", COMPUTED],
])("fails if %s", (_mistake, settings, subject, options = "") => {
  expect(checkProject(settings, options)).toMatchObject({
    status: 1,
    stderr: expect.stringContaining(subject),
  });
});

it("passes without these mistakes", () => {
  expect(checkProject({}).status).toBe(0);
  expect(checkProject({ vars: { RULES: { api: { burst: 5 } } } }, COMPUTED).status).toBe(0);
});
