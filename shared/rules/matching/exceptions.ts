import type { Conditions, Match } from "../rule-types.ts";

/** Returns `match.not` as a list, however it is written. */
export const listExceptions = ({ not = [] }: Pick<Match, "not">): readonly Conditions[] => [not].flat();
