/** Builds the contents of the files that are generated from the OpenAPI document. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../entries.ts";
import { buildDocument } from "./document.ts";
import { updateReference } from "./reference.ts";

const PAGE = "docs/reference/http-routes.md";

/** Returns the text of each file, by its path in the repository. */
export function buildFiles(): Readonly<Record<string, string>> {
  const document = buildDocument();
  return {
    "schema/openapi.json": `${JSON.stringify(document, undefined, 2)}\n`,
    // The Worker gets the document as one string. An object would be built at the start of every isolate.
    "plugins/api/openapi-text.json": `${JSON.stringify(JSON.stringify(document))}\n`,
    [PAGE]: updateReference(readFileSync(join(ROOT, PAGE), "utf8"), document),
  };
}
