/** The log in an application's tests. It shows mistakes, and no routine events. */
import { UNKNOWN_ADDRESS } from "../shared/keys/key.ts";
import { EventLog, type LogEvent } from "../shared/log-events.ts";
import type { RequestAttributes } from "../shared/request/attributes.ts";
import type { EpochMs } from "../shared/time.ts";

/** The first two warn about a deployment. Every test without a secret or a client's IP address would repeat them. */
const MUTED_EVENTS: readonly string[] = ["weak-secret", "hidden-address", "claim", "block", "release"];

/** Tests that were written for another rate limiter often name their clients in these headers. */
const IGNORED_IP_HEADERS: readonly string[] = ["X-Forwarded-For", "X-Real-IP"];

const createLog = (): EventLog => new EventLog((time) => new Date(time).toISOString());

export class TestLog {
  #log = createLog();
  /** These outlast a reset, after which the limiters find the same mistakes again. */
  readonly #mistakes = new Set<string>();

  formatLine(getEvent: () => LogEvent, now: EpochMs): string | undefined {
    const event = getEvent();
    if (MUTED_EVENTS.includes(event.event)) {
      return undefined;
    }
    const isMistake = "problem" in event || "problems" in event || event.event === "denies-all";
    if (isMistake && !this.#isNew(JSON.stringify(event))) {
      return undefined;
    }
    return this.#log.formatLine(() => event, now);
  }

  /** Warns if a key lacks the IP address that the request has in a header that Cloudflare does not vouch for. */
  checkKey(key: string, request: RequestAttributes): void {
    const header = IGNORED_IP_HEADERS.find((name) => request.header(name) !== undefined);
    const isShared = key.split("&").includes(`ip=${request.networkLocation ?? UNKNOWN_ADDRESS}`);
    if (header === undefined || !isShared || !this.#isNew(header)) {
      return;
    }
    const problem = `a request has ${header} but no CF-Connecting-IP header, so all such requests share one quota. Send the client's IP address in CF-Connecting-IP, as Cloudflare does`;
    console.warn(JSON.stringify({ event: "hidden-address", problem }));
  }

  /** The log's rate limit would not recover after the clock goes back. */
  resetRateLimit(): void {
    this.#log = createLog();
  }

  #isNew(mistake: string): boolean {
    const isNew = !this.#mistakes.has(mistake);
    this.#mistakes.add(mistake);
    return isNew;
  }
}
