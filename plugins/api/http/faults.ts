/** Turns unexpected errors into errors that a caller of the API may see. */

import { describeFault } from "../../../shared/fault.ts";
import { escapeUnsafe } from "../../../shared/quote.ts";
import { Unavailable } from "../../../worker/engine/errors.ts";

/** Logs an unexpected error. It can occur at any point of a call, so a repeat is not known to be safe. */
export function toUnavailable(error: unknown): Unavailable {
  if (error instanceof Unavailable) {
    return error;
  }
  console.error(escapeUnsafe(JSON.stringify({ event: "api-fault", ...describeFault(error) })));
  return new Unavailable("the call failed, and may have taken effect; see the Worker's log", false);
}
