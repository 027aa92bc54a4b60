/** Generates the reference of the warnings of `onecount check`. */
import { CHECKS } from "../../cli/check/checks.ts";
import { type CodeEntry, LOG_EVENT, SHARED_CODES, TOPICS } from "../../cli/project/warning-codes.ts";

/** Returns every code with its entry, in alphabetical order. */
export const listWarningCodes = (): readonly (readonly [string, CodeEntry])[] =>
  [SHARED_CODES, ...CHECKS.map(({ codes }) => codes)]
    .flatMap((codes) => Object.entries<CodeEntry>(codes))
    .sort(([a], [b]) => (a < b ? -1 : 1));

export const formatWarningCodes = (): string =>
  Object.entries(TOPICS)
    .flatMap(([topic, title]) => [
      `### ${title}`,
      ...(topic === "deployed" ? ["These warnings come from `onecount check --url`."] : []),
      ...listWarningCodes().flatMap(([code, entry]) =>
        entry !== LOG_EVENT && entry.topic === topic ? [`#### \`${code}\``, entry.help] : [],
      ),
    ])
    .join("\n\n");
