/** Warns about the fields that control what happens to a client near or over its limit. */
import { ALGORITHMS } from "../../../shared/algorithms/table.ts";
import { isEnforced } from "../../../shared/rules/enforced.ts";
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { formatDuration } from "../../../shared/time.ts";
import type { RuleCheck } from "../context/check-types.ts";
import type { Finding } from "../context/finding.ts";

type Code = "block-shrinks" | "warns-late" | "wait-overtaken" | "wait-too-short";

/** @param raw the rule as configured */
export const findOverLimitWarnings = (rule: Rule, raw: unknown): readonly Finding<Code>[] => [
  ...findBanWarnings(rule),
  ...findWarnAtWarnings(rule),
  ...findWaitWarnings(rule, raw),
];

function findBanWarnings({ blockFor, blockAgain = [] }: Rule): readonly Finding<Code>[] {
  const lengths = [blockFor ?? 0, ...blockAgain];
  return blockAgain.flatMap((length, previousIndex) => {
    if (length >= (lengths[previousIndex] ?? 0)) {
      return [];
    }
    const text = `a repeat offender is banned for ${formatDuration(length)}, which is shorter than the previous ban. List the shortest ban first`;
    return [{ kind: "block-shrinks", at: ["block_for"], text }];
  });
}

/** An owner first learns of a client at the threshold, so it cannot warn earlier. */
function findWarnAtWarnings({ warnAt, limit, threshold }: Rule): readonly Finding<Code>[] {
  if (warnAt === undefined || limit === 0 || (threshold - 1) / limit < warnAt) {
    return [];
  }
  const text = `each isolate allows ${threshold - 1} of ${limit} before it contacts the Durable Object, so the warning comes late or never. Lower threshold, or raise warn_at`;
  return [{ kind: "warns-late", at: ["warn_at"], text }];
}

function findWaitWarnings(rule: Rule, raw: unknown): readonly Finding<Code>[] {
  const { waitMax, window, threshold, lease, algorithm } = rule;
  const warn = (kind: Finding<Code>["kind"], field: string, text: string): readonly Finding<Code>[] => [
    { kind, at: [field], text },
  ];
  if (waitMax === undefined) {
    return isTable(raw) && raw.wait_max !== undefined
      ? warn("without-effect", "wait_max", 'has no effect without over = "wait". Set both or neither')
      : [];
  }
  if (rule.action.kind === "tag") {
    return warn(
      "without-effect",
      "over",
      'has no effect with action.kind = "tag", which never delays a request. Remove it',
    );
  }
  if (threshold > 1 || lease !== 0) {
    return warn(
      "wait-overtaken",
      "over",
      "requests that an isolate allows on its own overtake queued requests. Remove threshold and lease",
    );
  }
  if (window <= waitMax || ALGORITHMS[algorithm].refillsEvenly || !isEnforced(rule)) {
    return [];
  }
  const text = `after a burst no quota is available for ${formatDuration(window)}, but requests wait at most ${formatDuration(waitMax)}, so most get a 429. Shorten the window, or set algorithm to "token-bucket"`;
  return warn("wait-too-short", "over", text);
}

export const overLimitCheck: RuleCheck<Code> = {
  codes: {
    "block-shrinks": { topic: "settings", help: "List the shortest ban first in `block_for`." },
    "warns-late": {
      topic: "settings",
      help: "Lower `threshold`, or raise [`warn_at`](rules.md#quota-warnings).",
    },
    "wait-overtaken": {
      topic: "settings",
      help: "Remove `threshold` and `lease` from the rule that [queues requests](rules.md#queueing-instead-of-rejecting).",
    },
    "wait-too-short": { topic: "settings", help: "Shorten the window, or use a token bucket." },
  },
  run: ({ rule, raw }) => findOverLimitWarnings(rule, raw),
};
