/** `onecount check` and Wrangler accept and reject the same configurations, and both accept the fix that `check` suggests. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { isFull } from "../length.ts";
import { applyAdvice } from "../unit/cli/check/apply-advice.ts";
import { bin, type CommandResult, createProject, onecount, run } from "./tools.ts";

const CODE = `import { createLimiter } from "onecount";
export { KeyOwner, RegionHub } from "onecount";
export default createLimiter().protect({ fetch: () => new Response("hello") });
`;

const owner = { type: "durable-object", storage: "sqlite" };
const bindings = [
  { name: "KEY_OWNER", class_name: "KeyOwner" },
  { name: "REGION_HUB", class_name: "RegionHub" },
];
const migrations = [{ tag: "v1", new_sqlite_classes: ["KeyOwner", "RegionHub"] }];
const remoteBindings = bindings.map((binding) => ({ ...binding, script_name: "limits" }));
const shop = {
  name: "shop",
  main: "index.ts",
  compatibility_date: "2026-01-01",
  vars: { RULES: { all: { match: { path: "/**" }, limit: 5, window: "1m" } } },
};

const runCheck = (folder: string): Promise<CommandResult> => onecount(folder, "check");
const runDryDeploy = (folder: string): Promise<CommandResult> =>
  run(folder, bin("wrangler"), "deploy", "--dry-run");

const CASES: readonly { name: string; settings: object; error?: string; code?: string }[] = [
  { name: "only exports", settings: { exports: { KeyOwner: owner } } },
  { name: "migrations and bindings", settings: { migrations, durable_objects: { bindings } } },
  { name: "bindings to another Worker", settings: { durable_objects: { bindings: remoteBindings } } },
  {
    name: "both exports and migrations",
    settings: { exports: { KeyOwner: owner, RegionHub: owner }, migrations, durable_objects: { bindings } },
    error: "mutually exclusive",
  },
  {
    name: "two migrations for one class",
    settings: { migrations: [...migrations, { ...migrations[0], tag: "v2" }], durable_objects: { bindings } },
    error: "existing class KeyOwner",
  },
  {
    name: "a class that is not exported",
    settings: { migrations, durable_objects: { bindings } },
    error: "not exported in your entrypoint",
    code: "export default {};\n",
  },
];

describe.each(CASES)("a configuration with $name", ({ name, settings, error, code = CODE }) => {
  const files = { "wrangler.jsonc": JSON.stringify({ ...shop, ...settings }), "index.ts": code };
  const folder = createProject(`agrees-${name.replaceAll(/\W/g, "-")}`, files);
  const expected = { code: error === undefined ? 0 : 1 };

  it(`is ${error === undefined ? "accepted" : "rejected"} by onecount check`, async () => {
    expect(await runCheck(folder)).toMatchObject(expected);
  });

  // Wrangler's result changes only with a new Wrangler release, so only a full run checks it.
  it.runIf(isFull)("gets the same result from Wrangler", async () => {
    expect(await runDryDeploy(folder)).toMatchObject({
      ...expected,
      stderr: expect.stringContaining(error ?? ""),
    });
  });
});

describe.each([
  ["wrangler.jsonc", JSON.stringify({ ...shop, vars: undefined, migrations: [{ tag: "v1" }] }, undefined, 2)],
  ["wrangler.toml", 'name = "shop"\nmain = "index.ts"\ncompatibility_date = "2025-01-01"\n'],
])("a %s with the block that `onecount check` suggests", (file, text) => {
  const folder = createProject(`added-${file.replace(".", "-")}`, { [file]: text, "index.ts": CODE });
  beforeAll(async () => {
    const before = await runCheck(folder);
    expect(before.code).toBe(1);
    writeFileSync(join(folder, file), applyAdvice(text, before.stderr));
  });

  it("is accepted by `onecount check`", async () =>
    expect(await runCheck(folder)).toMatchObject({ code: 0 }));
  it.runIf(isFull || file === "wrangler.jsonc")("is accepted by Wrangler", async () =>
    expect(await runDryDeploy(folder)).toMatchObject({ code: 0 }),
  );
});
