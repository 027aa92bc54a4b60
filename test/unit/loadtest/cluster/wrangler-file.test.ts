/** How the local cluster reads a Wrangler configuration or a rules file. */
import { expect, it } from "vitest";
import { readWranglerFile } from "../../../../loadtest/cluster/wrangler-file.ts";
import { createTempFolder } from "../../temp-project.ts";

const { file } = createTempFolder();
const read = (name: string, text: string): unknown => readWranglerFile(file(name, text));

it("JSON with comments gives the same configuration as TOML", () => {
  const toml = read(
    "wrangler.toml",
    'compatibility_date = "2026-10-01"\nminify = true\n[vars]\nENFORCE = false\n',
  );
  const jsonc = `{ // a comment\n"compatibility_date": "2026-10-01", "minify": true, "vars": { "ENFORCE": false, }, }`;
  expect(read("wrangler.jsonc", jsonc)).toEqual(toml);
});

it("missing settings get Wrangler's defaults, and explicit settings are kept", () => {
  expect(read("wrangler.toml", "")).toEqual({
    vars: {},
    compatibilityFlags: [],
    minify: false,
    keepNames: true,
  });
  const expected = {
    compatibilityDate: "2026-10-01",
    compatibilityFlags: ["nodejs_compat"],
    vars: { A: "b" },
  };
  const written = `
    compatibility_date = "2026-10-01"
    compatibility_flags = ["nodejs_compat"]
    minify = true
    keep_names = false
    [vars]
    A = "b"`;
  expect(read("wrangler.toml", written)).toEqual({ ...expected, minify: true, keepNames: false });
});

it.each([
  ["rules.json", '{ "rules": { "a": { "limit": 5 } } }'],
  ["mine.json", '{ "$schema": "x", "RULES": { "a": { "limit": 5 } } }'],
  ["rules.toml", "[rules.a]\nlimit = 5"],
  ["mine.toml", "[vars.RULES.a]\nlimit = 5"],
])("reads the rules from %s: %s", (name, text) => {
  expect(read(name, text)).toMatchObject({ vars: { RULES: { a: { limit: 5 } } } });
});

it('ignores the field "rules" in wrangler.json, which configures the bundler', () => {
  expect(read("wrangler.json", '{ "rules": [{ "type": "Text", "globs": [] }] }')).toMatchObject({ vars: {} });
});

it.each([
  ["wrangler.json", '{\n"vars": nothing }', /wrangler\.json, line 2: /],
  ["wrangler.jsonc", "[]", /wrangler\.jsonc: a table is expected/],
  ["wrangler.toml", "a = 1\nb = = 2\n", /wrangler\.toml, line 2: /],
])("the error for an invalid %s names the file and the problem", (name, text, message) => {
  expect(() => read(name, text)).toThrow(message);
});
