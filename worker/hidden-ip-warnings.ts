import type { HiddenIpCause } from "../shared/request/caller.ts";
import { writeLog } from "./log.ts";

const PROBLEMS: Readonly<Record<HiddenIpCause, string>> = {
  removed:
    "requests come without CF-Connecting-IP, so clients of one network and place count as one: turn off the zone's " +
    'managed transform "Remove visitor IP headers", or hand the header on if it is a Worker of yours that sends them',
  "pseudo-ipv4":
    "CF-Connecting-IP has pseudo addresses for IPv6; clients count by CF-Connecting-IPv6 instead where it is there: set " +
    'the zone\'s "Pseudo IPv4" to "Add header" or off',
};

/**
 * Warns about zone settings that hide clients' IP addresses. Each is logged once, because it affects every
 * request.
 */
export class HiddenIpWarnings {
  readonly #logged = new Set<HiddenIpCause>();

  warnOnce(cause: HiddenIpCause): void {
    if (this.#logged.has(cause)) return;
    this.#logged.add(cause);
    writeLog("warn", () => ({ event: "hidden-address", problem: PROBLEMS[cause] }));
  }
}
