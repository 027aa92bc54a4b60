/** `npm run openapi`: writes the OpenAPI document, and the files that are generated from it. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseOptions, runCli } from "../../cli/terminal/run.ts";
import { ROOT } from "../entries.ts";
import { buildFiles } from "./files.ts";

const HELP = `Usage: npm run openapi

Reads the API's request schemas and the descriptions in scripts/openapi/. Writes schema/openapi.json, the copy that the
Worker serves, and the route reference in docs/reference/http-routes.md.`;

await runCli(() => {
  parseOptions({}, HELP);
  for (const [path, text] of Object.entries(buildFiles())) {
    writeFileSync(join(ROOT, path), text);
    console.log(`Wrote ${path}`);
  }
});
