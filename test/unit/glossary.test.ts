/** Readers arrive at any page from a search, so each page must define or link a term where it first uses the term. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { listPages, removeCodeBlocks } from "../../scripts/markdown.ts";

const ROOT = new URL("../..", import.meta.url).pathname;
const GLOSSARY = "docs/concepts/glossary.md";
const read = (page: string): string => readFileSync(join(ROOT, page), "utf8");

/** The glossary's headings, with the words that count as a use of each term. */
const TERMS: Readonly<Record<string, RegExp>> = {
  "Shadow mode": /\bshadow (?:mode|rules?)\b/i,
  "Concurrency limit": /\bconcurrency limits?\b/i,
  Reservation: /\breservations?\b/i,
  "Quota headers": /\bquota headers?\b/i,
  "Stable id": /\bstable (?:rule )?ids?\b/i,
  POP: /\bPOPs?\b/,
  Isolate: /\bisolates?\b/i,
  Eviction: /\bevict(?:s|ed|ion)?\b/i,
  Owner: /\bowners?\b/i,
  Hub: /\bhubs?\b/i,
  Announcement: /\bannouncements?\b/i,
  Threshold: /\bthresholds?\b/i,
  Grace: /\bgrace\b/i,
  "Local allowance": /\blocal allowance\b/i,
  Lease: /\bleases?\b/i,
  Claim: /\bclaim(?:s|ed)?\b/i,
  Overshoot: /\bovershoot\b/i,
  "Exact rule": /\bexact (?:rules?|limits?)\b|\b(?:is|are|rule|limit) (?:not )?exact\b/i,
  "Degraded decision": /\bdegraded\b/i,
  "Calendar window": /\bcalendar windows?\b/i,
  Anchor: /\banchors?\b/i,
  "Top-up": /\btop-ups?\b/i,
  "Set count": /\bset counts?\b/i,
  "Idempotency key": /\bidempotency keys?\b/i,
  "Quota warning": /\bquota warnings?\b/i,
  "Usage records": /\busage records?\b/i,
  Override: /\boverrides?\b/i,
  "Temporary rule change": /\btemporary (?:rule )?changes?\b/i,
  "Standalone middleware": /\bstandalone middlewares?\b/i,
  "Proxy Worker": /\bproxy Worker\b/i,
  "Plug-in": /\bplug-ins?\b/i,
  Observer: /\bobservers?\b/i,
};

/** These terms have their everyday meaning, or nearly so. */
const EVERYDAY_TERMS = [
  ...["Rule", "Client", "Quota", "Token bucket", "Cost", "Plan", "Operator", "Ban"],
  ...["Key hash", "History", "Limiter", "HTTP API"],
];

/** Splits a page into paragraphs, list items and table rows, without code, headings, comments and link targets. */
function splitIntoPassages(text: string): string[] {
  return removeCodeBlocks(text)
    .replace(/<!--.*?-->|^#.*?$|`[^`\n]*`|<(?:img|source)\b[^>]*>/gms, "")
    .replace(/\]\([^)\s]*\)/g, "]()")
    .split(/\n\s*\n|\n(?=\s*(?:[-|]|\d+\.) )/)
    .map((passage) => passage.replace(/\s+/g, " "));
}

/** Returns each term whose first passage has it neither in bold nor in a link. `word` is the term as it is written. */
function findUnexplainedTerms(text: string): { term: string; word: string; passage: string }[] {
  const passages = splitIntoPassages(text);
  return Object.entries(TERMS).flatMap(([term, pattern]) => {
    const passage = passages.find((one) => pattern.test(one.replace(/\*\*|\[|\]\(\)/g, "")));
    if (passage === undefined) return [];
    const marked = Array.from(passage.matchAll(/\*\*.+?\*\*|\[[^\]]*\]\(\)/g), ([span]) => span);
    const stem = term === "Exact rule" ? /\bexact/i : pattern;
    if (marked.some((span) => stem.test(span))) return [];
    return [{ term, word: pattern.exec(passage)?.[0] ?? "", passage }];
  });
}

describe("findUnexplainedTerms", () => {
  const findTerms = (text: string): string[] => findUnexplainedTerms(text).map(({ term }) => term);

  it("reports a term that is defined only after its first use", () => {
    expect(findTerms("A hub forwards messages.\n\nA **hub** is a Durable Object.")).toEqual(["Hub"]);
  });

  it("accepts a definition or a link, and ignores code and headings", () => {
    expect(
      findTerms("# Leases\n\n`lease = 0`. An **isolate** calls the [owner](glossary.md#owner)."),
    ).toEqual([]);
  });

  it("does not accept a link in another row of a table", () => {
    expect(findTerms("| A lease expires. |\n| A [lease](glossary.md#lease) |")).toEqual(["Lease"]);
  });
});

it("every entry of the glossary is checked, or listed as an everyday term", () => {
  const headings = Array.from(read(GLOSSARY).matchAll(/^### (.+)$/gm), ([, heading]) => heading);
  expect(headings.toSorted()).toEqual([...Object.keys(TERMS), ...EVERYDAY_TERMS].toSorted());
});

it.each(listPages(ROOT))("%s explains each term where it first uses the term", (page) => {
  expect(findUnexplainedTerms(read(page))).toEqual([]);
});
