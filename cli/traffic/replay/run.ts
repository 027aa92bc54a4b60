/**
 * The replay pipeline:
 *
 *     read ──▶ sort by time ──▶ each trial decides each request ──▶ select clients ──▶ second pass: their details
 *
 * The selected clients are those that were rejected most, or came closest to the limit. Only a temporary file
 * and a few bits per request grow with the log. With `npm run replay` in a checkout, simulated POPs make
 * the decisions of the first trial.
 */
import { setImmediate } from "node:timers/promises";
import type { EpochMs } from "../../../shared/time.ts";
import { after, type DurationMs, epochMs } from "../../../shared/time.ts";
import { deriveSecret } from "../../../worker/engine/config/secret.ts";
import { withProgress } from "../../terminal/progress.ts";
import { fail } from "../../terminal/run.ts";
import type { LogEntry } from "../logs/entry.ts";
import type { FieldOptions } from "../logs/fields/field-options.ts";
import { readLogs } from "../logs/read.ts";
import type { LogSummary } from "../logs/summary.ts";
import type { Proposal } from "../propose/proposal.ts";
import { Proposer } from "../propose/proposer.ts";
import { SiteProfiler } from "../propose/site-profile.ts";
import { toRequestAttributes, toResponseAttributes } from "./attributes.ts";
import { HistoryCollector } from "./client-history.ts";
import { SortedLog } from "./collections/sorted.ts";
import { LogProfile } from "./log-profile.ts";
import type { TrialLimit } from "./quota.ts";
import { createTimeAxis, type TimeAxis } from "./report/timeline.ts";
import type { ReplaySetup } from "./rules.ts";
import { type ClientSelection, selectClients } from "./selected.ts";
import { ReplaySimulation } from "./simulation/simulation.ts";
import { planTrials, type Trial, type TrialPlan } from "./simulation/trials.ts";
import { spreadEvenly } from "./spread-evenly.ts";
import { TrialTally } from "./tally.ts";

export interface ReplayRunOptions {
  readonly logs: readonly string[];
  readonly fields: FieldOptions;
  readonly from: EpochMs | undefined;
  readonly length: DurationMs | undefined;
  readonly quotas: readonly TrialLimit[];
  /** If set, only this rule is reported. */
  readonly rule: string | undefined;
}

/** Everything that the replay has counted. */
export interface ReplayResult {
  readonly summary: LogSummary;
  readonly seen: LogProfile;
  readonly trials: TrialPlan;
  readonly axis: TimeAxis;
  /** One tally for each of `trials.deployed`, followed by one for each of `trials.others`. */
  readonly tallies: readonly TrialTally[];
  readonly selected: ClientSelection;
  readonly requests: number;
  /** Undefined if only one rule is reported, or if a `LiveBackend` decides. */
  readonly proposal: Proposal | undefined;
}

/** Simulated POPs that decide the requests under the deployed rules. */
export interface LiveBackend {
  /** Returns the requests in their original order, each with the POP that it was sent to. */
  decide(entries: Iterable<LogEntry>, rules: LiveRules, tally: TrialTally): Promise<readonly LogEntry[]>;
}

export interface LiveRules {
  readonly rules: Trial["rules"];
  readonly secret: Uint32Array;
}

/**
 * The maximum number of simulated isolates, one per POP. A client rarely uses more than two or three POPs.
 */
const ISOLATES_MAX = 16;
/**
 * The number of requests between two yields to the event loop, which update the progress display. They take a
 * few milliseconds.
 */
const YIELD_EVERY = 4_096;

export async function runReplay(
  setup: ReplaySetup,
  options: ReplayRunOptions,
  live?: LiveBackend,
): Promise<ReplayResult> {
  const log = new SortedLog();
  try {
    const seen = new LogProfile();
    const survey =
      live === undefined && options.rule === undefined ? new SiteProfiler(setup.siteAllow) : undefined;
    const range: TimeRange = { first: Number.POSITIVE_INFINITY, last: Number.NEGATIVE_INFINITY };
    const summary = await withProgress(
      (lines) => `replay: ${lines} lines read`,
      (progress) =>
        readLogs(
          options.logs,
          { ...options.fields, proxies: setup.proxies },
          createEntryHandler(options, log, seen, survey, range),
          progress,
        ),
    );
    if (log.count === 0) {
      fail(`no requests in that time range: the log covers ${formatRange(range)}`);
    }
    const trials = planTrials(setup, seen, options.quotas, options.rule, live !== undefined);
    const axis = createTimeAxis(seen.first, seen.last);
    const all = [...trials.deployed, ...trials.others];
    const rules = all.reduce((sum, { tried }) => sum + tried.length, 0);
    const tallies = all.map((trial) => new TrialTally(trial, axis, 1 / rules));
    const secret = await deriveSecret("keys", setup.secret);
    const [first] = trials.deployed;
    const [tally] = tallies;
    const isLive = live !== undefined && first !== undefined && tally !== undefined;
    const entries = isLive ? await live.decide(iterateEntries(log), { ...first, secret }, tally) : log;
    const skipped = isLive ? 1 : 0;
    await decideAll(log, seen, all.slice(skipped), tallies.slice(skipped), secret);
    const selected = selectClients(trials, tallies, seen, axis);
    const proposer = survey && new Proposer(survey, seen.busiest);
    await collectDetails({ entries, count: log.count }, trials, selected, proposer);
    const proposal = proposer?.buildProposal(setup.home, summary);
    return { summary, seen, trials, axis, tallies, selected, requests: log.count, proposal };
  } finally {
    log.close();
  }
}

