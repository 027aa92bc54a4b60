/**
 * What an owner has to bear when one client fires ever faster: in the local cluster over HTTP as fast as this
 * machine goes, and in virtual time up to a million requests a second. What is promised is set by distance alone. And what
 * one object can bear, beside that of the release before.
 */
import { formatMs, formatNumber, formatRate } from "../../cli/terminal/columns.ts";
import { WAITERS_MAX } from "../../shared/isolate/sender.ts";
import { WAITERS_MAX_ALL } from "../../shared/isolate/waiter-limit.ts";
import { NO_HISTORY } from "../tools/released.ts";
import { asksMax, asksPerSecondMax, roundTripsMs } from "./asks-bound.ts";
import { type ClusterFigures, measureCluster } from "./asks-cluster.ts";
import { leasedCallsBefore, type NamedFigures, POPS, playLoads } from "./asks-loads.ts";
import { measureObjects, type ObjectFigures } from "./asks-object.ts";
import type { Columns, Context, Goal, Outcome } from "./part.ts";
import { AGAINST_ITSELF, atMost, fixed, outcome, percent, step, tabulate, times } from "./part.ts";

const TRIPS = roundTripsMs(POPS);

export interface AsksFigures {
  readonly objects: readonly ObjectFigures[];
  readonly cluster: readonly ClusterFigures[];
  readonly virtual: readonly NamedFigures[];
  /** RPCs to owners under the release before, where the rule leases. */
  readonly leasedBefore: number | undefined;
}

const CLUSTER: Columns<ClusterFigures> = {
  cluster: (one) => `${one.kind}, ${one.rate === undefined ? "flat out" : `${formatNumber(one.rate)}/s`}`,
  "requests/s": ({ requests, seconds }) => formatRate(requests / seconds),
  "Asks/s": ({ asks, seconds }) => formatRate(asks / seconds),
  "requests per Ask": ({ requests, asks }) => (asks === 0 ? "-" : formatRate(requests / asks)),
  "no I/O": ({ decisions, requests }) => percent((decisions.blocked ?? 0) / requests),
  owner: ({ decisions, requests }) => percent((decisions.owner ?? 0) / requests),
  degraded: ({ decisions, requests }) => percent((decisions.degraded ?? 0) / requests),
  "sent twice": ({ repeated }) => formatNumber(repeated),
};

const VIRTUAL: Columns<NamedFigures> = {
  "virtual time": (one) => `${one.kind}, ${formatNumber(one.rate)}/s`,
  "Asks/s": ({ asks, seconds }) => formatRate(asks / seconds),
  "calls/s": ({ calls, seconds }) => formatRate(calls / seconds),
  "rows per 1,000": ({ rowsWritten, requests }) => fixed((1000 * rowsWritten) / requests),
  "announced/s": ({ announcements, seconds }) => formatRate(announcements / seconds),
  "no I/O": ({ blocked, credit, requests }) => percent((blocked + credit) / requests),
  owner: ({ owner, requests }) => percent(owner / requests),
  "at once": ({ degradedAtOnce, requests }) => percent(degradedAtOnce / requests),
  "timed out": ({ timedOut, requests }) => percent(timedOut / requests),
  waiting: ({ waitingMost }) => formatNumber(waitingMost),
  "longest, ms": ({ waitedMostMs }) => waitedMostMs.toFixed(0),
};

const WORDS = `busy: one client under its limit, so every request needs its owner. blocked: one client over its limit.
shared: 200 busy clients of one owner object. leased: the same, where the rule leases ("auto"). cut off: 2,000 of
them without leases, and no Ask reaches the owner.
calls: RPCs to owners. rows: written per 1,000 requests. announced: RPCs to hubs. at once: on_failure decided on
arrival, as too many waited. timed out: on_failure decided after a wait. waiting: the most in one isolate at a time.`;

const OBJECT_WORDS = `16 isolates at four POPs ask as fast as they are answered, under a rule that leases nothing. The
processor time is that of the whole process: the object, its writes, and the way of its Asks.`;

