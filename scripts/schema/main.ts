/** `npm run schema`: writes the JSON Schema for rules, and the field table in docs/rules.md. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { parseOptions, runCli } from "../../cli/terminal/run.ts";
import { updateFieldDocs } from "./docs.ts";
import { buildRulesFileSchema } from "./rules-schema.ts";

const SCHEMA = new URL("../../schema/rules.schema.json", import.meta.url);
const DOCS = new URL("../../docs/rules.md", import.meta.url);

const HELP = `Usage: npm run schema

Writes schema/rules.schema.json, for editors, and the fields in docs/rules.md, from the schema that reads rules.`;

await runCli(() => {
  parseOptions({}, HELP);
  mkdirSync(new URL(".", SCHEMA), { recursive: true });
  writeFileSync(SCHEMA, `${JSON.stringify(buildRulesFileSchema(), undefined, 2)}\n`);
  writeFileSync(DOCS, updateFieldDocs(readFileSync(DOCS, "utf8")));
  console.log("schema/rules.schema.json and docs/rules.md are written");
});
