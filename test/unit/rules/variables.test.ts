/** What the variables of a Worker may say. */
import { describe, expect, it } from "vitest";
import {
  ENUM_VARIABLES,
  findVariableProblems,
  formatVariableProblem,
  parseBoolean,
} from "../../../shared/rules/variables.ts";

describe("a switch", () => {
  it.each<[boolean | undefined, readonly unknown[]]>([
    [true, [true, "true", "on", "yes", "1", "TRUE", "Yes"]],
    [false, [false, "false", "off", "no", "0", "FALSE", "No"]],
    [undefined, ["ture", "truefalse", "2", "none"]],
  ])("is %s where it is spelled %j", (expected, spellings) => {
    expect(spellings.map(parseBoolean)).toEqual(spellings.map(() => expected));
  });
});

describe("a variable", () => {
  it("is right where it is not there, or says one of its words", () => {
    expect(findVariableProblems({})).toEqual([]);
    for (const [name, words] of Object.entries(ENUM_VARIABLES))
      for (const word of words) expect(findVariableProblems({ [name]: word })).toEqual([]);
  });

  it("is wrong with any other word, and says which there are", () => {
    for (const [name, words] of Object.entries(ENUM_VARIABLES))
      expect(findVariableProblems({ [name]: "maybe" }).map(formatVariableProblem)).toEqual([
        `${name}: expected one of ${words.join(", ")}, got "maybe"`,
      ]);
  });
});
