/** Warns about the fields that control what happens to a client near or over its limit. */
import { ALGORITHMS } from "../../shared/algorithms/table.ts";
import type { Finding } from "../../shared/rules/check/finding.ts";
import { isEnforced, type Rule } from "../../shared/rules/rule.ts";
import { isTable } from "../../shared/rules/rule-schema.ts";
import { formatDuration } from "../../shared/time.ts";

/** @param raw the rule as configured */
export const findOverLimitWarnings = (rule: Rule, raw: unknown): readonly Finding[] => [
  ...findBanWarnings(rule),
  ...findWarnAtWarnings(rule),
  ...findWaitWarnings(rule, raw),
];

function findBanWarnings({ blockFor, blockAgain = [] }: Rule): readonly Finding[] {
  const lengths = [blockFor ?? 0, ...blockAgain];
  return blockAgain.flatMap((length, previousIndex) => {
    if (length >= (lengths[previousIndex] ?? 0)) return [];
    const text = `a client that comes back gets ${formatDuration(length)}, less than the time before; write the shortest block first`;
    return [{ kind: "block-shrinks", at: ["block_for"], text }];
  });
}

/** An owner first learns of a client at the threshold, so it cannot warn earlier. */
function findWarnAtWarnings({ warnAt, limit, threshold }: Rule): readonly Finding[] {
  if (warnAt === undefined || limit === 0 || (threshold - 1) / limit < warnAt) return [];
  const text = `an isolate admits ${threshold - 1} of ${limit} before it tells anybody, so the warning comes late or never; lower threshold, or raise warn_at`;
  return [{ kind: "warns-late", at: ["warn_at"], text }];
}

function findWaitWarnings(rule: Rule, raw: unknown): readonly Finding[] {
  const { waitMax, window, threshold, lease, algorithm } = rule;
  const warn = (kind: string, field: string, text: string): readonly Finding[] => [
    { kind, at: [field], text },
  ];
  if (waitMax === undefined)
    return isTable(raw) && raw.wait_max !== undefined
      ? warn("without-effect", "wait_max", 'has no effect without over = "wait"; write both or none')
      : [];
  if (rule.action.kind === "tag")
    return warn(
      "without-effect",
      "over",
      'has no effect with action.kind = "tag", which lets every request in at once; take it out',
    );
  if (threshold > 1 || lease !== 0)
    return warn(
      "wait-overtaken",
      "over",
      "requests that isolates admit by themselves go past those that wait; leave threshold and lease out",
    );
  if (window <= waitMax || ALGORITHMS[algorithm].refillsEvenly || !isEnforced(rule)) return [];
  const text = `after a burst there is no room for ${formatDuration(window)}, and requests wait ${formatDuration(waitMax)} at most, so most get 429; shorten the window, or set algorithm to "token-bucket"`;
  return warn("wait-too-short", "over", text);
}
