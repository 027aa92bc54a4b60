/**
 * The schemas that validate query strings. The OpenAPI document is generated from them: run `npm run generate`
 * after a change.
 */

import * as v from "valibot";
import { EXPECTED_ANCHOR } from "../../../shared/isolate/anchor.ts";
import { PAGE_SIZE_MAX } from "../../../shared/protocol/list-entries.ts";
import { quote } from "../../../shared/quote.ts";
import { BadRequest } from "../../../worker/engine/errors.ts";
import { dropUndefined } from "../../../worker/remote/parse-input.ts";
import { DATE_FORMAT } from "../../common/dates.ts";
import { listQuerySchema } from "../lists/list-schemas.ts";

export const USAGE_PERIODS = ["hour", "day", "month", "period"] as const;

// A parameter that is repeated arrives as a list, which `v.string()` refuses.
const optionalText = v.exactOptional(v.string());
const optionalTime = v.exactOptional(v.union([v.string(), v.number()]));
const unixMs = v.exactOptional(v.pipe(v.string(), v.regex(/^[0-9]+$/), v.transform(Number), v.safeInteger()));

export const claimsQuerySchema = v.object({ rule: optionalText });
export const historyQuerySchema = v.object({ from: unixMs, at: unixMs, rule: optionalText });
export const hashQuerySchema = v.object({ by: v.exactOptional(v.literal("hash")) });
export const liveQuerySchema = v.object({ rule: optionalText, key: optionalText });
export const usageQuerySchema = v.object({
  rule: v.string(),
  key: optionalText,
  format: v.exactOptional(v.fallback(v.picklist(["json", "csv"]), "json")),
  anchor: optionalTime,
  at: optionalTime,
  cursor: optionalText,
  overview: optionalText,
});
export const periodQuerySchema = v.object({
  from: optionalTime,
  to: optionalTime,
  by: v.exactOptional(v.picklist(USAGE_PERIODS), "day"),
});

/** @param expected describes the valid values of each parameter */
const createParser =
  <S extends v.ObjectSchema<v.ObjectEntries, undefined>>(
    schema: S,
    expected: Record<keyof S["entries"], string>,
  ) =>
  (query: unknown): v.InferOutput<S> => {
    const parsed = v.safeParse(schema, dropUndefined(query));
    if (parsed.success) {
      return parsed.output;
    }
    const [item] = parsed.issues[0].path ?? [];
    if (item === undefined) {
      throw new BadRequest(`expected an object, got ${quote(query)}`);
    }
    const name = String(item.key);
    throw new BadRequest(`${name}: expected ${expected[name]}, got ${quote(item.value)}`);
  };

export const EXPECTED_MONTH = 'a month such as "2026-12"';

const rule = "the name of a rule";
const key = "one key";
const time = "Unix time in milliseconds";

export const parseClaimsQuery = /* @__PURE__ */ createParser(claimsQuerySchema, { rule });
export const parseHistoryQuery = /* @__PURE__ */ createParser(historyQuerySchema, {
  from: time,
  at: time,
  rule,
});
export const parseListQuery = /* @__PURE__ */ createParser(listQuerySchema, {
  rule,
  cursor: "the cursor of the previous page",
  limit: `an integer from 1 to ${PAGE_SIZE_MAX}`,
  inactive: '"true", "false" or "lost"',
});
export const parseHashQuery = /* @__PURE__ */ createParser(hashQuerySchema, { by: '"hash"' });
export const parseLiveQuery = /* @__PURE__ */ createParser(liveQuerySchema, { rule, key });
export const parseUsageQuery = /* @__PURE__ */ createParser(usageQuerySchema, {
  rule,
  key,
  format: '"json" or "csv"',
  anchor: EXPECTED_ANCHOR,
  at: DATE_FORMAT,
  cursor: '"start" or the cursor of the previous page',
  overview: EXPECTED_MONTH,
});
export const parsePeriodQuery = /* @__PURE__ */ createParser(periodQuerySchema, {
  from: DATE_FORMAT,
  to: DATE_FORMAT,
  by: '"hour", "day", "month" or "period"',
});

export const listParameters = (...schemas: readonly { readonly entries: object }[]): readonly string[] =>
  schemas.flatMap(({ entries }) => Object.keys(entries));

export const USAGE_PARAMETERS = listParameters(usageQuerySchema, periodQuerySchema);

/** The parameters that clients commonly add to get past caches. A number, as in `?1798345`, is one too. */
const CACHE_BUSTER = /^(_|_?ts?|v|cb|nocache|cachebust(er)?|timestamp|[\d.]+)$/i;

/** Returns the query without cache busters. A name stays if it could be a truncated parameter, such as `t` for `to`. */
export function removeCacheBusters<Value>(
  allowed: readonly string[],
  query: Record<string, Value>,
): Record<string, Value> {
  const isKept = (name: string): boolean =>
    !CACHE_BUSTER.test(name) || allowed.some((known) => known.startsWith(name.toLowerCase()));
  return Object.fromEntries(Object.entries(query).filter(([name]) => isKept(name)));
}

/** Refuses a parameter that a route does not read. A misspelled one would silently select other data. */
export function checkQueryParameters(
  allowed: readonly string[],
  query: object,
  kind = "query parameter",
): void {
  const unknown = Object.entries(query).find(
    ([name, value]) => value !== undefined && !allowed.includes(name),
  );
  if (unknown === undefined) {
    return;
  }
  const expected = allowed.length === 0 ? "this route has none" : `expected one of ${allowed.join(", ")}`;
  throw new BadRequest(`unknown ${kind} ${quote(unknown[0])}; ${expected}`);
}
