/**
 * The counters of all hubs in the text format of OpenMetrics 1.0 (https://openmetrics.io), which Prometheus
 * reads.
 */

import type { Region } from "../../../shared/places/region.ts";
import type { AttributedRuleChange } from "../../../shared/protocol/manual-change.ts";
import { SCHEMA } from "../../../shared/protocol/schema.ts";
import { VERSION } from "../../../shared/version.ts";
import type { AccuracyStats } from "../../accuracy/logic/messages.ts";
import { OUTCOMES } from "./messages.ts";
import { DEGRADED_CAUSES, LATENCY_BUCKETS_MS, PAID_BY_LEASE } from "./outcomes.ts";
import type { RegionMetrics } from "./region-metrics.ts";

export const OPENMETRICS_TYPE = "application/openmetrics-text; version=1.0.0; charset=utf-8";

interface MetricFamily {
  readonly name: string;
  readonly type: "counter" | "gauge" | "histogram" | "info";
  readonly help: string;
  readonly unit?: string;
}

/** All metric families, in the order of the output. */
export const METRICS = [
  {
    name: "onecount_decisions",
    type: "counter",
    help: "Requests that a rule decided, by the source of the decision: credit, owner, blocked or degraded.",
  },
  { name: "onecount_unlimited", type: "counter", help: "Requests that matched no rule." },
  {
    name: "onecount_faults",
    type: "counter",
    help: "Requests that were not counted because of an internal error.",
  },
  {
    name: "onecount_unread_costs",
    type: "counter",
    help: "Requests that were charged their reservation or maximum, because their cost could not be read.",
  },
  {
    name: "onecount_degraded",
    type: "counter",
    help: "Requests that on_failure decided instead of the owner, by cause.",
  },
  {
    name: "onecount_ahead",
    type: "counter",
    help: "Requests that were allowed from a lease, without waiting for the owner.",
  },
  {
    name: "onecount_threshold",
    type: "gauge",
    help: "The lowest automatic threshold in use by any isolate.",
  },
  {
    name: "onecount_found",
    type: "counter",
    help: "Clients that spread detection claimed although they were below the threshold in every isolate.",
  },
  {
    name: "onecount_owner_ask_seconds",
    type: "histogram",
    unit: "seconds",
    help: "Round-trip time of lease requests that received a reply.",
  },
  {
    name: "onecount_owner_busy",
    type: "counter",
    help: "Replies from owners under high load, which grant larger leases.",
  },
  {
    name: "onecount_announcements_heard",
    type: "counter",
    help: "Announcements received, counted once per isolate.",
  },
  {
    name: "onecount_table_replacements",
    type: "counter",
    help: "Active clients that were evicted from an isolate's memory.",
  },
  { name: "onecount_table_entries", type: "gauge", help: "Clients that isolates hold in memory." },
  {
    name: "onecount_table_capacity",
    type: "gauge",
    help: "The maximum number of clients that isolates can hold in memory.",
  },
  { name: "onecount_isolates", type: "gauge", help: "Isolates that reported within the last minute." },
  {
    name: "onecount_watch_age_seconds",
    type: "gauge",
    unit: "seconds",
    help: "The longest time that an isolate had been without a hub connection when it reported.",
  },
  {
    name: "onecount_hub_up",
    type: "gauge",
    help: "1 if the region's hub responded to this scrape. At 0, the region's metrics are missing and the label cause gives the reason.",
  },
  {
    name: "onecount_accuracy_admitted",
    type: "counter",
    help: "Cost allowed for audited clients.",
  },
  {
    name: "onecount_accuracy_over",
    type: "counter",
    help: "Allowed cost of audited clients that an exact counter would have rejected.",
  },
  {
    name: "onecount_accuracy_under",
    type: "counter",
    help: "Rejected cost of audited clients that an exact counter would have allowed.",
  },
  {
    name: "onecount_accuracy_worst",
    type: "gauge",
    help: "The largest amount by which an audited client exceeded its limit in one window.",
  },
  {
    name: "onecount_accuracy_bound",
    type: "gauge",
    help: "The maximum overshoot for the window of onecount_accuracy_worst.",
  },
  {
    name: "onecount_rule_changed_until_seconds",
    type: "gauge",
    unit: "seconds",
    help: "The Unix time at which a temporary rule change ends.",
  },
  {
    name: "onecount_shedding",
    type: "gauge",
    help: "1 while the rule sends all requests to owners because of high load, and otherwise 0.",
  },
  { name: "onecount_build", type: "info", help: "The Onecount release and its storage format." },
] as const satisfies readonly MetricFamily[];

type MetricName = (typeof METRICS)[number]["name"];
type MetricLabels = Readonly<Record<string, string>>;
interface Sample {
  /** Follows the family's name: `_total`, `_bucket`, … */
  readonly suffix: string;
  readonly labels: MetricLabels;
  readonly value: number;
}

/** The metrics of one region's hub, or `undefined` if it was unreachable. */
export type RegionScrape = readonly [
  region: Region,
  metrics: RegionMetrics | undefined,
  /** The platform's error message, if the call failed. */
  error?: string,
  /** Why the call failed. The message itself never becomes a label. Omitted after a timeout. */
  cause?: "free-plan" | "overloaded" | "unreachable",
];

