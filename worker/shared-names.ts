/**
 * Reports different rules of one name among limiters that handlers create. With stable ids these share one counter. Each isolate
 * meets them in its own order, so isolates could not agree on which of them gets another id.
 */
import { quote } from "../shared/quote.ts";
import type { ParsedRules } from "../shared/rules/rule.ts";
import { bad } from "../shared/rules/rule-problem.ts";
import { versionHash } from "../shared/rules/rule-versions.ts";

/** A handler may invent a name for each request. */
const SEEN_MAX = 256;

/** A hash of the first rule that had each id. */
const seen = new Map<string, string>();

export function findSharedNames(parsed: ParsedRules): ParsedRules {
  const problems = parsed.rules.flatMap((rule) => {
    if (rule.stableId !== true || rule.isCandidate || rule.plan?.name !== undefined) return [];
    const content = versionHash(JSON.stringify(rule));
    if (!seen.has(rule.version) && seen.size < SEEN_MAX) seen.set(rule.version, content);
    if ((seen.get(rule.version) ?? content) === content) return [];
    const found = `${quote(rule.name)}, which a different rule of another limiter has too, so that both share one counter`;
    return bad(rule.name, "name", found, "a unique name");
  });
  if (problems.length === 0) return parsed;
  return parsed.ok
    ? { ...parsed, ok: false, problems, leftOut: [] }
    : { ...parsed, problems: [...parsed.problems, ...problems] };
}
