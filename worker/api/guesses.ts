/**
 * Guesses at the admin token. A limiter of their own counts them by the client's address, as it would any requests, and
 * beyond the limit each answer comes late: the same answer as before. Requests with the right token are not counted
 * here, so nobody behind the same address can keep their sender out.
 */

import type { Env } from "../../coordinator/env.ts";
import { sleep } from "../../coordinator/timer.ts";
import type { HostAndPath } from "../../shared/request/url.ts";
import { parseRules, type Rule } from "../../shared/rules/rule.ts";
import type { DurationMs } from "../../shared/time.ts";
import { after, between, durationMs, type EpochMs, epochMs, NEVER } from "../../shared/time.ts";
import { Limiter, type Secrets } from "../limiter.ts";
import { writeLog } from "../log.ts";
import type { Background } from "../owners/courier.ts";
import { popHere } from "../place.ts";
import { RequestTraits } from "../request-traits.ts";

/** How late the answer to a guess is, once there were too many: nothing to a person, and half a guess a second to a program. */
export const GUESS_PAUSE: DurationMs = durationMs(2_000);

/** Answers that one isolate holds back: about 5 KB each. Past it they leave at once, or guessers would fill its memory. */
export const GUESSES_PAUSED_MAX = 1_024;

/** Sets of the table that guessers are counted in: 2,048 addresses, 82 KB. */
export const GUESSERS_SETS = 256;

/** After so long without a guess the next one is news, and stands in the log. */
export const GUESSES_APART: DurationMs = durationMs(3_600_000);

/** The threshold is the limit: a few mistakes at one isolate ask no owner. */
const RULE = {
  name: "admin-token",
  limit: 30,
  threshold: 30,
  window: "1m",
  block_for: "10m",
  lease: 0,
  grace: 0,
};
/** Of no rule that somebody wrote: versions of those are hashes. */
export const GUESSES_VERSION = "0000000000000001";

const rules = (): readonly Rule[] => {
  const parsed = parseRules([RULE]);
  return parsed.ok ? parsed.rules.map((rule) => ({ ...rule, version: GUESSES_VERSION })) : [];
};

export class Guesses {
  readonly #env: Env;
  readonly #secrets: Secrets;
  #limiter: Limiter | undefined;
  /** When each delayed response is due, earliest first. A counter would never go down for a request that is cancelled. */
  readonly #pausedUntil: EpochMs[] = [];
  #guesses = 0;
  #lastAt: EpochMs = NEVER;
  #nextLogged = 1;

  constructor(env: Env, secrets: Secrets) {
    this.#env = env;
    this.#secrets = secrets;
  }

  /** Counts a guess, and resolves when it may be answered. Never rejects. */
  async count(request: Request, where: HostAndPath, background: Background): Promise<void> {
    try {
      const now = epochMs(Date.now());
      this.#log(popHere(request), now);
      const decision = await this.#own().decide(new RequestTraits(request, where), now, background);
      if (decision?.admitted === false) await this.#pause();
    } catch (error) {
      writeLog("error", () => ({ event: "limiter-fault", error: String(error) }));
    }
  }

  /** Most isolates never see a guess. ENFORCE and the like are for the site's rules. */
  #own(): Limiter {
    const { KEY_OWNER, REGION_HUB } = this.#env;
    this.#limiter ??= new Limiter({ KEY_OWNER, REGION_HUB }, rules(), this.#secrets, { sets: GUESSERS_SETS });
    return this.#limiter;
  }

  async #pause(): Promise<void> {
    const now = epochMs(Date.now());
    while ((this.#pausedUntil[0] ?? Number.POSITIVE_INFINITY) <= now) this.#pausedUntil.shift();
    if (this.#pausedUntil.length >= GUESSES_PAUSED_MAX) return;
    this.#pausedUntil.push(after(now, GUESS_PAUSE));
    await sleep(GUESS_PAUSE);
  }

  /** The first guess has a line, then the tenth, the hundredth and so on. After a long pause it begins anew. */
  #log(pop: string, now: EpochMs): void {
    if (between(this.#lastAt, now) > GUESSES_APART) {
      this.#guesses = 0;
      this.#nextLogged = 1;
    }
    this.#lastAt = now;
    this.#guesses += 1;
    if (this.#guesses < this.#nextLogged) return;
    this.#nextLogged *= 10;
    const guesses = this.#guesses;
    writeLog("warn", () => ({ event: "wrong-token", pop, guesses }));
  }
}
