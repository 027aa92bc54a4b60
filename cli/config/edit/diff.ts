/** Shows a change before it is written. */

import { createTwoFilesPatch, FILE_HEADERS_ONLY } from "diff";
import type { FileChange } from "./files.ts";

/** Formats a change as a unified diff. */
export function formatDiff({ file, before, after, secrets }: FileChange): string {
  const oldName = before === undefined ? "/dev/null" : file;
  // The file may hold other secrets too, so print neither the value nor any context lines.
  if (secrets !== undefined) {
    return `--- ${oldName}\n+++ ${file}\n${secrets.map((name) => `+${name}=…\n`).join("")}`;
  }
  const normalize = (text: string): string => text.replaceAll("\r\n", "\n");
  const options = { context: 2, headerOptions: FILE_HEADERS_ONLY };
  return createTwoFilesPatch(
    oldName,
    file,
    normalize(before ?? ""),
    normalize(after),
    undefined,
    undefined,
    options,
  );
}