/** The time range of the whole log, including entries outside `--from` and `--for`. */
interface TimeRange {
  first: number;
  last: number;
}

const formatRange = ({ first, last }: TimeRange): string =>
  [first, last].map((at) => new Date(at).toISOString().replace(".000Z", "Z")).join(" to ");

function createEntryHandler(
  { length, ...options }: ReplayRunOptions,
  log: SortedLog,
  seen: LogProfile,
  survey: SiteProfiler | undefined,
  range: TimeRange,
): (entry: LogEntry) => void {
  let { from } = options;
  return (entry) => {
    if (length !== undefined) {
      from ??= entry.at;
    }
    range.first = Math.min(range.first, entry.at);
    range.last = Math.max(range.last, entry.at);
    if (from !== undefined && entry.at < from) {
      return;
    }
    if (from !== undefined && length !== undefined && entry.at >= after(from, length)) {
      return;
    }
    seen.add(entry);
    survey?.add(entry);
    log.add(entry);
  };
}

function* iterateEntries(log: SortedLog): Generator<LogEntry> {
  for (const [entry] of spreadEvenly(log)) {
    yield entry;
  }
}

async function decideAll(
  log: SortedLog,
  seen: LogProfile,
  trials: readonly Trial[],
  tallies: readonly TrialTally[],
  secret: Uint32Array,
): Promise<void> {
  const isolates = Math.min(ISOLATES_MAX, Math.max(1, seen.pops.size));
  const isolateByPop = new Map(Array.from(seen.pops, (pop, index) => [pop, index % isolates]));
  const common = { secret, isolates, clients: seen.clients.size, start: seen.first, worlds: trials.length };
  const simulations = trials.map(({ rules }) => new ReplaySimulation({ rules, ...common }));
  if (simulations.length === 0) {
    return;
  }
  let now = epochMs(0);
  await forEachWithProgress(
    { entries: spreadEvenly(log), count: log.count },
    "decided",
    ([entry, at], number) => {
      // Time must not go back: logs may mix whole-second timestamps with finer ones.
      if (at > now) {
        now = at;
      }
      const attributes = toRequestAttributes(entry);
      const response = toResponseAttributes(entry);
      const isolate = isolateByPop.get(entry.pop ?? "") ?? 0;
      const request = { number, at: entry.at };
      for (let index = 0; index < simulations.length; index++) {
        (simulations[index] as ReplaySimulation).request(
          attributes,
          response,
          isolate,
          now,
          (decision, indexes, keys) => (tallies[index] as TrialTally).add(request, decision, indexes, keys),
        );
      }
    },
  );
  for (const simulation of simulations) {
    simulation.end();
  }
}

/** Requests, sorted by time. */
interface OrderedRequests<Entry = LogEntry> {
  readonly entries: Iterable<Entry>;
  readonly count: number;
}

const collectDetails = (
  requests: OrderedRequests,
  { deployed }: TrialPlan,
  { wanted: tracked, overall }: ClientSelection,
  proposer: Proposer | undefined,
): Promise<void> => {
  const collector = new HistoryCollector(deployed, tracked);
  return forEachWithProgress(requests, "analyzed", (entry, number) => {
    collector.add(entry, number);
    overall.add(entry, number);
    proposer?.add(entry);
  });
};

/** Iterates over the log, and periodically reports progress and yields to the event loop. */
const forEachWithProgress = <Entry>(
  { entries, count: total }: OrderedRequests<Entry>,
  verb: string,
  visit: (entry: Entry, number: number) => void,
): Promise<void> =>
  withProgress(
    (count) => `replay: ${count} of ${total} requests ${verb}`,
    async (progress) => {
      let number = 0;
      for (const entry of entries) {
        visit(entry, number);
        number += 1;
        if (number % YIELD_EVERY !== 0) {
          continue;
        }
        progress(number);
        await setImmediate();
      }
    },
  );
