/** Warns about invalid entries of `CORS_ORIGINS`. They are not errors, because the application may read the variable too. */
import { quote } from "../../../shared/quote.ts";
import { parseCorsOrigins } from "../../../worker/engine/config/cors-policy.ts";
import type { Scope } from "../../config/worker-config.ts";
import type { Check } from "../context/check-types.ts";
import type { Warning } from "../context/findings.ts";
import { VARS } from "../context/variables.ts";

type Code = "ignored-origin";

const NAME = "CORS_ORIGINS";
/** A regular expression can be a valid URL, but no browser sends it as an origin. */
const PATTERN_SYNTAX = /:\/\/.*[\\+(){}$]/;

/** The paths of the warnings are relative to the top level of the configuration. */
const findCorsWarnings = (scopes: readonly Scope[]): readonly Warning<Code>[] =>
  scopes.flatMap(({ vars, at }) => {
    const { allowsAnyOrigin, origins, invalid: unparsed } = parseCorsOrigins(vars[NAME]);
    const patterns = [...origins].filter((origin) => PATTERN_SYNTAX.test(origin));
    const invalid = [...unparsed, ...patterns];
    if (invalid.length === 0) {
      return [];
    }
    const effect =
      allowsAnyOrigin || origins.size > patterns.length
        ? "Only the other entries apply to its rejections"
        : "No other origin can read its rejections";
    const text =
      `the limiter ignores ${invalid.map(quote).join(", ")}. ${effect}. List each origin in full, such as ` +
      "https://app.example.com. If your own code needs these entries, move them to a variable with another name";
    return [{ kind: "ignored-origin", rule: VARS, field: NAME, text, at: [...at, VARS, NAME] }];
  });

export const corsCheck: Check<Code> = {
  codes: {
    "ignored-origin": {
      topic: "setup",
      help: "List each origin in [`CORS_ORIGINS`](configuration.md#cors-headers) in full. If your own code needs the entry, move it to a variable with another name.",
    },
  },
  run: ({ checked }) => ({ warnings: findCorsWarnings(checked) }),
};
