/** Warns about queues that cannot notice that a client has disconnected. */

import { isEnforced } from "../../../shared/rules/enforced.ts";
import type { Scope } from "../../config/worker-config.ts";
import type { RuleCheck } from "../context/check-types.ts";

const FLAG = "enable_request_signal";
/** From this compatibility date on, the flag is the default. */
const DEFAULT_SINCE = "2026-11-17";

const hasSignal = ({ compatibilityDate: date, compatibilityFlags: flags }: Scope): boolean =>
  flags.includes(FLAG) ||
  (typeof date === "string" && date >= DEFAULT_SINCE && !flags.includes("disable_request_signal"));

export const signalCheck: RuleCheck<"wait-without-signal"> = {
  codes: {
    "wait-without-signal": {
      topic: "settings",
      help: "Add `enable_request_signal` to `compatibility_flags`.",
    },
  },
  run({ rule, receiver, receiverFile: file }) {
    const queues = rule.waitMax !== undefined && isEnforced(rule);
    if (!queues || receiver === undefined || hasSignal(receiver)) {
      return [];
    }
    const text = `without the compatibility flag ${FLAG}, a queued request is still served after its client has disconnected, and delays the clients behind it. Add "${FLAG}" to ${receiver.tool.setting("compatibility_flags")}${file === undefined ? "" : ` in ${file}`}`;
    return [{ kind: "wait-without-signal", at: ["over"], text }];
  },
};
