/**
 * Notices a limiter that stands before the site's log-in. There `customerOf` knows nobody, paying customers get the limit of
 * strangers, and nothing fails. So the function is asked again after some requests of strangers: if it knows them then, the log says so.
 */
import type { Configured } from "../config.ts";
import type { Visit } from "../request.ts";
import { reportOnce } from "./misplaced.ts";

/** So many strangers of an isolate are looked at again, and then one in so many: the site's function may ask a database. */
const LOOKS = 64;

const strangers = new WeakMap<Configured, { count: number }>();

export class OrderWatch {
  readonly #questions = new WeakMap<Visit, () => Promise<boolean>>();

  /** @param isKnownNow asks the site's function again */
  stranger(visit: Visit, isKnownNow: () => Promise<boolean>): void {
    // Under another rule the same request may be a stranger on purpose, so each rule has its question.
    const before = this.#questions.get(visit);
    if (before !== undefined) {
      this.#questions.set(visit, async () => (await before()) || isKnownNow());
      return;
    }
    const seen = strangers.get(visit.config) ?? { count: 0 };
    strangers.set(visit.config, seen);
    seen.count += 1;
    if (seen.count <= LOOKS || seen.count % LOOKS === 0) this.#questions.set(visit, isKnownNow);
  }

  /** Call it when the site has answered. */
  answered(visit: Visit): void {
    const isKnownNow = this.#questions.get(visit);
    if (isKnownNow === undefined) return;
    const problem =
      "customerOf knows a customer only after the limiter has decided, so customers count as strangers: put the log-in before the limiter";
    const report = (isKnown: boolean): void => {
      if (isKnown) reportOnce(strangers.get(visit.config) as object, problem);
    };
    // The site may have used up what its function reads.
    visit.background.waitUntil(isKnownNow().then(report, () => undefined));
  }
}
