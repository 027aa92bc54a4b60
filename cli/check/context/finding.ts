import type { ProblemPath } from "../../../shared/rules/parsing/rule-problem.ts";
import type { SharedCode } from "../../project/warning-codes.ts";

/** A finding about one rule, before the rule's name is added. */
export interface Finding<Code extends string = never> {
  readonly kind: Code | SharedCode;
  readonly at: ProblemPath;
  readonly text: string;
}

/** A probable mistake is a warning, and a possible one is a note. */
export interface Suspicion {
  readonly level: "warning" | "note";
  readonly text: string;
}
