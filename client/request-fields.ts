/** Builds the bodies of `limit`, `peek` and `acquire`. */
import type { LimitRequest, LimitTogether } from "./requests.ts";

/** Bounds the log and the memory, because an application may pass on an object from its own client. */
const REPORTED_MAX = 20;
const NAME_LENGTH_MAX = 64;

export const hasSeveralRules = (request: LimitRequest | LimitTogether): request is LimitTogether =>
  "all" in request && request.all !== undefined;

/**
 * Keeps only the fields that the API knows, and warns once about each other field. The API would refuse the
 * whole request because of such a field.
 */
export class RequestFields {
  readonly #reported = new Set<string>();

  /** @param more the method's own fields */
  toBody(request: LimitRequest | LimitTogether, more?: object): object {
    return hasSeveralRules(request)
      ? this.#reportDropped(request, { all: request.all.map((entry) => this.#pick(entry)), ...more })
      : this.#pick(request, more);
  }

  #pick(request: LimitRequest, more?: object): object {
    const { rule, key, cost = 1, plan, anchor, holdMs, drain } = request;
    return this.#reportDropped(request, { rule, key, cost, plan, anchor, holdMs, drain, ...more });
  }

  #reportDropped(request: object, body: object): object {
    const known = Object.keys(body);
    for (const [field, value] of Object.entries(request)) {
      if (value === undefined || known.includes(field)) {
        continue;
      }
      const name = JSON.stringify(field.slice(0, NAME_LENGTH_MAX));
      if (this.#reported.has(name) || this.#reported.size >= REPORTED_MAX) {
        continue;
      }
      this.#reported.add(name);
      const advice = field === "limit" ? " To change a client's limit, pass a plan or call override." : "";
      console.warn(
        `onecount: RateLimiterClient ignores the field ${name}, expected one of ${known.join(", ")}.${advice}`,
      );
    }
    return body;
  }
}
