/** Warns about the fields that say what becomes of a client near its limit and beyond it. */
import type { Finding } from "../../shared/rules/check/finding.ts";
import { denies, type Rule } from "../../shared/rules/rule.ts";
import { isTable } from "../../shared/rules/rule-schema.ts";
import { formatDuration } from "../../shared/time.ts";

/** @param written the rule as written */
export const overLimitWarnings = (rule: Rule, written: unknown): readonly Finding[] => [
  ...blockWarnings(rule),
  ...nearWarnings(rule),
  ...waitWarnings(rule, written),
];

function blockWarnings({ blockFor, blockAgain = [] }: Rule): readonly Finding[] {
  const lengths = [blockFor ?? 0, ...blockAgain];
  return blockAgain.flatMap((length, before) => {
    if (length >= (lengths[before] ?? 0)) return [];
    const text = `a client that comes back gets ${formatDuration(length)}, less than the time before; write the shortest block first`;
    return [{ kind: "block-shrinks", at: ["block_for"], text }];
  });
}

/** An owner hears of a client at the threshold, so it cannot warn before. */
function nearWarnings({ warnAt, limit, threshold }: Rule): readonly Finding[] {
  if (warnAt === undefined || limit === 0 || (threshold - 1) / limit < warnAt) return [];
  const text = `an isolate admits ${threshold - 1} of ${limit} before it tells anybody, so the warning comes late or never; lower threshold, or raise warn_at`;
  return [{ kind: "warns-late", at: ["warn_at"], text }];
}

function waitWarnings(rule: Rule, written: unknown): readonly Finding[] {
  const { waitMax, window, threshold, lease, algorithm } = rule;
  const one = (kind: string, field: string, text: string): readonly Finding[] => [
    { kind, at: [field], text },
  ];
  if (waitMax === undefined)
    return isTable(written) && written.wait_max !== undefined
      ? one("without-effect", "wait_max", 'has no effect without over = "wait"; write both or none')
      : [];
  if (rule.action.kind === "tag")
    return one(
      "without-effect",
      "over",
      'has no effect with action.kind = "tag", which lets every request in at once; take it out',
    );
  if (threshold > 1 || lease !== 0)
    return one(
      "wait-overtaken",
      "over",
      "requests that isolates admit by themselves go past those that wait; leave threshold and lease out",
    );
  if (window <= waitMax || algorithm === "token-bucket" || !denies(rule)) return [];
  const text = `after a burst there is no room for ${formatDuration(window)}, and requests wait ${formatDuration(waitMax)} at most, so most get 429; shorten the window, or set algorithm to "token-bucket"`;
  return one("wait-too-short", "over", text);
}
