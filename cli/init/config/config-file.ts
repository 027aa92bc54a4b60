/** Plans the edit of a configuration file. If `init` cannot make the edit, it prints it and stops. */

import { buildSnippets } from "../../check/context/additions.ts";
import { describeWorker } from "../../config/cf/format.ts";
import type { ConfigFile } from "../../config/config-file.ts";
import type { ConfigChange } from "../../config/edit/config-change.ts";
import { editConfigFile } from "../../config/edit/edit-config.ts";
import type { FileChange } from "../../config/edit/files.ts";
import { refuse } from "../refusal.ts";

export function planConfigFile(source: ConfigFile, edits: readonly ConfigChange[]): readonly FileChange[] {
  const { file, text: before } = source;
  const after = editConfigFile(source, edits) ?? refuseEdit(source, edits);
  return after === before ? [] : [{ file, before, after }];
}

function refuseEdit(source: ConfigFile, edits: readonly ConfigChange[]): never {
  const { file, format } = source;
  // A new main module does not exist until `init` has succeeded.
  const snippets = buildSnippets(
    source,
    edits.filter(({ at }) => at.at(-1) !== "main").map((edit) => ({ into: [], ...edit })),
  ).map(({ into, text }) =>
    format === "cf" ? `// Merge this into ${describeWorker(file, into)}.\n${text}` : text,
  );
  return refuse(
    `init cannot edit ${file} without affecting its other settings`,
    snippets.length === 0
      ? "Add the limiter manually, as docs/guides/other-setups.md#without-init describes."
      : `Add these settings yourself, and run init again:\n\n${snippets.join("\n\n")}`,
  );
}
