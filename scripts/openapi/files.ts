/** Builds the OpenAPI document, and the files that are generated from it. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../entries.ts";
import { buildClientRoutes } from "./client-routes.ts";
import { buildDocument } from "./document.ts";
import { buildReferencePage } from "./reference.ts";

/** The only one of the files that is not committed. */
const EMBEDDED_TEXT = "plugins/api/openapi-text.json";

/** Returns the text of each file, by its path in the repository. */
export function buildOpenApiFiles(): Readonly<Record<string, string>> {
  const document = buildDocument();
  return {
    "schema/openapi.json": `${JSON.stringify(document, undefined, 2)}\n`,
    // The Worker gets the document as one string. An object would be built at the start of every isolate.
    [EMBEDDED_TEXT]: `${JSON.stringify(JSON.stringify(document))}\n`,
    "client/generated/routes.ts": buildClientRoutes(document),
    "docs/reference/http-routes.md": buildReferencePage(document),
  };
}

/** Writes the files that Git ignores. `npm ci` and `npm run build` call this. */
export function writeIgnoredFiles(): void {
  for (const [path, text] of Object.entries(buildOpenApiFiles())) {
    if (path === EMBEDDED_TEXT) {
      writeFileSync(join(ROOT, path), text);
    }
  }
}
