/** Labelled logs: made-up ones, and the real ones that `labels.txt` knows. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { getEntryPath } from "../../cli/logs/entry.ts";
import { LineReader } from "../../cli/logs/line-reader.ts";
import { fail, formatFileError } from "../../cli/terminal/run.ts";
import { dayOf, type Label, type Site } from "./days.ts";
import type { Labelled } from "./terms.ts";

export interface Line extends Labelled {
  readonly text: string;
  readonly label: Label | "person" | "brute-force" | "flood" | "unclear";
  /** How a miss is told: the part that the client plays, or its first line. */
  readonly who: string;
}

export interface LabelledLog {
  readonly name: string;
  /** In the order of time. */
  readonly lines: readonly Line[];
}

function requestIn(reader: LineReader, text: string): Labelled | undefined {
  const entry = reader.read(text);
  if (typeof entry !== "object" || !("client" in entry)) return undefined;
  const { at, client, request, status = 0 } = entry;
  return { at: at / 1_000, client, method: request.method, path: getEntryPath(entry), status };
}

export function madeUpLog(site: Site, days: readonly number[]): LabelledLog {
  const reader = new LineReader();
  const lines = days
    .flatMap((day) => dayOf(site, day))
    .map(({ line, label, part }) => ({
      ...(requestIn(reader, line) as Labelled),
      text: line,
      label,
      who: part,
    }));
  return { name: `made-up ${site}`, lines };
}

/** Ends the command for a log that has no labels. */
export function realLog(path: string, labelFile = "labels.txt"): LabelledLog {
  const bytes = unpacked(path);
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
      const request = requestIn(reader, text);
      if (request === undefined) return [];
      const first = firstLines.get(request.client) ?? at + 1;
      firstLines.set(request.client, first);
      return { ...request, text, label: labels.get(first) ?? "unclear", who: `line ${first}` };
    });
  return { name: head.split(" ", 1).join(), lines: lines.sort((a, b) => a.at - b.at) };
}

function unpacked(path: string): Buffer {
  try {
    return path.endsWith(".gz") ? gunzipSync(readFileSync(path)) : readFileSync(path);
  } catch (error) {
    return fail(formatFileError(path, error));
  }
}
