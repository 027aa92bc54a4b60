/** The notes below the tables of `list`. */
import { quote } from "../../shared/quote.ts";
import type { CommonValues } from "../remote/connection.ts";
import { fetchRules, findChanges, type RuleSelector } from "./rules.ts";

const HASHED_KEYS_NOTE: readonly string[] = [
  "Keys are shown as hashes. To see IP addresses and other keys in new entries, set the Worker's variable",
  'KEY_DISPLAY to "plain" or "masked". To look up a client by its key, use `inspect KEY`.',
];

/** Explains hashed keys, and names the rules whose entries have no effect because of shadow mode. */
export async function buildListNotes(
  values: CommonValues,
  entries: readonly RuleSelector[],
  hasHashes: boolean,
): Promise<readonly string[]> {
  const deployed = entries.length > 0 ? await fetchRules(values) : undefined;
  const shadowNotes = (deployed?.rules ?? []).flatMap(({ name, plan, mode }) => {
    const entry = entries.find((each) => each.rule === name && each.plan === plan);
    if (entry === undefined) {
      return [];
    }
    const change = findChanges(deployed, entry).find((each) => each.mode !== undefined);
    if ((change?.mode ?? mode) !== "shadow") {
      return [];
    }
    const subject = plan === undefined ? "The rule" : `The plan ${quote(plan)} of the rule`;
    return `${subject} ${quote(name)} is in shadow mode, so it rejects no requests.`;
  });
  return [shadowNotes, hasHashes ? HASHED_KEYS_NOTE : []].flatMap((lines) =>
    lines.length > 0 ? ["", ...lines] : [],
  );
}
