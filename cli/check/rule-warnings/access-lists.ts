/** Warns about entries of a `deny` list that have no effect. */
import { type IpRange, parseIpRange } from "../../../shared/rules/lists/ip-ranges.ts";
import { parseHeaderEntry } from "../../../shared/rules/parsing/rule-schema.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { RuleCheck } from "../context/check-types.ts";
import type { Finding } from "../context/finding.ts";

type Code = "tag-deny";

function findAccessListWarnings({ allow, deny, action, mode }: Rule): readonly Finding<Code>[] {
  if (deny.length > 0 && action.kind === "tag" && mode === "enforce") {
    const text =
      'has no effect, because a rule with action.kind = "tag" rejects no requests; move the list to a rule that does';
    return [{ kind: "tag-deny", at: ["deny"], text }];
  }
  const coveredBy = findCoveringEntries(allow, deny);
  return deny.flatMap((entry, index) => {
    const allowEntry = coveredBy.get(entry);
    if (allowEntry === undefined) {
      return [];
    }
    const where = allowEntry === entry ? "also in allow" : `within ${JSON.stringify(allowEntry)} in allow`;
    const text = `${JSON.stringify(entry)} is ${where}, which takes precedence; remove it from one of the lists`;
    return [{ kind: "deny-allowed", at: ["deny", index], text }];
  });
}

interface ListedRange extends IpRange {
  readonly raw: string;
  readonly isAllowed: boolean;
}

/**
 * Maps each entry of `deny` to the entry of `allow` that covers it completely, if there is one. Two CIDR
 * ranges are either nested or disjoint. In sorted order, the narrowest range around an entry is therefore the
 * last one that has not ended.
 */
function findCoveringEntries(allow: readonly string[], deny: readonly string[]): ReadonlyMap<string, string> {
  const headers = new Map(allow.map((entry) => [normalizeHeaderEntry(entry), entry]));
  const coveredBy = new Map<string, string>();
  for (const entry of deny) {
    const header = normalizeHeaderEntry(entry);
    const allowEntry = header === undefined ? undefined : headers.get(header);
    if (allowEntry !== undefined) {
      coveredBy.set(entry, allowEntry);
    }
  }
  const openRanges: ListedRange[] = [];
  for (const entry of [...parseRanges(allow, true), ...parseRanges(deny, false)].sort(compareOuterFirst)) {
    while (openRanges.length > 0 && compare(openRanges.at(-1)?.last ?? [], entry.first) < 0) {
      openRanges.pop();
    }
    const enclosing = openRanges.at(-1);
    if (entry.isAllowed) {
      openRanges.push(entry);
    } else if (enclosing !== undefined) {
      coveredBy.set(entry.raw, enclosing.raw);
    }
  }
  return coveredBy;
}

function normalizeHeaderEntry(entry: string): string | undefined {
  const header = parseHeaderEntry(entry);
  return header && `${header.name}=${header.value}`;
}

const parseRanges = (list: readonly string[], isAllowed: boolean): readonly ListedRange[] =>
  list.flatMap((entry) => {
    const range = parseIpRange(entry);
    return range === undefined ? [] : [{ ...range, raw: entry, isAllowed }];
  });

const compareOuterFirst = (a: ListedRange, b: ListedRange): number =>
  compare(a.first, b.first) || compare(b.last, a.last) || Number(b.isAllowed) - Number(a.isAllowed);

/** Compares two IP addresses, 32 bits at a time. */
function compare(a: readonly number[], b: readonly number[]): number {
  const position = a.findIndex((word, index) => word !== b[index]);
  return position < 0 ? 0 : (a[position] ?? 0) - (b[position] ?? 0);
}

export const accessListCheck: RuleCheck<Code> = {
  codes: {
    "tag-deny": { topic: "settings", help: "Move the `deny` list to a rule that rejects requests." },
  },
  run: ({ rule }) => findAccessListWarnings(rule),
};
