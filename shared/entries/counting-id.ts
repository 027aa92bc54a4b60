import type { RulePolicy } from "../protocol/policy.ts";
import { getNominalWindow } from "./override-rate.ts";

/** A counter means the same under two policies with the same id, even if their windows start at different times. */
export const getCountingId = ({ algorithm, atOnce, calendar, grid }: RulePolicy): string =>
  `${algorithm} ${atOnce} ${getNominalWindow(calendar, grid.lengthMs)}`;
