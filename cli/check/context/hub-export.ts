/** Reports a configuration that declares the optional class `RegionHub` although the code does not export it. */

import type { Scope } from "../../config/worker-config.ts";
import type { CodeAnalysis } from "../../source/analysis.ts";
import type { BindingProblem } from "./bindings.ts";

export function findHubExportProblems(
  { declared }: Scope,
  { withoutHub }: CodeAnalysis,
): readonly BindingProblem[] {
  if (withoutHub === undefined || !declared.classes.has("RegionHub")) {
    return [];
  }
  const message = `the configuration declares the class RegionHub, but ${withoutHub} does not export it, so a deploy fails. Export RegionHub from the same module as KeyOwner, or create it with createRegionHub`;
  return [{ binding: "exports", message, at: ["main"], additions: [] }];
}
