/** The rules check and Wrangler say the same of a configuration, and what the check says to add makes both content. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { pasted } from "../unit/check/pasted.ts";
import { bin, onecount, projectOf, type Ran, run } from "./tools.ts";

const CODE = `import { withRateLimit } from "onecount";
export { KeyOwner, RegionHub } from "onecount";
export default withRateLimit({ fetch: () => new Response("hello") });
`;

const owner = { type: "durable-object", storage: "sqlite" };
const bindings = [
  { name: "KEY_OWNER", class_name: "KeyOwner" },
  { name: "REGION_HUB", class_name: "RegionHub" },
];
const migrations = [{ tag: "v1", new_sqlite_classes: ["KeyOwner", "RegionHub"] }];
const elsewhere = bindings.map((binding) => ({ ...binding, script_name: "limits" }));
const shop = {
  name: "shop",
  main: "index.ts",
  compatibility_date: "2026-01-01",
  vars: { RULES: [{ name: "all", limit: 5, window: "1m" }] },
};

const checked = (folder: string): Promise<Ran> => onecount(folder, "check");
const deployed = (folder: string): Promise<Ran> => run(folder, bin("wrangler"), "deploy", "--dry-run");

/** Runs both over a project of its own. */
async function verdicts(name: string, more: object, code = CODE): Promise<readonly [Ran, Ran]> {
  const files = { "wrangler.jsonc": JSON.stringify({ ...shop, ...more }), "index.ts": code };
  const folder = projectOf(`agrees-${name.replaceAll(/\W/g, "-")}`, files);
  return [await checked(folder), await deployed(folder)];
}

describe.concurrent("the check and Wrangler", () => {
  it.each([
    ["exports alone", { exports: { KeyOwner: owner } }],
    ["migrations and bindings", { migrations, durable_objects: { bindings } }],
    ["another Worker's objects", { durable_objects: { bindings: elsewhere } }],
  ])("both accept %s", async (name, more) => {
    expect(await verdicts(name, more)).toMatchObject([{ code: 0 }, { code: 0 }]);
  });

  it.each([
    [
      "exports beside migrations",
      { exports: { KeyOwner: owner, RegionHub: owner }, migrations, durable_objects: { bindings } },
      "mutually exclusive",
    ],
    [
      "a class that is created twice",
      { migrations: [...migrations, { ...migrations[0], tag: "v2" }], durable_objects: { bindings } },
      "existing class KeyOwner",
    ],
    [
      "a module without the class",
      { migrations, durable_objects: { bindings } },
      "not exported in your entrypoint",
      "export default {};\n",
    ],
  ])("both refuse %s", async (name, more, why, code = CODE) => {
    const [check, deploy] = await verdicts(name, more, code);
    expect([check.code, deploy.code]).toEqual([1, 1]);
    expect(deploy.stderr).toContain(why);
  });

  it.each([
    [
      "wrangler.jsonc",
      JSON.stringify({ ...shop, vars: undefined, migrations: [{ tag: "v1" }] }, undefined, 2),
    ],
    ["wrangler.toml", 'name = "shop"\nmain = "index.ts"\ncompatibility_date = "2025-01-01"\n'],
  ])("both accept a %s with what the check says to add", async (file, text) => {
    const folder = projectOf(`added-${file.replace(".", "-")}`, { [file]: text, "index.ts": CODE });
    const before = await checked(folder);
    expect(before.code).toBe(1);
    writeFileSync(join(folder, file), pasted(readFileSync(join(folder, file), "utf8"), before.stderr));
    expect([await checked(folder), await deployed(folder)]).toMatchObject([{ code: 0 }, { code: 0 }]);
  });
});