export async function bench({ rounds, progress }: Context): Promise<Outcome> {
  const figures: AsksFigures = {
    objects: await measureObjects(rounds, step(progress, 0, 3)),
    cluster: await measureCluster(step(progress, 1, 3)),
    virtual: await playLoads(step(progress, 2, 3)),
    leasedBefore: await leasedCallsBefore(),
  };
  const sides = figures.objects.flatMap(({ text, today, before }) => [
    { name: `${text}, today`, ...today, ratio: before?.ratio ?? 1 },
    ...(before ? [{ name: `${text}, release before`, ...before, ratio: 1 }] : []),
  ]);
  const trips = POPS.map((pop, at) => `${pop} ${formatMs(TRIPS[at] as number)}`).join(", ");
  const text = [
    "The load on an owner, whatever the rate",
    `Round trips to it, ms: ${trips}. The sum of 1/RTT: ${formatRate(asksPerSecondMax(TRIPS))} a second.`,
    tabulate(figures.cluster, CLUSTER),
    tabulate(figures.virtual, VIRTUAL),
    WORDS,
    tabulate(sides, {
      "one object in workerd": ({ name }) => name,
      "CPU µs per Ask": ({ cpuUs }) => cpuUs.toFixed(0),
      ...AGAINST_ITSELF,
      "Asks/s": ({ asksPerSecond }) => formatNumber(Math.round(asksPerSecond)),
      "Asks for the same CPU": ({ ratio }) => times(ratio),
    }),
    OBJECT_WORDS,
    figures.leasedBefore === undefined ? NO_HISTORY : "",
  ];
  const bound = { pops: POPS, roundTripsMs: TRIPS, asksPerSecondMax: asksPerSecondMax(TRIPS) };
  return outcome(text, { ...bound, ...figures }, asksGoals(figures));
}

/** The largest value of the figures of one kind. Nothing measured is NaN, and meets no goal. */
function most<T extends { readonly kind: string }>(
  all: readonly T[],
  kind: string,
  value: (one: T) => number,
): number {
  const values = all.filter((one) => one.kind === kind).map(value);
  return values.length === 0 ? Number.NaN : Math.max(...values);
}

/** An owner gets no more Asks than distance allows, and each isolate has a block confirmed every 5 s. */
function rateGoals(
  where: string,
  all: readonly (ClusterFigures | NamedFigures)[],
  trips = TRIPS,
): readonly Goal[] {
  const perSecond = (kind: string): number => most(all, kind, ({ asks, seconds }) => asks / seconds);
  return [
    {
      text: `${where}, a client under its limit: at most ${formatRate(asksPerSecondMax(trips))} Asks a second, the sum of 1/RTT, at any rate`,
      actual: perSecond("busy"),
      met: most(all, "busy", ({ asks, seconds }) => asks - asksMax(trips, seconds)) <= 0,
    },
    atMost(`${where}, a blocked client: at most 1 Ask a second in all, at any rate`, perSecond("blocked"), 1),
  ];
}

export function asksGoals({ cluster, virtual, objects, leasedBefore }: AsksFigures): readonly Goal[] {
  const goal = (kind: string, text: string, bound: number, value: (one: NamedFigures) => number): Goal =>
    atMost(`virtual, ${kind}: ${text.replace("#", formatNumber(bound))}`, most(virtual, kind, value), bound);
  const waited = most(cluster, "blocked", (one) => one.requests - (one.decisions.blocked ?? 0) + one.failed);
  return [
    // The cluster's timers take whole milliseconds, so that each way may be half of one too short.
    ...rateGoals(
      "cluster",
      cluster,
      TRIPS.map((tripMs) => tripMs - 1),
    ),
    atMost("cluster, a blocked client: requests that were not denied without I/O", waited, 0),
    ...rateGoals("virtual", virtual),
    goal("blocked", "rows written", 0, (one) => one.rowsWritten),
    goal("blocked", "requests not denied without I/O", 0, (one) => one.requests - one.blocked),
    goal("busy", "rows written beyond one for each Ask", 0, (one) => Math.max(0, one.rowsWritten - one.asks)),
    goal("busy", "requests that waited until their time was up", 0, (one) => one.timedOut),
    goal("busy", "at most # requests wait in an isolate", WAITERS_MAX, (one) => one.waitingMost),
    goal("cut off", "at most # requests wait in an isolate", WAITERS_MAX_ALL, (one) => one.waitingMost),
    goal(
      "shared",
      "calls, as a share of one client's Asks",
      1,
      (one) => one.calls / asksMax(TRIPS, one.seconds),
    ),
    goal("leased", "requests that waited", 0, (one) => one.requests - one.credit),
    ...(leasedBefore === undefined
      ? []
      : [goal("leased", "no more calls than the # of the release before", leasedBefore, (one) => one.calls)]),
    ...objects.flatMap(({ text, before }) => {
      const words = `workerd, ${text}: no fewer Asks than the release before for the same processor time`;
      return before ? [{ text: words, actual: before.ratio, met: before.ratio >= 1 - before.noise }] : [];
    }),
  ];
}
