/** Reports the rules that depend on `request.cf` where requests lack it, as in Workers for Platforms. */

import { quote } from "../../../shared/quote.ts";
import { listExceptions } from "../../../shared/rules/matching/exceptions.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { logConfigProblems } from "../log.ts";

/**
 * True if a request has passed through Cloudflare, but has no `cf`. A request that a test or a cron handler
 * builds has no `cf` either, but it has no Ray ID.
 */
export const lacksLocation = (request: Request): boolean =>
  request.cf === undefined && request.headers.has("CF-Ray");

export function reportLocationRules(rules: readonly Rule[]): void {
  const affected = rules.filter(({ match }) =>
    [match, ...listExceptions(match)].some(({ country, asn }) => country ?? asn),
  );
  const problems = Array.from(
    new Set(affected.map(({ name }) => name)),
    (name) =>
      `rule ${quote(name)}: a condition on country or asn cannot match, because requests have no request.cf. Run the limiter in the Worker that receives them first`,
  );
  logConfigProblems(problems);
}
