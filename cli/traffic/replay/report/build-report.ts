/** Builds the report from the results of a replay. */
import { type CalendarUnit, formatWindow, MAX_WINDOW_LENGTH } from "../../../../shared/calendar.ts";
import { getCapacity } from "../../../../shared/rules/bounds/capacity.ts";
import type { EpochMs } from "../../../../shared/time.ts";
import { between, parseDuration } from "../../../../shared/time.ts";
import { formatCount, formatNumber } from "../../../terminal/columns.ts";
import type { LogSummary } from "../../logs/summary.ts";
import type { ClientHistory, TrackedRule } from "../client-history.ts";
import type { TopCounter } from "../collections/top-counter.ts";
import { getMaxAllowedRequests } from "../max-requests.ts";
import type { ReplaySetup } from "../rules.ts";
import type { ReplayResult, ReplayRunOptions } from "../run.ts";
import { TOP_CLIENTS_MAX } from "../selected.ts";
import type { ReportedRule } from "../simulation/trials.ts";
import type { RuleTally } from "../tally.ts";
import type {
  ClientReport,
  DecisionRow,
  DenialReport,
  LimitRow,
  ReplayReport,
  RequestCount,
  RuleReport,
} from "./report.ts";

/** The number of paths and user agents to show per client: as many as fit on a line. */
const PATHS_SHOWN = 5;
const AGENTS_SHOWN = 3;
/** The number of unparsed log lines to show as examples. */
const LINES_SHOWN = 5;

export function buildReport(
  setup: ReplaySetup,
  options: ReplayRunOptions,
  outcome: ReplayResult,
  startedAt: number,
): ReplayReport {
  const { summary, seen, trials, axis, selected, requests } = outcome;
  const { overall } = selected;
  const { denied } = overall;
  const rules = buildRuleReports(outcome);
  return {
    requests,
    admitted: requests - denied,
    denied,
    statuses: { ...(requests > denied && { 200: requests - denied }), ...(denied > 0 && { 429: denied }) },
    undecided: 0,
    failures: {},
    rules,
    decisions: buildDecisionRows(outcome),
    clients: Array.from(overall.clients, ([client, stats]) => ({
      client,
      requests: stats.requests,
      admitted: stats.requests - stats.denied,
      denied: stats.denied,
      pops: [...stats.pops].sort(),
    })),
    clientCount: seen.clients.size,
    late: { p50Ms: 0, p99Ms: 0, maxMs: 0 },
    keptPace: true,
    log: buildLogReport(summary),
    slice: {
      from: toIsoTime(options.from ?? seen.first),
      forMs: options.length ?? between(seen.first, seen.last) + 1,
      open: options.length === undefined,
      spanMs: between(seen.first, seen.last),
      sorted: seen.sorted,
      malformed: seen.malformed,
      unsendable: seen.unsendable,
    },
    run: {
      startedAt: new Date(startedAt).toISOString(),
      tookMs: Date.now() - startedAt,
      rules: setup.from,
      speed: 1,
      spread: 1,
      seed: 1,
      pops: [...seen.pops].sort(),
    },
    timeline: axis,
    gaps: trials.gaps,
    notes: buildNotes(outcome, rules),
    ...(outcome.proposal !== undefined && { proposal: outcome.proposal }),
  };
}

const toIsoTime = (at: EpochMs): string => new Date(at).toISOString().replace(".000Z", "Z");

function buildLogReport({ files }: LogSummary): ReplayReport["log"] {
  const sum = (field: "lines" | "parsed" | "leftOut"): number =>
    files.reduce((total, file) => total + file[field], 0);
  const examples = files.flatMap(({ reasons }) =>
    reasons.flatMap(({ problem, shown }) => shown.map((line) => ({ ...line, problem }))),
  );
  return {
    path: files.map(({ path }) => path).join(" "),
    lines: sum("lines"),
    parsed: sum("parsed"),
    unparsed: sum("leftOut"),
    shown: examples.slice(0, LINES_SHOWN),
    files,
  };
}

const buildRuleReports = ({ trials, tallies, selected }: ReplayResult): readonly RuleReport[] =>
  trials.deployed.flatMap(({ tried }, trialIndex) =>
    tried.flatMap((triedRule) => {
      const tracked = selected.wanted[trialIndex]?.get(triedRule.name);
      const others = trials.others.flatMap((other, index) => {
        const tally = tallies[trials.deployed.length + index]?.byName.get(triedRule.name);
        return tally === undefined ? [] : [buildLimitRow(other.limit, other.window, tally, false)];
      });
      return tracked === undefined ? [] : [buildRuleReport(triedRule, tracked, others)];
    }),
  );

