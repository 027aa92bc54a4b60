/** Measures what Cloudflare would bill for Onecount, and for a plain Durable Object that counts each request. */

import { join } from "node:path";
import { formatNumber } from "../../cli/terminal/columns.ts";
import { fail } from "../../cli/terminal/run.ts";
import type { LogEntry } from "../../cli/traffic/logs/entry.ts";
import { readLogs } from "../../cli/traffic/logs/read.ts";
import { quote } from "../../shared/quote.ts";
import { PEAK_SECONDS } from "../../simulation/bill/hub-load.ts";
import {
  buildBundleWithApi,
  createOnecount,
  type Limiter,
  PLAIN,
  PLAIN_WITH_CLEANUP,
} from "../../simulation/bill/limiters.ts";
import { type Measurement, measureBill, measureLoss } from "../../simulation/bill/measure.ts";
import { DAY } from "../../simulation/bill/traffic.ts";
import { type BillWorkload, getBillWorkloads, LOSS_WORKLOADS } from "../../simulation/bill/workloads.ts";
import { sum } from "../../simulation/tools/statistics.ts";
import { buildBundle } from "../../simulation/virtual-platform/bundle.ts";
import {
  type Counts,
  getFreePlanShares,
  getUsdPerMillion,
  ROLES,
} from "../../simulation/virtual-platform/meter.ts";
import {
  atMost,
  type Context,
  createOutcome,
  type Goal,
  type Outcome,
  percent,
  tabulate,
} from "./benchmark.ts";

const DEFAULT_LOG = join(import.meta.dirname, "../../examples/traffic/access.log");
/** Another seed changes a bill by up to about this factor. */
const NOISE = 1.05;

interface BillRow {
  readonly name: string;
  readonly onecount: Measurement;
  readonly plain: Measurement;
  /** Only for workloads that last until their counters are deleted. */
  readonly plainWithCleanup: Measurement | undefined;
  readonly beside: Measurement | undefined;
}

interface LossRow {
  readonly name: string;
  readonly maxLoss: number;
  readonly onecount: readonly number[];
  readonly beside: readonly number[] | undefined;
}

export async function bench({ progress, workloads = /^/, log, beside }: Context): Promise<Outcome> {
  const entries: LogEntry[] = [];
  await readLogs([log ?? DEFAULT_LOG], {}, (entry) => void entries.push(entry));
  const all = getBillWorkloads(entries);
  const select = <T>(table: Readonly<Record<string, T>>) =>
    Object.entries(table).filter(([name]) => workloads.test(name));
  const [billed, lossy] = [select(all), select(LOSS_WORKLOADS)];
  const steps = billed.length + lossy.length;
  if (steps === 0) {
    const names = Object.keys({ ...all, ...LOSS_WORKLOADS }).join(", ");
    fail(`--workloads ${quote(workloads.source)} matches none of ${names}`);
  }

  const onecount = createOnecount(await buildBundleWithApi());
  const other = beside?.isRequested ? await loadRelease(beside) : undefined;
  const bills: BillRow[] = [];
  const losses: LossRow[] = [];
  const goals: Goal[] = [];
  for (const [name, workload] of billed) {
    const row: BillRow = {
      name,
      onecount: await measureBill(onecount, workload),
      plain: await measureBill(PLAIN, workload),
      plainWithCleanup: workload.cleanupMs ? await measureBill(PLAIN_WITH_CLEANUP, workload) : undefined,
      // Only this commit's page is available.
      beside: other && !workload.hasDashboard ? await measureBill(other, workload) : undefined,
    };
    progress(bills.push(row) / steps);
    goals.push(...checkBill(row, workload, beside?.name), ...checkAllowed(row, workload));
    goals.push(...checkHubs(row, workload), ...checkFreePlan(row, workload));
  }
  for (const [name, workload] of lossy) {
    const { maxLoss } = workload;
    const lost = await measureLoss(onecount, workload);
    losses.push({ name, maxLoss, onecount: lost, beside: other && (await measureLoss(other, workload)) });
    progress((bills.length + losses.length) / steps);
    goals.push(atMost(`${name}: no customer loses more than ${maxLoss} units`, Math.max(...lost), maxLoss));
  }

  const besideName = other && beside?.name;
  const paragraphs = [
    ...(bills.length === 0
      ? []
      : [formatCounts(bills), formatBills(bills, besideName), formatHubs(bills), formatWarnings(bills)]),
    ...(losses.length === 0 ? [] : [formatLosses(losses, besideName)]),
  ];
  return createOutcome(paragraphs, { bills, losses }, goals);
}

