/** The sentences in the body of a rejection. */
import { expect, it } from "vitest";
import { describeLimit, describeWait } from "../../../../../shared/isolate/response/denial-text.ts";
import { parseRules, type Rule } from "../../../../../shared/rules/rule.ts";

it.each([
  [{ limit: 3, window: "1m" }, "3 requests per minute"],
  [{ limit: 1, window: "1s" }, "1 request per second"],
  [{ limit: 5, window: "90s" }, "5 requests per 90 seconds"],
  [{ limit: 5, window: "1500ms" }, "5 requests per 1.5 seconds"],
  [{ limit: 5, window: "30d" }, "5 requests per 30 days"],
  [{ limit: 5, window: "month" }, "5 requests per month"],
  [{ limit: 10, window: "1h", cost: 2 }, "10 units per hour"],
  [{ limit: 10, window: "1h", cost: { by: "response-header:x-cost", max: 5 } }, "10 units per hour"],
  [{ limit: 2, algorithm: "concurrent", hold_max: "1m" }, "2 concurrent requests"],
])("describes the limit of %j as %s", (fields, expected) => {
  const parsed = parseRules({ api: fields });
  expect(parsed.ok).toBe(true);
  expect(describeLimit(parsed.rules[0] as Rule, fields.limit)).toBe(expected);
});

it.each([
  [0, "1 second"],
  [53, "53 seconds"],
  [119, "119 seconds"],
  [120, "2 minutes"],
  [121, "3 minutes"],
  [7_200, "2 hours"],
  [2_591_999, "30 days"],
])("describes a wait of %i s as %s", (seconds, expected) => {
  expect(describeWait(seconds)).toBe(expected);
});
