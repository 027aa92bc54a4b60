/** An exact limiter without latency, optionally with one bug. */

import { durationMs } from "../../../../shared/time.ts";
import type { OpenClientWorld } from "../../../../simulation/clients/world.ts";
import { ExactCounter } from "../../../../simulation/replay/exact-counter.ts";
import { seededRandom } from "../../../../simulation/tools/random.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";

export type Bug =
  | "allows one too few"
  | "allows one too many"
  | "charges rejected requests"
  | "counts separately in each isolate"
  | "retry time too early"
  | "retry time too late";

const START = 1_700_000_000_000;

export const createReferenceLimiter =
  (bug?: Bug): OpenClientWorld =>
  ({ rules: configured, seed }) => {
    const limitError = bug === "allows one too few" ? -1 : bug === "allows one too many" ? 1 : 0;
    const retryErrorMs = bug === "retry time too early" ? -5 : bug === "retry time too late" ? 5_000 : 0;
    const rules = readRules(configured).map((rule) => ({
      ...rule,
      limit: rule.limit + (rule.algorithm === "token-bucket" ? 0 : limitError),
      burst: rule.burst + limitError,
    }));
    const counter = new ExactCounter();
    let now = START + 60_000 * seededRandom(seed)();
    return {
      get now() {
        return now;
      },
      calls: 0,
      evict() {},
      step: () => false,
      runUntil(time) {
        now = Math.max(now, time);
      },
      request(at, { client, cost = 1, rules: matching = rules.map((_, index) => index) }, done) {
        const charges = rules
          .filter((_, index) => matching.includes(index))
          .map((rule) => ({
            rule,
            key: bug === "counts separately in each isolate" ? `${client} ${at}` : client,
            grid: { lengthMs: rule.window, offsetMs: durationMs(0) },
          }));
        const fitting = charges.map((charge) => counter.fitsFrom(now, charge, cost));
        const retryAt = Math.max(...fitting);
        const admitted = retryAt <= now;
        for (const [index, charge] of charges.entries()) {
          if (admitted || (bug === "charges rejected requests" && (fitting[index] as number) <= now)) {
            counter.admit(now, charge, cost);
          }
        }
        done({ admitted, retryAt: retryAt + retryErrorMs, waited: false });
      },
    };
  };
