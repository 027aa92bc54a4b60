import { escapeUnsafe, quote } from "../../../shared/quote.ts";

const KEY_EFFECT = "such requests count by the rule's own key, which by default is the IP address";

/** Logs the failures of one middleware's callbacks. Each is logged once, because it may recur on every request. */
export class CallbackFaults {
  readonly #reported = new Set<string>();

  /** @param id only the first problem with this id is logged */
  report(callback: string, problem: string, id = callback): undefined {
    if (this.#reported.has(id)) {
      return;
    }
    this.#reported.add(id);
    const effect = callback === "key" ? KEY_EFFECT : undefined;
    console.error(escapeUnsafe(JSON.stringify({ event: "callback-fault", callback, problem, effect })));
  }

  reportThrow(callback: string, error: unknown): undefined {
    this.report(callback, `threw ${describeError(error)}`);
  }

  readonly reportBodyGone = (): void =>
    this.report("body", "was already read. Run the limiter first, or read a clone of the request");
}

/** A callback may throw a client's JSON, for which `String` can throw too. */
function describeError(error: unknown): string {
  try {
    return String(error);
  } catch {
    return quote(error);
  }
}
