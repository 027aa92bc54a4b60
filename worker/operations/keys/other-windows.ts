/** Finds the window that a command has missed. Calls with the option `window` have counters of their own. */

import { withTimeout } from "../../../platform/timer.ts";
import { type Scope, sendToOwner } from "../call.ts";
import { type Candidates, rankUse } from "./candidates.ts";

/** The search only explains a result, so an outage must not delay that result for long. */
const SEARCH_MS = 2_000;

/** Returns a warning if the client is counted under another window of its rule. Never rejects. */
export function findOtherWindow(scope: Scope, candidates: Candidates): Promise<string | undefined> {
  const search = async (): Promise<string> => {
    const handles = (await scope.listWindows?.(candidates[0].rule.name)) ?? [];
    const counters = handles.flatMap((handle) =>
      candidates.map((one) => one.with({ limit: "unknown" }, handle)),
    );
    const { name } = await Promise.any(
      counters.map(async (counter) =>
        counter.hasCounted || rankUse(await sendToOwner(scope, counter, { kind: "peek" })) > 0
          ? counter.rule
          : Promise.reject(),
      ),
    );
    return `the client's calls pass the window "${name.split(".").at(-1)}". Pass that window too, or name the rule "${name}"`;
  };
  return withTimeout(
    search().catch(() => undefined),
    SEARCH_MS,
  );
}
