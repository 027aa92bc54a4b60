/** Validates the variables of a Worker. */
import { describe, expect, it } from "vitest";
import {
  ENUM_VARIABLES,
  findVariableProblems,
  formatVariableProblem,
  parseBoolean,
} from "../../../../../shared/rules/variables/variables.ts";

describe("a boolean variable", () => {
  it.each<[boolean | undefined, readonly unknown[]]>([
    [true, [true, "true", "on", "yes", "1", "TRUE", "Yes"]],
    [false, [false, "false", "off", "no", "0", "FALSE", "No"]],
    [undefined, ["ture", "truefalse", "2", "none"]],
  ])("is parsed as %s from %j", (expected, spellings) => {
    expect(spellings.map(parseBoolean)).toEqual(spellings.map(() => expected));
  });
});

describe("an enum variable", () => {
  it("is valid if it is unset or has one of its allowed values", () => {
    expect(findVariableProblems({})).toEqual([]);
    for (const [name, values] of Object.entries(ENUM_VARIABLES)) {
      for (const value of values) {
        expect(findVariableProblems({ [name]: value })).toEqual([]);
      }
    }
  });

  it("is reported with its allowed values if it has any other value", () => {
    for (const [name, values] of Object.entries(ENUM_VARIABLES)) {
      expect(findVariableProblems({ [name]: "maybe" }).map(formatVariableProblem)).toEqual([
        `${name}: expected one of ${values.join(", ")}, got "maybe"`,
      ]);
    }
  });
});
