/** Only the release check runs the mutants. This test reports at once when a change of the source outdates one. */
import { expect, it } from "vitest";
import { ALL_MUTANTS, CONTROLS } from "./all-mutants.ts";
import { MODEL_CHECKER_MUTANTS } from "./mutants-isolate.ts";
import { applyEdits } from "./mutate.ts";

it.each([...ALL_MUTANTS, ...MODEL_CHECKER_MUTANTS, ...CONTROLS])(
  "the edits of the mutant $name apply",
  async ({ edits }) => {
    for (const { file } of edits) {
      expect(await applyEdits(file, edits)).not.toBe(await applyEdits(file, []));
    }
  },
);
