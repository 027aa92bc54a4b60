/** Reports the requests that static assets answer before the Worker runs. */

import { findAssetWarnings, getAssetNotes } from "../context/assets.ts";
import type { Check, RuleCheck } from "../context/check-types.ts";

export const answeredByFilesCheck: RuleCheck<"answered-by-files"> = {
  codes: {
    "answered-by-files": {
      topic: "unlimited",
      help: "Add the rule's path to `assets.run_worker_first`, so that the Worker runs before the static assets.",
    },
  },
  run: ({ rule, served }) => findAssetWarnings(rule, served),
};

export const staticAssetCheck: Check = {
  codes: {},
  run: ({ ruleSets }) => ({ notes: ruleSets.flatMap(({ served }) => getAssetNotes(served)) }),
};
