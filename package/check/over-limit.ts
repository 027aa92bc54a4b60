/** Warns about the fields that say what becomes of a client near its limit and beyond it. */
import type { Finding } from "../../shared/rules/check/finding.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { formatDuration } from "../../shared/time.ts";

export const overLimitWarnings = (rule: Rule): readonly Finding[] => [...blockWarnings(rule)];

function blockWarnings({ blockFor, blockAgain = [] }: Rule): readonly Finding[] {
  const lengths = [blockFor ?? 0, ...blockAgain];
  return blockAgain.flatMap((length, before) => {
    if (length >= (lengths[before] ?? 0)) return [];
    const text = `a client that comes back gets ${formatDuration(length)}, less than the time before; write the shortest block first`;
    return [{ kind: "block-shrinks", at: ["block_for"], text }];
  });
}
