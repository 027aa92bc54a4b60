/** Reports how the code applies the rules. */

import type { UsageCode } from "../context/applied-rules.ts";
import type { Check } from "../context/check-types.ts";
import type { CheckContext } from "../context/context.ts";
import {
  getScopeFields,
  type Located,
  locateInTable,
  removeRepeats,
  type Warning,
} from "../context/findings.ts";

function listUsageWarnings({ source, applied }: CheckContext): readonly Located<Warning<UsageCode>>[] {
  const located = [...applied].flatMap(([scope, { warnings }]) =>
    warnings.map((warning): Located<Warning<UsageCode>> => {
      const { kind, rule, field, text } = warning;
      return "location" in warning
        ? { kind, rule, field, text, ...warning.location, ...getScopeFields(scope) }
        : locateInTable(source, warning.ruleSet, { kind, rule, field, text, at: warning.at });
    }),
  );

  // A mistake in code is reported for the first environment that has it.
  return removeRepeats(located, ({ kind, rule, file, line, column }) => [kind, rule, file, line, column]);
}

export const usageCheck: Check<UsageCode> = {
  codes: {
    "rule-unused": {
      topic: "code",
      help: "Give the rule a `match`, or [name it in your code](rules.md#where-a-rule-applies). If only the HTTP API or the service binding uses it, set `match = false`.",
    },
    "match-unused": { topic: "code", help: "Name the rule in a middleware, or use `limiter.protect(app)`." },
    "implicit-rule": {
      topic: "code",
      help: "[Give the rule a `match`](rules.md#rules-without-match), or name it in the middleware.",
    },
    "middleware-unreachable": {
      topic: "code",
      help: "Add the middleware before the handlers, and on the routes that the rule matches.",
    },
    "match-mounted": {
      topic: "code",
      help: "Remove the prefix of Hono's `mount` from the rule, or put the middleware on the outer application.",
    },
    "key-overridden": {
      topic: "code",
      help: "Pass the `key` function for one rule: `rules: { NAME: { key } }`.",
    },
    "decided-by-protect": {
      topic: "code",
      help: "`protect` applies the rule before `rateLimit` can use its `key`, `skip` or `onDenied`. Set `match = false` and name the rule in `rateLimit` on the same paths, or pass the option to `protect`.",
    },
    "cost-after-unused": {
      topic: "code",
      help: "`costAfter` has no effect on a concurrency limit, or on a rule that reads its own cost from the response.",
    },
  },
  run: (context) => ({
    warnings: listUsageWarnings(context),
    notes: [...context.applied.values()].flatMap(({ notes }) => notes),
  }),
};
