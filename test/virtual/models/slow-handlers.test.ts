/** Random traffic whose handlers take up to ten minutes, beside a central counter. `SEED` and `SEEDS` choose the runs. */

import { describe, expect, it } from "vitest";
import { isPlainRun } from "../../length.ts";
import { PROGRAMS } from "./slow-handlers/programs.ts";
import { chooseScenario, run, SEEDS } from "./slow-handlers/run.ts";

describe.each(SEEDS)("seed %i", (seed) => {
  for (const [index, [name, program]] of Object.entries(PROGRAMS).entries()) {
    it.skipIf(isPlainRun && index % 4 > 0)(name, async () => {
      const scenario = chooseScenario(program, index, seed);
      expect(await run(program, scenario), JSON.stringify(scenario)).toEqual([]);
    });
  }
});
