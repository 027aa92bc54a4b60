/** `onecount check` names the top-level rules that an environment lacks. */
import { beforeEach, expect, it } from "vitest";
import type { CheckReport } from "../../../../../cli/check/check.ts";
import { enterProject } from "../../../temp-project.ts";
import { BINDINGS, check, MIGRATIONS } from "../run-check.ts";

beforeEach(enterProject);

const OBJECTS = { durable_objects: { bindings: BINDINGS }, migrations: MIGRATIONS };
const api = { match: { path: "/api/*" }, limit: 100, window: "1m" };
const login = { match: { path: "/login" }, limit: 5, window: "15m" };

function listNotes(stagingRules: object, args: readonly string[] = [], rulesInCode = {}): readonly string[] {
  const staging = { ...OBJECTS, vars: { RULES: stagingRules } };
  const files = {
    "wrangler.json": { main: "index.ts", ...OBJECTS, vars: { RULES: { api, login } }, env: { staging } },
    "index.ts": `import { createLimiter } from "onecount";
      export { KeyOwner, RegionHub } from "onecount";
      export default createLimiter({ rules: ${JSON.stringify(rulesInCode)} }).protect(app);`,
  };
  const report: CheckReport = JSON.parse(check(files, "--json", ...args).stdout);
  return report.notes.filter((note) => note.includes("lacks"));
}

it.each([[[]], [["--env", "staging"]]])(
  "names a rule that staging does not repeat, with the arguments %j",
  (args) => {
    expect(listNotes({ api }, args)).toEqual([
      expect.stringContaining('the environment "staging" lacks the top-level rule "login"'),
    ]);
  },
);

it("has no note if the environment has every rule, from RULES or from code", () => {
  expect(listNotes({ api, login })).toEqual([]);
  expect(listNotes({ api }, [], { login })).toEqual([]);
});

it("has no note while the environment's rules are invalid", () => {
  expect(listNotes({ api, login: { ...login, limit: -1 } })).toEqual([]);
});
