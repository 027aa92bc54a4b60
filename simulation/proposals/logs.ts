/** Labelled logs, which are either generated or real logs that a label file lists. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { fail, formatFileError } from "../../cli/terminal/run.ts";
import { getEntryPath } from "../../cli/traffic/logs/entry.ts";
import { LineReader } from "../../cli/traffic/logs/line-reader.ts";
import type { Labelled } from "./criteria.ts";
import { generateDay, type Label, type Site } from "./generated-sites.ts";

export interface Line extends Labelled {
  readonly text: string;
  readonly label: Label | "person" | "brute-force" | "flood" | "unclear";
  /** Identifies the client in the output: its role, or the number of its first line. */
  readonly description: string;
}

export interface LabelledLog {
  readonly name: string;
  /** Sorted by time. */
  readonly lines: readonly Line[];
}

function parseRequest(reader: LineReader, text: string): Labelled | undefined {
  const entry = reader.read(text);
  if (typeof entry !== "object" || !("client" in entry)) {
    return undefined;
  }
  const { at, client, request, status = 0 } = entry;
  return { at: at / 1_000, client, method: request.method, path: getEntryPath(entry), status };
}

export function generateLog(site: Site, days: readonly number[]): LabelledLog {
  const reader = new LineReader();
  const lines = days
    .flatMap((day) => generateDay(site, day))
    .map(({ line, label, role }) => ({
      ...(parseRequest(reader, line) as Labelled),
      text: line,
      label,
      description: role,
    }));
  return { name: `generated ${site}`, lines };
}

/** Exits with an error if the log has no labels. */
export function readRealLog(path: string, labelFile = "labels.txt"): LabelledLog {
  const bytes = readUnpacked(path);
  const hash = createHash("sha256").update(bytes).digest("hex");
  const parts = readFileSync(new URL(labelFile, import.meta.url), "utf8").split(/^log /m);
  const [head = "", ...rows] =
    parts.find((part) => part.includes(hash))?.split("\n") ?? fail(`${labelFile} has no labels for ${path}`);
  const labels = new Map(
    rows.flatMap((row) => {
      const [label, ...numbers] = row.split(" ");
      return numbers.map((number) => [Number(number), label as Label] as const);
    }),
  );
  const reader = new LineReader();
  const firstLines = new Map<string, number>();
  const lines = bytes
    .toString()
    .split("\n")
    .flatMap((text, at): Line | [] => {
      const request = parseRequest(reader, text);
      if (request === undefined) {
        return [];
      }
      const first = firstLines.getOrInsert(request.client, at + 1);
      return { ...request, text, label: labels.get(first) ?? "unclear", description: `line ${first}` };
    });
  return { name: head.split(" ", 1).join(), lines: lines.sort((a, b) => a.at - b.at) };
}

function readUnpacked(path: string): Buffer {
  try {
    return path.endsWith(".gz") ? gunzipSync(readFileSync(path)) : readFileSync(path);
  } catch (error) {
    return fail(formatFileError(path, error));
  }
}