function buildRuleReport(
  { name, rule, dormant }: ReportedRule,
  tracked: TrackedRule,
  others: readonly LimitRow[],
): RuleReport {
  const { tally } = tracked;
  const { requests, denied, deniedByOthers, waited, claims, peak, timeline } = tally;
  const window = formatWindow(rule);
  const own = buildLimitRow(rule.limit, window, tally, true);
  const isOwn = ({ limit, window: other }: LimitRow): boolean => limit === own.limit && other === window;
  return {
    name,
    requests,
    admitted: requests - denied - deniedByOthers,
    denied,
    deniedByOthers,
    waited,
    claims: claims.size,
    admittedPerWindowMax: Math.round((peak * getCapacity(rule)) / rule.cost),
    limit: rule.limit,
    window,
    windowRunMs: rule.window,
    threshold: rule.threshold,
    algorithm: rule.algorithm,
    mode: dormant === undefined ? "enforce" : "shadow",
    bound: getMaxAllowedRequests(rule, 1),
    ...(dormant !== undefined && { dormant }),
    key: rule.key,
    deniedClients: tally.clientCount.size,
    most: buildClientReports(tally.clients, tracked),
    nearest: buildClientReports(tally.nearest, tracked),
    timeline,
    limits: [own, ...others.filter((row) => !isOwn(row))].sort((a, b) => getRate(a) - getRate(b)),
  };
}

const getRate = ({ limit, window }: LimitRow): number =>
  limit / (parseDuration(window) ?? MAX_WINDOW_LENGTH[window as CalendarUnit]);

const buildLimitRow = (limit: number, window: string, tally: RuleTally, own: boolean): LimitRow => ({
  limit,
  window,
  own,
  requests: tally.requests,
  denied: tally.denied,
  deniedClients: tally.clientCount.size,
});

const buildClientReports = (ranked: TopCounter, { stories, tally }: TrackedRule): readonly ClientReport[] =>
  ranked.top(TOP_CLIENTS_MAX).flatMap(({ text }) => {
    const history = stories.get(text);
    return history === undefined || history.requests === 0 ? [] : [buildClientReport(text, history, tally)];
  });

function buildClientReport(key: string, history: ClientHistory, tally: RuleTally): ClientReport {
  const { requests, denied, first, last, paths, agents, timeline } = history;
  return {
    key,
    requests,
    denied,
    peak: tally.clients.has(key) ? 1 : tally.nearest.get(key),
    first: toIsoTime(first),
    last: toIsoTime(last),
    paths: getTopCounts(paths, PATHS_SHOWN),
    pathCount: paths.distinctCount,
    agents: getTopCounts(agents, AGENTS_SHOWN),
    timeline,
    ...(denied > 0 && { denials: buildDenialReport(history) }),
  };
}

const buildDenialReport = ({
  firstDenied,
  lastDenied,
  deniedPaths,
  usedBy,
}: ClientHistory): DenialReport => ({
  first: toIsoTime(firstDenied),
  last: toIsoTime(lastDenied),
  paths: getTopCounts(deniedPaths, PATHS_SHOWN),
  pathCount: deniedPaths.distinctCount,
  usedBy: getTopCounts(usedBy, PATHS_SHOWN),
  usedByCount: usedBy.distinctCount,
});

const getTopCounts = (ranked: TopCounter, max: number): readonly RequestCount[] =>
  ranked.top(max).map(({ text, value }) => ({ text, requests: value }));

function buildDecisionRows({ tallies, requests }: ReplayResult): readonly DecisionRow[] {
  const rows = Array.from(tallies[0]?.decisions ?? [], ([decision, count]) => ({
    decision,
    requests: count,
  }));
  const decided = rows.reduce((sum, row) => sum + row.requests, 0);
  const all: Omit<DecisionRow, "p50Ms" | "p99Ms">[] =
    requests > decided ? [...rows, { decision: "unlimited", requests: requests - decided }] : rows;
  return all.map((row) => ({ ...row, p50Ms: 0, p99Ms: 0 }));
}

/** Returns notes on figures that are truncated or estimated, or that could be misread. */
function buildNotes({ selected, seen }: ReplayResult, rules: readonly RuleReport[]): readonly string[] {
  const notes: string[] = [];
  for (const [name, { tally }] of selected.wanted.flatMap((byName) => [...byName])) {
    if (!tally.clientCount.isExact) {
      notes.push(`Rule ${name}: the number of rejected clients is an estimate.`);
    }
    if (tally.clients.isCut) {
      notes.push(
        `Rule ${name}: there were too many rejected clients to track, so only those with the most rejections were kept.`,
      );
    }
    if (tally.nearest.isCut) {
      notes.push(
        `Rule ${name}: there were too many clients near the limit to track, so only the closest were kept.`,
      );
    }
  }
  if (!seen.clients.isExact) {
    notes.push(`The number of clients, ${formatNumber(seen.clients.size)}, is an estimate.`);
  }
  if (seen.limited > 0) {
    notes.push(
      `${formatCount(seen.limited, "request")} in the log had status 429. Another rate limiter was active, and clients may send more without it.`,
    );
  }
  if (seen.malformed > 0) {
    notes.push(
      `${formatNumber(seen.malformed)} of the requests were not valid HTTP, and were counted as GET /.`,
    );
  }
  if (rules.some(({ dormant }) => dormant !== undefined)) {
    notes.push(
      "Each rule that is not enforced, such as a shadow rule, was replayed as if it were, together with the enforced rules.",
    );
  }
  return notes;
}
