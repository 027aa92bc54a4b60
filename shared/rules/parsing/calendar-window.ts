/**
 * Rules with calendar windows (`window = "month"`). Such a rule is rewritten to a fixed-window rule that is
 * aligned to the clock. Its window length is that of the longest possible calendar window.
 */

import { CALENDAR_ALGORITHM, findAlgorithm, isConcurrencyLimit } from "../../algorithms/table.ts";
import { CALENDAR_UNITS, type Calendar, type CalendarUnit, MAX_WINDOW_LENGTH } from "../../calendar.ts";
import { quote } from "../../quote.ts";
import type { DurationMs } from "../../time.ts";
import { RULE_FIELDS, type RuleConfig } from "./rule-fields.ts";
import { createProblem, type RuleProblem } from "./rule-problem.ts";
import { isTable } from "./rule-schema.ts";
import { listPlanWindows } from "./rule-table.ts";

type RawFields = Readonly<Record<string, unknown>>;

const isCalendarUnit = (window: unknown): window is CalendarUnit =>
  CALENDAR_UNITS.some((unit) => unit === window);

/** Finds fields that conflict with a calendar window, or that require one. */
export function findCalendarProblems(raw: RawFields, label: string): readonly RuleProblem[] {
  const { window, candidate, algorithm, align, hold_max: holdMax, time_zone: timeZone } = raw;
  const report = (name: string, expected: string): RuleProblem =>
    createProblem(label, name, quote(raw[name]), expected, [name]);
  if (isCalendarUnit(holdMax)) {
    return [report("hold_max", RULE_FIELDS.hold_max.expected)];
  }
  const isOnCalendar = !isConcurrencyLimit(algorithm) && isCalendarUnit(window);
  const usesCalendar = isOnCalendar || (isTable(candidate) && isCalendarUnit(candidate.window));
  const problems: RuleProblem[] = [];
  if (timeZone !== undefined && !usesCalendar) {
    problems.push(
      report("time_zone", 'no value. This field requires a calendar window, such as "day" or "month"'),
    );
  }
  const planWindows = listPlanWindows(raw);
  if (!isOnCalendar) {
    const expected = 'a calendar window such as "month", or "forever", because a plan has its own window';
    return planWindows.length > 0 ? [...problems, report("window", expected)] : problems;
  }

  const isEndless = window === "forever";
  if (isEndless || planWindows.some((other) => other !== window)) {
    // The quota that is leased to an evicted isolate would never return.
    const exactValues = {
      exact: true,
      threshold: 1,
      grace: 0,
      excess_max: undefined,
      ...(isEndless && { lease: 0 }),
    };
    const subject = isEndless ? 'the window "forever"' : "plans that have their own window";
    for (const [name, value] of Object.entries(exactValues)) {
      if ((raw[name] ?? value) !== value) {
        problems.push(report(name, `no value. A rule with ${subject} is always exact`));
      }
    }
  }

  const reason = isEndless
    ? 'The window "forever" never ends'
    : `The window "${window}" resets for all clients when the ${window} ends`;
  if (findAlgorithm(algorithm)?.hasFixedWindows === false) {
    problems.push(report("algorithm", `"fixed-window". ${reason}`));
  }
  if (align === "key" || align === "first-request") {
    problems.push(report("align", `"clock". ${reason}`));
  }
  return problems;
}

type RuleWithResolvedWindow = Omit<RuleConfig, "window"> & {
  readonly window: DurationMs;
  readonly calendar?: Calendar;
};

/** Replaces a calendar unit with the window that owners count. */
export function resolveCalendarWindow(raw: RuleConfig): RuleWithResolvedWindow {
  const { window, time_zone: timeZone } = raw;
  if (typeof window === "number") {
    return { ...raw, window };
  }
  return {
    ...raw,
    window: MAX_WINDOW_LENGTH[window],
    calendar: { unit: window, timeZone },
    algorithm: CALENDAR_ALGORITHM,
    align: "clock",
    burst: undefined,
    ...(window === "forever" && { threshold: 1, grace: 0, lease: 0 }),
  };
}
