/** Reports of clients' usage, as a rule's two collectors have it. They are for invoices, so they say where the two differ. */
import * as v from "valibot";
import type { Env } from "../../coordinator/env.ts";
import { within } from "../../coordinator/timer.ts";
import { quote } from "../../shared/quote.ts";
import { type DurationMs, durationMs, epochMs } from "../../shared/time.ts";
import { COLLECTOR_REGIONS, COLLECTORS, collectorName } from "../../shared/usage/collectors.ts";
import { OTHERS } from "../../shared/usage/others.ts";
import { ANSWERS_MAX, HOUR_MS, hourAt, type UsageAnswer } from "../../shared/usage/parts.ts";
import { DATE_FORMAT, parseDate } from "./dates.ts";
import { BadRequest, dropUndefined, Unavailable } from "./limit-request.ts";

const CALL_MAX: DurationMs = durationMs(10_000);

/** More than collectors keep. */
const HOURS_MAX = 401 * 24;

const PERIODS = ["hour", "day", "month"] as const;

/** One client's usage in one period. */
export interface ClientUsage {
  /** The readable key where it is shown, else a hash that is its own. */
  readonly key: string;
  /** The beginning of the period: ISO 8601, by UTC. */
  readonly from: string;
  /** Cost, as answers have settled it. */
  readonly admitted: number;
  readonly denied: number;
}

export interface UsageReport {
  readonly rule: string;
  readonly by: (typeof PERIODS)[number];
  readonly from: string;
  /** The end of the time, which is not part of it. */
  readonly to: string;
  /** Beginnings of the periods of which the collectors say different things; null if only one could be asked. */
  readonly differs: readonly string[] | null;
  readonly usage: readonly ClientUsage[];
}

const time = v.pipe(v.string(), v.transform(parseDate), v.number());

const querySchema = v.object({
  from: v.exactOptional(time),
  to: v.exactOptional(time),
  by: v.exactOptional(v.picklist(PERIODS), "day"),
});

const ALLOWED: Readonly<Record<string, string>> = {
  from: DATE_FORMAT,
  to: DATE_FORMAT,
  by: PERIODS.join(", "),
};

/** Reads `from`, `to` and `by` of a query. Without them it is this month, by the day. Whole hours count. */
export function readPeriod(query: Readonly<Record<string, unknown>>): Period {
  const parsed = v.safeParse(querySchema, dropUndefined(query));
  if (!parsed.success) {
    const field = String(parsed.issues[0]?.path?.[0]?.key);
    throw new BadRequest(`the query, "${field}": found ${quote(query[field])}; allowed is ${ALLOWED[field]}`);
  }
  const now = new Date();
  const {
    from = Date.UTC(now.getUTCFullYear(), now.getUTCMonth()),
    to = now.getTime() + HOUR_MS,
    by,
  } = parsed.output;
  if (query.to !== undefined && to < from)
    throw new BadRequest(
      `the query, "to": found ${quote(query.to)}; allowed is a time after "from", which is ${new Date(from).toISOString()}`,
    );
  // Collectors keep no older hours, and the future has none.
  const end = Math.min(hourAt(epochMs(now.getTime())) + 1, hourAt(epochMs(to)));
  const first = Math.max(end - HOURS_MAX, hourAt(epochMs(from)));
  return { from: first, to: Math.max(first + 1, end), by };
}

interface Period {
  readonly from: number;
  readonly to: number;
  readonly by: (typeof PERIODS)[number];
}

/** @param key a client, as collectors know it; all unless given */
export async function usageOf(env: Env, rule: string, period: Period, key?: string): Promise<UsageReport> {
  const asked = { ...period, ...(key !== undefined && { key }) };
  const answers = await Promise.all(
    COLLECTORS.map((which) => {
      const name = collectorName(rule, which);
      const collector = env.KEY_OWNER.getByName(name, { locationHint: COLLECTOR_REGIONS[which] });
      return within(collector.usage(asked), CALL_MAX).catch(() => undefined);
    }),
  );
  const said = answers.filter(
    (answer) => answer !== undefined,
  ) as unknown as readonly (readonly UsageAnswer[])[];
  if (answers.includes(null))
    throw new BadRequest(
      `the query: found more than ${ANSWERS_MAX} clients and periods; allowed is a shorter time, a longer "by", or one "key"`,
    );
  if (said.length === 0) throw new Unavailable("neither collector could be reached");
  // With too many clients each collector may have put others together: the one that has counted more is taken.
  const isCrowded = said.some((answers) => answers.some(([client]) => client === OTHERS));
  const [one = 0, other = one] = said.map((all) =>
    all.reduce((sum, answer) => sum + answer[2] + answer[3], 0),
  );
  const differing = isCrowded && one === other ? [] : [...merged(said).differing];
  const { found } = merged(isCrowded ? [said[other > one ? 1 : 0] ?? []] : said);
  return {
    ...{ rule, by: period.by, from: iso(period.from), to: iso(period.to) },
    differs: said.length < COLLECTORS.length ? null : [...differing].sort((a, b) => a - b).map(iso),
    usage: Array.from(found.values(), ({ key, at, admitted, denied }) => ({
      key,
      from: iso(at),
      admitted,
      denied,
    })),
  };
}

function merged(said: readonly (readonly UsageAnswer[])[]) {
  const differing = new Set<number>();
  const found = new Map<
    string,
    { key: string; at: number; admitted: number; denied: number; times: number }
  >();
  for (const [client, at, admitted, denied, label] of said.flat()) {
    const name = `${at} ${client}`;
    const known = found.get(name);
    if (known === undefined) found.set(name, { key: label ?? client, at, admitted, denied, times: 1 });
    else {
      if (known.admitted !== admitted || known.denied !== denied) differing.add(at);
      // Every part counts once at each collector: the one that says less has yet to get some.
      known.admitted = Math.max(known.admitted, admitted);
      known.denied = Math.max(known.denied, denied);
      known.times += 1;
    }
  }
  for (const { at, times } of found.values()) if (times < said.length) differing.add(at);
  return { differing, found };
}

const iso = (hour: number): string => new Date(hour * HOUR_MS).toISOString().replace(".000", "");

/** For spreadsheets: a text that begins like a formula stays a text. */
export function csvOf({ usage }: UsageReport): string {
  const cell = (value: string | number): string => {
    const text = typeof value === "string" && /^[=+\-@\t\r]/.test(value) ? `'${value}` : String(value);
    return /[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
  };
  const rows = usage.map(({ key, from, admitted, denied }) =>
    [key, from, admitted, denied].map(cell).join(","),
  );
  return [...["key,from,admitted,denied"], ...rows, ""].join("\r\n");
}
