/** Warns if `limits.subrequests` is too low for the calls that a request makes for other clients. */
import { BACKGROUND_CALLS_MAX, SUBREQUESTS_MIN } from "../../../worker/engine/hub/call-limits.ts";
import type { Scope } from "../../config/worker-config.ts";
import type { Check } from "../context/check-types.ts";
import type { Warning } from "../context/findings.ts";

type Code = "subrequest-limit";

/** The paths of the warnings are relative to the top level of the configuration. */
const findSubrequestWarnings = (scopes: readonly Scope[]): readonly Warning<Code>[] =>
  scopes.flatMap(({ subrequests: { value, at } }) => {
    if (typeof value !== "number" || value >= SUBREQUESTS_MIN) {
      return [];
    }
    const text =
      `${at.join(".")} is ${value}, but in a busy isolate one request makes up to ${BACKGROUND_CALLS_MAX} calls to Durable Objects ` +
      "for other clients. Beyond the limit, your handler's own calls fail too, and clients can be rejected under their limit. " +
      `Set it to at least ${SUBREQUESTS_MIN}`;
    return [{ kind: "subrequest-limit", rule: "", field: "", text, at }];
  });

export const subrequestCheck: Check<Code> = {
  codes: {
    "subrequest-limit": {
      topic: "setup",
      help: "Set [`limits.subrequests`](../operations/cloudflare.md#limits-on-calls) to at least 1,000, or remove it.",
    },
  },
  run: ({ checked }) => ({ warnings: findSubrequestWarnings(checked) }),
};
