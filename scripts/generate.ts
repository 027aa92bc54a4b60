/** `npm run generate`: writes every generated file that is out of date. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseOptions, runCli } from "../cli/terminal/run.ts";
import { ROOT } from "./entries.ts";
import { buildGeneratedFiles } from "./generated-files.ts";

const HELP = `Usage: npm run generate

Writes the JSON Schema and the types of rules, the OpenAPI document, the code that follows from the operations, and the
generated parts of docs/reference/ and the README. Run it after you change a rule field, an operation, the hover text of a
public type, the help of a command or a warning, or a measured bill in docs/concepts/cost.md.`;

await runCli(async () => {
  parseOptions({}, HELP);
  for (const [path, text] of Object.entries(await buildGeneratedFiles())) {
    const file = join(ROOT, path);
    if (existsSync(file) && readFileSync(file, "utf8") === text) {
      continue;
    }
    writeFileSync(file, text);
    console.log(`Wrote ${path}`);
  }
});