async function loadRelease({ name, source }: NonNullable<Context["beside"]>): Promise<Limiter> {
  const bundle = await buildBundle(source).catch(() =>
    fail(`--beside ${name}: the source of that commit cannot be bundled`),
  );
  return createOnecount(bundle);
}

const getRatio = (bill: Measurement | undefined, base: Measurement | undefined): number =>
  bill && base ? bill.usdPerMillion / base.usdPerMillion : Number.NaN;

function checkBill(row: BillRow, workload: BillWorkload, besideName: string | undefined): readonly Goal[] {
  const { maxUsdPerMonth } = workload;
  const check = (base: Measurement | undefined, baseName: string | undefined, max: number | undefined) =>
    base === undefined || max === undefined
      ? []
      : [atMost(`${row.name}: at most ${max} times ${baseName}`, getRatio(row.onecount, base), max)];
  return [
    ...check(row.plain, "the plain object", workload.maxRatio),
    ...check(row.plainWithCleanup, "the plain object with cleanup", workload.maxRatioWithCleanup),
    ...check(row.beside, besideName, NOISE),
    ...(workload.maxWaiting === undefined
      ? []
      : [
          atMost(
            `${row.name}: at most ${percent(workload.maxWaiting)} wait`,
            row.onecount.waited / row.onecount.requests,
            workload.maxWaiting,
          ),
        ]),
    ...(maxUsdPerMonth === undefined
      ? []
      : [
          atMost(
            `${row.name}: at most $${maxUsdPerMonth} per month`,
            row.onecount.usdPerMonth,
            maxUsdPerMonth,
          ),
        ]),
  ];
}

function checkAllowed({ name, onecount }: BillRow, { allowedShare }: BillWorkload): readonly Goal[] {
  if (allowedShare === undefined) {
    return [];
  }
  const [min, max] = allowedShare;
  const actual = onecount.allowed / onecount.requests;
  const text = `${name}: a share of ${min} to ${max} of the requests is allowed`;
  return [{ text, actual, met: actual >= min && actual <= max }];
}

function checkHubs({ name, onecount: { hubs } }: BillRow, { maxHubEvents }: BillWorkload): readonly Goal[] {
  if (hubs === undefined || maxHubEvents === undefined) {
    return [];
  }
  return [
    atMost(`${name}: at most ${maxHubEvents} events per second at a hub`, hubs.peakPerSecond, maxHubEvents),
    atMost(`${name}: no request is allowed a second after a ban`, hubs.allowedAfterBan, 0),
  ];
}

function checkFreePlan(
  { name, onecount }: BillRow,
  { maxFreePlanShare: max, partOfDayMs = DAY }: BillWorkload,
): readonly Goal[] {
  if (max === undefined) {
    return [];
  }
  return Object.entries(getFreePlanShares(onecount.total)).map(([allowance, share]) =>
    atMost(
      `${name}: a share of at most ${max} of the Free plan's ${allowance}`,
      (share * DAY) / partOfDayMs,
      max,
    ),
  );
}

const formatHubs = (rows: readonly BillRow[]): string =>
  rows
    .flatMap(({ name, onecount: { hubs } }) =>
      hubs === undefined
        ? []
        : `${name}: scaled up, a hub gets ${Math.round(hubs.peakPerSecond)} events per second in its busiest ${PEAK_SECONDS} s`,
    )
    .join("\n");

