/** `editConfig` adds the changes of `init` to configurations in any style, and preserves the existing text. */

import * as fc from "fast-check";
import { parse as parseJsonc } from "jsonc-parser";
import { parse as parseToml } from "smol-toml";
import { describe, expect, it } from "vitest";
import { applyConfigChange } from "../../../../../cli/config/edit/config-change.ts";
import { editConfig } from "../../../../../cli/config/edit/edit-config.ts";
import { planConfigChanges } from "../../../../../cli/init/config/config-plan.ts";
import { cases } from "../../../../length.ts";
import { configs, createStyle, writeJsonc, writeToml } from "../../init/config-generator.ts";

const LANGUAGES = {
  json: {
    write: writeJsonc,
    read: (text: string) => parseJsonc(text, [], { allowTrailingComma: true }),
    mark: "//",
  },
  toml: { write: writeToml, read: parseToml, mark: "#" },
};

/** Whether `text` contains all characters of `other` in order, ignoring spaces and tabs. */
function containsInOrder(text: string, other: string): boolean {
  const wanted = other.replace(/[ \t]/g, "");
  let found = 0;
  for (const character of text) {
    if (character === wanted[found]) {
      found += 1;
    }
  }
  return found === wanted.length;
}

/** Lists each comment with the first token of the line that it belongs to. */
function listComments(text: string, mark: string): (string | undefined)[][] {
  const lines = text.split(/\r?\n/);
  return lines.flatMap((line, index) => {
    const [comment, position] = new RegExp(`${mark} (above|beside) note.*`).exec(line) ?? [];
    if (comment === undefined) {
      return [];
    }
    const anchor =
      position === "beside" ? line : lines.slice(index + 1).find((next) => !next.trim().startsWith(mark));
    return [[comment, /^\s*([^\s:=,]*)/.exec(anchor ?? "")?.[1]]];
  });
}

describe.each(["json", "toml"] as const)("a configuration in %s", (format) => {
  const { write, read, mark } = LANGUAGES[format];
  it("gets the planned changes, and keeps its existing text, comments and line endings", async () => {
    const inputs = fc.tuple(configs, fc.noBias(fc.nat()), fc.constantFrom("\n", "\r\n"));
    const property = fc.property(inputs, ([config, seed, lineEnd]) => {
      const text = write(config, createStyle(seed)).replaceAll("\n", lineEnd);
      expect(read(text)).toEqual(config);
      const changes = planConfigChanges(config);
      const edited = editConfig(text, format, changes) ?? "";
      expect(read(edited)).toEqual(changes.reduce(applyConfigChange, config));
      // A list replaces `run_worker_first = false`. Nothing else is removed.
      expect(containsInOrder(edited, text.replaceAll("false", ""))).toBe(true);
      // Each comment stays beside or above the same entry.
      // The closing brace of a previously empty table may move to its own line.
      const kept = listComments(text, mark).map(([comment, anchor]) => [
        comment,
        expect.toSatisfy((now) => now === anchor || now === "}"),
      ]);
      expect(listComments(edited, mark)).toEqual(kept);
      if (/\n/.test(text)) {
        expect(edited.replaceAll(lineEnd, "")).not.toMatch(/[\r\n]/);
      }
      expect(planConfigChanges(read(edited))).toEqual([]);
    });
    await fc.assert(property, { numRuns: cases(1_000) });
  });
});
