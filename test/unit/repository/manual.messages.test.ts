/** Checks that the page of log events and warnings has a heading for each code in the source, and no others. */

import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { listWarningCodes } from "../../../scripts/reference/warning-codes.ts";
import { MESSAGES_PAGE } from "../../../shared/log-events.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const read = (file: string): string => readFileSync(join(ROOT, file), "utf8");

/** Finds the string literals, and the unions of them, that directly follow `prefix`. */
function findCodes(glob: string, prefix: RegExp): string[] {
  const pattern = new RegExp(`(?:${prefix.source})\\s*("[a-z-]+"(?:\\s*\\| "[a-z-]+")*)`, "g");
  return globSync(glob, { cwd: ROOT })
    .flatMap((file) => [...read(file).matchAll(pattern)])
    .flatMap(([, literals = ""]) => literals.match(/[a-z-]+/g) ?? []);
}

/** A data point of Analytics Engine also has the field `event`. */
const DATA_POINT = "denial";

it("each log event and each warning of check has one heading on the page that the messages name", () => {
  const events = findCodes(
    "{shared,worker,coordinator,platform,plugins,presets,testing}/**/*.ts",
    /\bevent:|#(?:log|logOnce|reportOnce)\(|type AccountEventName =/,
  );
  const warnings = listWarningCodes().map(([code]) => code);
  const codes = [...new Set([...events, ...warnings])].filter((code) => code !== DATA_POINT);
  const page = read(MESSAGES_PAGE.replace("onecount/", ""));
  const headings = Array.from(page.matchAll(/^#### `(.+)`$/gm), ([, code]) => code);
  expect(headings.sort()).toEqual(codes.sort());
});
