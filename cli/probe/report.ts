/** The probe's report. It is meant for a bug report, so it contains neither a token nor a URL. */
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { durationMs, formatDuration } from "../../shared/time.ts";
import { findUp, readManifest } from "../config/manifest.ts";
import { formatCount, formatMs, formatNumber, formatTable } from "../terminal/columns.ts";
import { type Finding, getLocalAllowance, judge } from "./findings.ts";
import { type Call, type ClientHistory, formatHistory, isFallback } from "./history.ts";
import { countRequests, needsOverride, type Plan } from "./plan.ts";
import type { Recording, Sample } from "./run.ts";

interface Spread {
  readonly median: number;
  readonly max: number;
}

/** A figure that could not be measured is null. */
export interface Report {
  /** False if a guarantee was violated, or if no request got a decision. */
  readonly ok: boolean;
  readonly versions: { readonly cli: string; readonly node: string };
  readonly rule: Plan["rule"];
  readonly urls: number;
  readonly requests: { readonly planned: number; readonly sent: number };
  /** The steady client's decided requests. `waited` counts those that were not decided in the isolate. */
  readonly latency: {
    readonly requests: number;
    readonly waited: number;
    readonly baselineMs: Spread | null;
    readonly addedMs: Spread | null;
  };
  /** The request that created an owner. If `isFallback` is true, the owner had not replied after `addedMs`. */
  readonly firstContact: {
    readonly addedMs: number | null;
    readonly isFallback: boolean;
    readonly deadlineMs: number;
  };
  readonly overshoot: number | null;
  /** The number of requests for each kind of failure. */
  readonly failures: Readonly<Record<string, number>>;
  readonly checks: readonly Finding[];
  readonly notes: readonly string[];
  /** The histories that have a violation. */
  readonly histories: readonly ClientHistory[];
}

function readVersion(): string {
  const manifest = findUp(dirname(fileURLToPath(import.meta.url)), "package.json");
  return String((manifest && readManifest(dirname(manifest)).version) ?? "unknown");
}

function summarize(values: readonly number[]): Spread | null {
  const sorted = [...values].sort((a, b) => a - b);
  const [median, max] = [sorted[Math.floor((sorted.length - 1) / 2)], sorted.at(-1)];
  return median === undefined || max === undefined ? null : { median, max };
}

const summarizeBaseline = (samples: readonly Sample[]): Spread | null =>
  summarize(samples.flatMap(({ baselineMs }) => baselineMs ?? []));

function measureFirstContact({ deadlineMs }: Plan, { first, steady }: Recording): Report["firstContact"] {
  const baseline = summarizeBaseline(steady.filter(({ url }) => url === 0));
  if (first?.source === undefined || first.source === "local" || baseline === null) {
    return { addedMs: null, isFallback: false, deadlineMs };
  }
  return {
    addedMs: first.receivedAt - first.sentAt - baseline.median,
    isFallback: isFallback(first),
    deadlineMs,
  };
}

function measureLatency(samples: readonly Sample[]): Report["latency"] {
  const decided = samples.filter(({ call }) => call.source !== undefined);
  const added = decided.flatMap(({ url, call }) => {
    const baseline = summarizeBaseline(samples.filter((other) => other.url === url));
    return baseline === null ? [] : call.receivedAt - call.sentAt - baseline.median;
  });
  return {
    requests: decided.length,
    waited: decided.filter(({ call }) => call.source !== "local").length,
    baselineMs: summarizeBaseline(samples),
    addedMs: summarize(added),
  };
}

function countFailures(calls: readonly Call[]): Report["failures"] {
  const kinds = calls.flatMap((call) => call.error ?? (isFallback(call) ? "owner unreachable" : []));
  return Object.fromEntries(kinds.map((kind) => [kind, kinds.filter((other) => other === kind).length]));
}

