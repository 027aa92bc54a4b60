/** Which test notices which mistake. Most mistakes are planted together, so that all tests run about once, not once for each. */
import type { Mistake } from "./draw.ts";

export interface Run {
  /** The files that ran to their end without a failure. */
  readonly passed: readonly string[];
  /** The first file that failed; where a run hung or did not start, all that did not pass. */
  readonly failed: readonly string[];
}

export interface Suite {
  /** Test files in groups, the quickest first. */
  readonly groups: readonly (readonly string[])[];
  /** A few quick tests that are likely to notice a mistake. */
  near(mistake: Mistake): readonly string[];
  /** Runs tests until one fails. */
  run(tests: readonly string[], mistakes: readonly Mistake[]): Promise<Run>;
}

/**
 * A mistake is noticed by a test that fails with this mistake alone, and passes without it.
 * @returns the mistakes that no test notices
 */
export async function unnoticed(
  suite: Suite,
  mistakes: readonly Mistake[],
  onNoticed: (mistake: Mistake, tests: readonly string[]) => void,
  onUnexplained: (tests: readonly string[]) => void,
): Promise<readonly Mistake[]> {
  const left = new Set(mistakes);
  const fails = async (tests: readonly string[], some: readonly Mistake[]): Promise<boolean> =>
    (await suite.run(tests, some)).failed.length > 0;
  const isNoticed = async (mistake: Mistake, tests: readonly string[]): Promise<boolean> => {
    const { failed } = await suite.run(tests, [mistake]);
    if (failed.length === 0 || (await fails(failed, []))) return false;
    onNoticed(mistake, failed);
    return left.delete(mistake);
  };
  for (const mistake of mistakes) await isNoticed(mistake, suite.near(mistake));
  for (let tests of suite.groups)
    while (tests.length > 0 && left.size > 0) {
      const { passed, failed } = await suite.run(tests, [...left]);
      let suspects = failed.length === 0 ? [] : [...left];
      while (suspects.length > 1) {
        const half = suspects.splice(0, suspects.length / 2);
        if (await fails(failed, half)) suspects = half;
      }
      // A test that has noticed one mistake may notice another. A failure that no single mistake explains is passed over.
      const isExplained = suspects[0] !== undefined && (await isNoticed(suspects[0], failed));
      if (!isExplained && failed.length > 0) onUnexplained(failed);
      tests = tests.filter((test) => !passed.includes(test) && (isExplained || !failed.includes(test)));
    }
  return [...left];
}
