/** Reads a log from a string or a buffer, through a temporary file. */
import { randomUUID } from "node:crypto";
import { unlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { LogEntry } from "../../../../../cli/traffic/logs/entry.ts";
import type { FieldOptions } from "../../../../../cli/traffic/logs/fields/field-options.ts";
import { readLogs } from "../../../../../cli/traffic/logs/read.ts";

export async function readText(content: string | Buffer, options: FieldOptions = {}) {
  const path = join(tmpdir(), `onecount-log-${randomUUID()}`);
  writeFileSync(path, content);
  try {
    const entries: LogEntry[] = [];
    const { files } = await readLogs([path], options, (entry) => {
      entries.push(entry);
    });
    const [file] = files;
    if (file === undefined) {
      throw new Error("no summary");
    }
    return { entries, file };
  } finally {
    unlinkSync(path);
  }
}
