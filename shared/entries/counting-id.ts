import { getOwnCalendar } from "../calendar.ts";
import type { RulePolicy } from "../protocol/policy.ts";
import { getNominalWindow } from "./override-rate.ts";

/** A counter means the same under two policies with the same id, even if their windows start at different times. */
export function getCountingId(policy: RulePolicy): string {
  const { algorithm, atOnce, grid } = policy;
  const unit = getOwnCalendar(policy)?.unit;
  return `${algorithm} ${atOnce} ${unit === "forever" ? unit : getNominalWindow(unit, grid.lengthMs)}`;
}
