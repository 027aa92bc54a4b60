import { Unavailable } from "./errors.ts";
import type { RuleHandle } from "./rule-handle.ts";

/**
 * Returns the hash keys of the earlier secrets. Throws `Unavailable` if KEY_SECRET_PREVIOUS could not be read,
 * because a report or an erasure would silently miss a part.
 */
export function listEarlierSecrets({ limiter }: RuleHandle): readonly Uint32Array[] {
  const { earlier, previousProblem } = limiter.secrets;
  if (previousProblem !== undefined) {
    throw new Unavailable(previousProblem);
  }
  return earlier.map(({ keys }) => keys);
}
