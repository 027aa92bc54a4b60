import type { HiddenIpCause } from "../../../shared/request/caller.ts";
import { writeLog } from "../log.ts";

const PROBLEMS: Readonly<Record<HiddenIpCause, string>> = {
  removed:
    "requests have no CF-Connecting-IP header, so all clients in one network and location share a counter. Turn off the zone's " +
    'managed transform "Remove visitor IP headers", or forward the header if your own Worker or server rendering sends the requests',
  "pseudo-ipv4":
    "CF-Connecting-IP has pseudo IPv4 addresses for IPv6 clients, so CF-Connecting-IPv6 is used where it is present. Set " +
    'the zone\'s "Pseudo IPv4" to "Add header" or off',
};

/**
 * Warns about zone settings that hide clients' IP addresses. Each is logged once, because it affects every
 * request.
 */
export class HiddenIpWarnings {
  readonly #logged = new Set<HiddenIpCause>();

  warnOnce(cause: HiddenIpCause): void {
    if (this.#logged.has(cause)) {
      return;
    }
    this.#logged.add(cause);
    writeLog("warn", () => ({ event: "hidden-address", problem: PROBLEMS[cause] }));
  }
}
