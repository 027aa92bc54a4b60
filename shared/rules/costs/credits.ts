import { ALGORITHMS } from "../../algorithms/table.ts";
import type { Rule } from "../rule-types.ts";

/** Top-ups and credits need regular periods. */
export const canHaveCredits = ({ algorithm, align }: Pick<Rule, "algorithm" | "align">): boolean =>
  ALGORITHMS[algorithm].hasFixedWindows && align !== "first-request";