export function formatOpenMetrics(
  regions: readonly RegionScrape[],
  accuracy: readonly AccuracyStats[],
  changes: readonly AttributedRuleChange[] = [],
  isSheddingByRule: ReadonlyMap<string, boolean> = new Map(),
): string {
  const samples = new Map<MetricName, Sample[]>();
  const add = (name: MetricName, suffix: string, labels: MetricLabels, value: number): void => {
    const known = samples.get(name) ?? [];
    known.push({ suffix, labels, value });
    samples.set(name, known);
  };
  for (const [region, metrics, , cause = "deadline"] of regions) {
    if (metrics === undefined) {
      add("onecount_hub_up", "", { region, cause }, 0);
    } else {
      add("onecount_hub_up", "", { region }, 1);
      addRegion(add, region, metrics);
    }
  }
  for (const stats of accuracy) {
    addAccuracy(add, stats);
  }
  for (const { rule, plan = "", limit = "", mode = "", until } of changes) {
    add("onecount_rule_changed_until_seconds", "", { rule, plan, limit: `${limit}`, mode }, until / 1_000);
  }
  for (const [rule, isShedding] of isSheddingByRule) {
    add("onecount_shedding", "", { rule }, Number(isShedding));
  }
  add("onecount_build", "_info", { version: VERSION, schema: String(SCHEMA) }, 1);
  const lines = METRICS.flatMap((family) => formatFamily(family, samples.get(family.name) ?? []));
  return `${[...lines, "# EOF"].join("\n")}\n`;
}

type AddSample = (name: MetricName, suffix: string, labels: MetricLabels, value: number) => void;

function addRegion(add: AddSample, region: Region, metrics: RegionMetrics): void {
  // Most combinations never occur, so zero counters are left out.
  const addNonZero = (name: MetricName, labels: MetricLabels, value = 0): void => {
    if (value > 0) {
      add(name, "_total", labels, value);
    }
  };
  for (const { name: rule, mode, counts, degraded, further } of metrics.rules) {
    OUTCOMES.forEach(({ decision, admitted }, index) => {
      const labels = { rule, mode, decision, admitted: String(admitted), region };
      addNonZero("onecount_decisions", labels, counts[index]);
    });
    DEGRADED_CAUSES.forEach((cause, index) => {
      addNonZero("onecount_degraded", { rule, mode, cause, region }, degraded[index]);
    });
    addNonZero("onecount_ahead", { rule, mode, region }, further[PAID_BY_LEASE]);
  }
  for (const [rule, threshold] of metrics.thresholds) {
    add("onecount_threshold", "", { rule, region }, threshold);
  }
  for (const [rule, found] of metrics.found) {
    addNonZero("onecount_found", { rule, region }, found);
  }
  add("onecount_unlimited", "_total", { region }, metrics.unlimited);
  add("onecount_faults", "_total", { region }, metrics.faults);
  add("onecount_unread_costs", "_total", { region }, metrics.unreadCosts);
  add("onecount_announcements_heard", "_total", { region }, metrics.heard);
  add("onecount_owner_busy", "_total", { region }, metrics.busy);
  add("onecount_table_replacements", "_total", { region }, metrics.replacements);
  addLatencyHistogram(add, region, metrics);
  for (const { pop, isolates, watchAgeMs, entries, capacity } of metrics.pops) {
    add("onecount_isolates", "", { pop, region }, isolates);
    add("onecount_watch_age_seconds", "", { pop, region }, watchAgeMs / 1_000);
    add("onecount_table_entries", "", { pop, region }, entries);
    add("onecount_table_capacity", "", { pop, region }, capacity);
  }
}

function addLatencyHistogram(add: AddSample, region: Region, { asks, askMs }: RegionMetrics): void {
  let cumulative = 0;
  asks.forEach((count, index) => {
    cumulative += count;
    const end = LATENCY_BUCKETS_MS[index];
    const le = end === undefined ? "+Inf" : (end / 1_000).toFixed(3).replace(/0+$/, "").replace(/\.$/, ".0");
    add("onecount_owner_ask_seconds", "_bucket", { region, le }, cumulative);
  });
  add("onecount_owner_ask_seconds", "_count", { region }, cumulative);
  add("onecount_owner_ask_seconds", "_sum", { region }, askMs / 1_000);
}

function addAccuracy(add: AddSample, { rule, admitted, over, under, worst, bound }: AccuracyStats): void {
  add("onecount_accuracy_admitted", "_total", { rule }, admitted);
  add("onecount_accuracy_over", "_total", { rule }, over);
  add("onecount_accuracy_under", "_total", { rule }, under);
  add("onecount_accuracy_worst", "", { rule }, worst);
  add("onecount_accuracy_bound", "", { rule }, bound);
}

function formatFamily(family: MetricFamily, samples: readonly Sample[]): readonly string[] {
  const { name, type, unit, help } = family;
  return [
    `# TYPE ${name} ${type}`,
    ...(unit === undefined ? [] : [`# UNIT ${name} ${unit}`]),
    `# HELP ${name} ${escapeText(help)}`,
    ...samples.map(({ suffix, labels, value }) => `${name}${suffix}${formatLabels(labels)} ${value}`),
  ];
}

const formatLabels = (labels: MetricLabels): string =>
  `{${Object.entries(labels)
    .map(([name, value]) => `${name}="${escapeText(value)}"`)
    .join(",")}}`;

/** Rule names may contain quotes. */
const escapeText = (text: string): string =>
  text.replace(/\\/g, "\\\\").replace(/\n/g, "\\n").replace(/"/g, '\\"');
