/** The jobs and the report of `--thin`: thinly spread clients at several rates, with and without spread detection. */
import { formatNumber, formatShortDuration, formatTable } from "../../cli/terminal/columns.ts";
import { getMissProbability, getSpreadPlan } from "../../shared/rules/bounds/spread-plan.ts";
import { getPercentiles, type Percentiles } from "./percentiles.ts";
import { createThinRule, type ThinOptions, type ThinReport, type ThinRun } from "./thin.ts";

/** The client's requests per second. */
const RATES = [50, 500] as const;
/** The number of clients that run in one world. */
const CLIENTS_MAX = 50;
/** Without detection all clients have the same outcome, so a few are enough. */
const CLIENTS_WITHOUT_DETECTION = 5;

/** Returns the documented probability that a client is still undetected when it reaches its limit. */
export const getMissProbabilityAtLimit = (): number => {
  const rule = createThinRule("auto");
  const plan = getSpreadPlan(rule);
  return plan === undefined ? 1 : getMissProbability(plan, rule.limit);
};

/** The results of all clients at one rate. */
export interface ThinFigures extends Omit<ThinReport, "runs"> {
  readonly clients: number;
  readonly found: number;
  readonly sentBeforeFound: Percentiles;
  readonly foundMs: Percentiles;
  readonly knownMs: Percentiles;
  readonly admitted: Percentiles;
  /**
   * The number of clients that were allowed more than the limit plus what they sent until the claim had reached all
   * isolates.
   */
  readonly beyond: number;
}

/**
 * Lists the jobs, longest first.
 * @param clients the number of clients at each rate
 */
export function* listThinJobs(
  where: Pick<ThinOptions, "places" | "isolatesPerPlace">,
  clients: number,
): Generator<ThinOptions> {
  for (const rate of RATES.toReversed()) {
    for (let done = 0; done < clients; done += CLIENTS_MAX) {
      const count = Math.min(CLIENTS_MAX, clients - done);
      yield { ...where, rate, spread: "auto", clients: count, seed: 1 + done / CLIENTS_MAX };
    }
    yield { ...where, rate, spread: "off", clients: Math.min(clients, CLIENTS_WITHOUT_DETECTION), seed: 1 };
  }
}

export const summarizeThin = (reports: readonly ThinReport[]): readonly ThinFigures[] =>
  (["auto", "off"] as const).flatMap((spread) =>
    RATES.map((rate) => summarizeRate(reports.filter((one) => one.spread === spread && one.rate === rate))),
  );

/** @param reports must have the same rate and the same `spread` setting */
export function summarizeRate(reports: readonly ThinReport[]): ThinFigures {
  const [first] = reports;
  if (first === undefined) {
    throw new RangeError("no client ran");
  }
  const { spread, rate, isolates } = first;
  const runs = reports.flatMap((report) => report.runs);
  const found = runs.filter(({ sentBeforeFound }) => sentBeforeFound !== undefined);
  const allowed = ({ knownMs }: ThinRun): number => createThinRule(spread).limit + (rate * knownMs) / 1_000;
  return {
    spread,
    rate,
    isolates,
    clients: runs.length,
    found: found.length,
    sentBeforeFound: getPercentiles(found.map(({ sentBeforeFound }) => sentBeforeFound ?? 0)),
    foundMs: getPercentiles(found.map(({ foundMs }) => foundMs)),
    knownMs: getPercentiles(found.map(({ knownMs }) => knownMs)),
    admitted: getPercentiles(runs.map(({ admitted }) => admitted)),
    beyond: runs.filter((run) => run.admitted > allowed(run)).length,
    callsMax: Math.max(...reports.map(({ callsMax }) => callsMax)),
  };
}

/** Returns true if no client exceeded its bound, and no isolate sent more than one sample per second. */
export const isThinValid = (figures: readonly ThinFigures[]): boolean =>
  figures.every(({ spread, beyond, callsMax }) => spread === "off" || (beyond === 0 && callsMax <= 1));

export function formatThin(figures: readonly ThinFigures[]): string {
  const { limit, window, threshold } = createThinRule("auto");
  const rows = figures.map((one) => {
    const spread = ({ p50, max }: Percentiles, format: (value: number) => string): string =>
      one.found === 0 ? "" : `${format(p50)} (${format(max)})`;
    return [
      ...[one.spread, `${one.rate}/s`, `${formatNumber(one.found)} of ${formatNumber(one.clients)}`],
      ...[
        spread(one.sentBeforeFound, formatNumber),
        spread(one.foundMs, formatShortDuration),
        spread(one.knownMs, formatShortDuration),
      ],
      `${formatNumber(one.admitted.p50)} (${formatNumber(one.admitted.max)})`,
      ...[formatNumber(one.beyond), String(one.callsMax)],
    ];
  });
  const head = [
    "spread",
    "rate",
    "detected",
    "sent before",
    "detected after",
    "propagated after",
    "allowed",
    "over",
  ];
  return `${[
    `One client, ${formatNumber(figures[0]?.isolates ?? 0)} isolates, each request to another isolate; limit ${limit} per ${formatShortDuration(window)}, threshold ${threshold}`,
    "",
    formatTable([[...head, "calls"], ...rows], 1),
    "",
    "Medians, with the maximum in brackets. propagated: to the last isolate. over: clients that got more than the limit plus what they sent",
    "until then. calls: the most samples of one isolate within a second.",
    `Documented probability that a client is undetected at its limit: ${getMissProbabilityAtLimit().toExponential(1)}.`,
  ].join("\n")}\n`;
}
