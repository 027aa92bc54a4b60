/** The scenarios of `npm run clients`, by name. The other scenarios in this folder run only in tests. */

import { ACCESS_LOG } from "./access-log.ts";
import { REPEATED_EVICTIONS } from "./repeated-evictions.ts";
import { RETRY_AFTER } from "./retry-after.ts";
import type { Scenario } from "./scenario.ts";
import { STEADY_CLIENT } from "./steady-client.ts";
import { WINDOW_BOUNDARIES } from "./window-boundaries.ts";
import { WITHIN_LIMIT } from "./within-limit.ts";

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  "within-limit": WITHIN_LIMIT,
  "window-boundaries": WINDOW_BOUNDARIES,
  "retry-after": RETRY_AFTER,
  "repeated-evictions": REPEATED_EVICTIONS,
  "steady-client": STEADY_CLIENT,
  "access-log": ACCESS_LOG,
};