export function createReport(plan: Plan, urls: number, recording: Recording): Report {
  const { findings, overshoot = null, violated } = judge(plan, recording);
  const judged = [...recording.steady.map(({ call }) => call), ...recording.burst, ...recording.banned];
  const calls = judged.concat(recording.first ?? []);
  const planned = countRequests(plan);
  const notes = [
    needsOverride(plan) &&
      `The burst ran under an override of ${plan.burst.limit}. The limit of ${formatNumber(plan.rule.limit)} was not reached.`,
    plan.hasPlans && "The rule's plans were not tested, only its own limit.",
    getLocalAllowance(plan) > 0 &&
      "The rule is not exact, and its bound depends on the number of isolates, which the probe cannot see.",
    calls.length < planned &&
      "Some requests were not sent, because a call failed or the probe ran out of time.",
    "The requests were calls of the HTTP API, so your middleware and the rule's match and key were not tested.",
  ];
  return {
    ok: violated.length === 0 && judged.some(({ source }) => source !== undefined),
    versions: { cli: readVersion(), node: process.versions.node },
    rule: plan.rule,
    urls,
    requests: { planned, sent: calls.length },
    latency: measureLatency(recording.steady),
    firstContact: measureFirstContact(plan, recording),
    overshoot,
    failures: countFailures(calls),
    checks: findings,
    notes: notes.filter((note) => note !== false),
    histories: violated,
  };
}

const formatSpread = (spread: Spread | null): string =>
  spread === null
    ? "not measured"
    : `median ${formatMs(spread.median)} ms, maximum ${formatMs(spread.max)} ms`;

function formatFirstContact({ addedMs, isFallback, deadlineMs }: Report["firstContact"]): string {
  const time =
    addedMs === null ? "not measured" : `${isFallback ? "no reply after " : ""}${formatMs(addedMs)} ms`;
  return `${time} (deadline ${formatNumber(deadlineMs)} ms)`;
}

function formatRule(rule: Report["rule"]): string {
  const { name, limit, windowMs, calendar, algorithm, threshold, grace = 0, lease, onFailure } = rule;
  const window = calendar?.unit ?? formatDuration(durationMs(windowMs));
  return `${name}: ${formatNumber(limit)} per ${window}, ${algorithm}, threshold ${threshold}, grace ${grace}, lease ${lease}, on_failure ${onFailure}`;
}

function formatVerdict({ ok, checks }: Report): string {
  if (ok) {
    return "No violation was found.";
  }
  const { length } = checks.filter(({ result }) => result === "violated");
  return length === 0
    ? "Nothing was checked, because no request got a decision."
    : `Found ${formatCount(length, "violation")}.`;
}

export function formatReport(report: Report): readonly string[] {
  const { versions, rule, urls, requests, latency, overshoot, failures, checks, notes, histories } = report;
  const share = `${Math.round((100 * latency.waited) / latency.requests)} %`;
  const failed = Object.entries(failures).map(([kind, count]) => `${kind}: ${count}`);
  const figures = [
    ["Versions", `onecount CLI ${versions.cli}, Node ${versions.node}`],
    ["Rule", formatRule(rule)],
    ["Requests", `${requests.sent} to ${formatCount(urls, "URL")}`],
    ["Baseline", `${formatSpread(latency.baselineMs)} (GET /healthz)`],
    ["First contact", formatFirstContact(report.firstContact)],
    ["Added latency", formatSpread(latency.addedMs)],
    [
      "Waited for owner",
      latency.requests === 0
        ? "not measured"
        : `${share} (${latency.waited} of ${latency.requests} sequential requests)`,
    ],
    ["Overshoot", overshoot === null ? "not measured" : formatCount(overshoot, "request")],
    ["Failures", failed.join(", ") || "none"],
  ];
  const rows = checks.map(({ check, result, detail }) => [check, result, detail]);
  return [
    formatTable(figures, 2),
    formatTable([["CHECK", "RESULT", "DETAIL"], ...rows], 3),
    notes.map((note) => `note: ${note}`).join("\n"),
    ...histories.map((client) => `History of the ${client.name} key:\n${formatHistory(client, [])}`),
    formatVerdict(report),
  ]
    .join("\n\n")
    .split("\n");
}