const formatFigure = (value: number): string =>
  Number.isNaN(value) ? "-" : value === 0 ? "0" : value.toFixed(value >= 10 ? 1 : value >= 0.1 ? 2 : 4);

const formatWaiting = (bill: Measurement | undefined): string =>
  percent(bill ? bill.waited / bill.requests : Number.NaN);

function formatBills(rows: readonly BillRow[], besideName: string | undefined): string {
  const table = tabulate(rows, {
    workload: ({ name }) => name,
    requests: ({ onecount }) => formatNumber(onecount.requests),
    allowed: ({ onecount }) => percent(onecount.allowed / onecount.requests),
    "$/million": ({ onecount }) => formatFigure(onecount.usdPerMillion),
    "$/month": ({ onecount }) => formatFigure(onecount.usdPerMonth),
    "× plain": ({ onecount, plain }) => formatFigure(getRatio(onecount, plain)),
    "× with cleanup": ({ onecount, plainWithCleanup }) => formatFigure(getRatio(onecount, plainWithCleanup)),
    waiting: ({ onecount }) => formatWaiting(onecount),
    ...(besideName !== undefined && {
      [`${besideName} × plain`]: ({ beside, plain }: BillRow) => formatFigure(getRatio(beside, plain)),
      [`${besideName} waiting`]: ({ beside }: BillRow) => formatWaiting(beside),
    }),
  });
  return `The whole bill, and its multiple of a plain Durable Object without and with cleanup of old counters\n\n${table}`;
}

interface CountsRow {
  readonly name: string;
  readonly objects: string;
  readonly requests: number;
  readonly counts: Counts & { readonly callsByMethod?: Readonly<Record<string, number>> };
}

function formatCounts(bills: readonly BillRow[]): string {
  const rows = bills.flatMap(({ name, onecount, plain, plainWithCleanup }) =>
    [
      ...ROLES.map((role) => [`${role}s`, onecount.byRole[role]] as const),
      ["plain", plain.total] as const,
      ["with cleanup", plainWithCleanup?.total] as const,
    ]
      .flatMap(([objects, counts]) => (counts?.awakeMs ? [{ objects, counts }] : []))
      .map(
        (row, index): CountsRow => ({ ...row, name: index === 0 ? name : "", requests: onecount.requests }),
      ),
  );
  const perRequest =
    (quantity: keyof Counts) =>
    ({ counts, requests }: CountsRow): string =>
      formatFigure(counts[quantity] / requests);
  const columns = {
    workload: ({ name }: CountsRow) => name,
    objects: ({ objects }: CountsRow) => objects,
    calls: perRequest("calls"),
    connections: perRequest("connections"),
    messages: perRequest("messages"),
    "rows written": perRequest("rowsWritten"),
    "rows read": perRequest("rowsRead"),
    "alarms set": perRequest("alarmsSet"),
    fired: perRequest("alarmsFired"),
    "ms awake": perRequest("awakeMs"),
    "$/million": ({ counts, requests }: CountsRow) => formatFigure(getUsdPerMillion(counts, requests)),
  };
  return `What the Durable Objects do per request\n\n${tabulate(rows, columns, 2)}`;
}

const formatWarnings = (rows: readonly BillRow[]): string =>
  rows
    .flatMap(({ name, onecount }) =>
      Object.entries(onecount.warnings).map(([event, count]) => `${name} logged ${event} (${count})`),
    )
    .join("\n");

function formatLosses(rows: readonly LossRow[], besideName: string | undefined): string {
  const formatMean = (lost: readonly number[] = []): string =>
    formatNumber(Math.round(sum(lost) / lost.length));
  const table = tabulate(rows, {
    workload: ({ name }) => name,
    mean: ({ onecount }) => formatMean(onecount),
    most: ({ onecount }) => formatNumber(Math.max(...onecount)),
    ...(besideName !== undefined && { [`${besideName} mean`]: ({ beside }: LossRow) => formatMean(beside) }),
  });
  return `Units of a monthly quota that a customer loses when all isolates are evicted\n\n${table}`;
}
