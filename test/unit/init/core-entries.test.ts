/** The CLI in projects that use `onecount/core`. */
import { expect, it } from "vitest";
import { findRuleOptions } from "../../../cli/ids/rule-options.ts";
import { editEntry } from "../../../cli/init/entry-edit.ts";
import { enterProject, write } from "../project.ts";

const IMPORT = 'import { createKeyOwner, withRateLimit } from "onecount/core";\n';
const HANDLER = "export default withRateLimit({ fetch() {} });\n";

it.each(["onecount/hono", "onecount/core/hono", "onecount/core/itty"])(
  "ids finds rules that are passed to %s",
  (entry) => {
    enterProject();
    write({
      "limit.ts": `import * as limits from "${entry}";\nimport { rules } from "./rules.ts";\nlimits.rateLimiter({ rules });\n`,
    });
    expect(findRuleOptions({ modules: ["limit.ts"], files: [] })).toMatchObject([
      { module: "limit.ts", isFile: false },
    ]);
  },
);

it("init does not export KeyOwner again if it is a constant", () => {
  const text = `${IMPORT}export const KeyOwner = createKeyOwner([]);\n${HANDLER}`;
  expect(editEntry("index.ts", text, ["KeyOwner"], false)).toEqual({ text });
});

it("init takes a missing class from the core", () => {
  expect(editEntry("index.ts", IMPORT + HANDLER, ["KeyOwner"], false)).toEqual({
    text: `${IMPORT}export { KeyOwner } from "onecount/core";\n${HANDLER}`,
  });
});

it("init does not guess the plug-ins of a missing RegionHub", () => {
  const text = `${IMPORT}export class KeyOwner extends createKeyOwner([usageObjects]) {}\n${HANDLER}`;
  expect(editEntry("index.ts", text, ["KeyOwner", "RegionHub"], false)).toEqual({
    problem: expect.stringContaining("createRegionHub"),
  });
});
