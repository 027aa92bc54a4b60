import { expect, it } from "vitest";
import { readWranglerFile } from "../../../loadtest/cluster/wrangler-file.ts";
import { scratch } from "../project.ts";

const { file } = scratch();
const read = (name: string, text: string): unknown => readWranglerFile(file(name, text));

it("reads JSON with comments as it reads TOML", () => {
  const toml = read(
    "wrangler.toml",
    'compatibility_date = "2026-10-01"\nminify = true\n[vars]\nENFORCE = false\n',
  );
  const jsonc = `{ // ours\n"compatibility_date": "2026-10-01", "minify": true, "vars": { "ENFORCE": false, }, }`;
  expect(read("wrangler.jsonc", jsonc)).toEqual(toml);
});

it("takes what is not said as wrangler does, and what is said as it stands there", () => {
  expect(read("wrangler.toml", "")).toEqual({
    vars: {},
    compatibilityFlags: [],
    minify: false,
    keepNames: true,
  });
  const said = { compatibilityDate: "2026-10-01", compatibilityFlags: ["nodejs_compat"], vars: { A: "b" } };
  const written = `
    compatibility_date = "2026-10-01"
    compatibility_flags = ["nodejs_compat"]
    minify = true
    keep_names = false
    [vars]
    A = "b"`;
  expect(read("wrangler.toml", written)).toEqual({ ...said, minify: true, keepNames: false });
});

it.each([
  ["rules.json", '{ "rules": [{ "name": "a" }] }'],
  ["mine.json", '{ "$schema": "x", "RULES": [{ "name": "a" }] }'],
  ["rules.toml", '[[rules]]\nname = "a"'],
  ["mine.toml", '[[vars.RULES]]\nname = "a"'],
])("takes the rules of %s: %s", (name, text) => {
  expect(read(name, text)).toMatchObject({ vars: { RULES: [{ name: "a" }] } });
});

it("takes the rules of a wrangler.json for those by which modules are bundled", () => {
  expect(read("wrangler.json", '{ "rules": [{ "type": "Text", "globs": [] }] }')).toMatchObject({ vars: {} });
});

it.each([
  ["wrangler.json", '{\n"vars": nothing }', /wrangler\.json, line 2: /],
  ["wrangler.jsonc", "[]", /wrangler\.jsonc: a table is expected/],
  ["wrangler.toml", "a = 1\nb = = 2\n", /wrangler\.toml, line 2: /],
])("says where a %s is wrong", (name, text, message) => {
  expect(() => read(name, text)).toThrow(message);
});
