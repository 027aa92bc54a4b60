/** Writes the entries of RULE_IDS, which shared/rules/ids/rule-ids.ts reads. */
import { getCalendarWindow } from "../../shared/calendar.ts";
import type { CounterIdentity } from "../../shared/rules/ids/counter-identity.ts";
import { hashShape, type RuleIdEntry, variesPerRequest } from "../../shared/rules/ids/rule-ids.ts";
import type { EpochMs } from "../../shared/time.ts";
import type { ConfigFile } from "../config/config-file.ts";
import { formatTomlKey, formatTomlValue } from "../config/edit/toml-text.ts";

/** Formats a time such as `2027-01-01T00:00:00Z`. */
export const formatTime = (time: number): string => new Date(time).toISOString().replace(/\.\d+/, "");

/** The entry as it is written in RULE_IDS. */
export function formatEntry({ version, shape, plans, mergeAt }: RuleIdEntry): unknown {
  const id = `${version}.${shape}`;
  if (plans.size === 0) {
    return id;
  }
  return {
    id,
    plans: Object.fromEntries(plans),
    ...(mergeAt !== undefined && { merge_at: formatTime(mergeAt) }),
  };
}

/** The entry as a line to paste into a configuration. */
export const formatEntryLine = (name: string, entry: RuleIdEntry, format: ConfigFile["format"]): string =>
  format === "toml"
    ? `${formatTomlKey(name)} = ${formatTomlValue(formatEntry(entry))}`
    : `${JSON.stringify(name)}: ${JSON.stringify(formatEntry(entry))}`;

/** Builds the entry that lets a rule keep its current counters. */
export function buildEntry(rule: CounterIdentity, now: EpochMs): RuleIdEntry {
  const { version, shape, hasBans } = rule;
  const plans = new Map(Object.entries(rule.plans).filter(([, planVersion]) => planVersion !== version));
  const entry = { version, shape: hashShape(shape), plans };
  // Plans can be merged at the start of a calendar window, when all counters are 0. That is not safe with
  // `block_for`, because an automatic ban outlasts the window and is stored under the plan.
  if (plans.size === 0 || shape.calendar === undefined || hasBans || variesPerRequest(rule.plansBy)) {
    return entry;
  }
  return { ...entry, mergeAt: getCalendarWindow(shape.calendar, now).end };
}
