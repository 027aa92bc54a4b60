/**
 * From logs to the answer:
 *
 *    read ──▶ in the order of time ──▶ every trial decides each request ──▶ who was denied, or near it ──▶ once more: what they did
 *
 * Nothing grows with the log but a temporary file and a few bits for each request. `npm run replay` of a checkout has a cluster
 * decide in the place of the first trial.
 */
import { setImmediate } from "node:timers/promises";
import type { EpochMs } from "../../shared/time.ts";
import { after, type DurationMs, epochMs } from "../../shared/time.ts";
import { secretWords } from "../../worker/secret.ts";
import { fail } from "../cli/cli.ts";
import { withProgress } from "../cli/progress.ts";
import type { LogEntry } from "../logs/entry.ts";
import { readLogs } from "../logs/read.ts";
import type { LogSummary } from "../logs/summary.ts";
import type { FieldWish } from "../logs/wish.ts";
import type { Proposal } from "../propose/proposal.ts";
import { Proposer } from "../propose/proposer.ts";
import { Survey } from "../propose/survey.ts";
import { evenly } from "./evenly.ts";
import type { Quota } from "./quota.ts";
import type { Deployment } from "./rules.ts";
import { type Fields, Seen } from "./seen.ts";
import { type Selected, select } from "./selected.ts";
import { SortedLog } from "./sorted.ts";
import { StoryTeller } from "./stories.ts";
import { TrialTally } from "./tally.ts";
import { type Axis, axisOf } from "./timeline.ts";
import { answerOf, traitsOf } from "./traits.ts";
import { type Trial, type Trials, trialsOf } from "./trials.ts";
import { World } from "./world.ts";

export interface Wish {
  readonly logs: readonly string[];
  readonly fields: FieldWish;
  readonly from: EpochMs | undefined;
  readonly length: DurationMs | undefined;
  readonly quotas: readonly Quota[];
  /** The one rule that is told of. */
  readonly rule: string | undefined;
}

/** All that was counted. */
export interface Outcome {
  readonly summary: LogSummary;
  readonly seen: Seen;
  readonly trials: Trials;
  readonly axis: Axis;
  /** Of `trials.deployed`, and then of `trials.others`. */
  readonly tallies: readonly TrialTally[];
  readonly selected: Selected;
  readonly requests: number;
  /** Left out where one rule is told of, or a cluster decides. */
  readonly proposal: Proposal | undefined;
}

/** What decides the requests under the rules as they are deployed. */
export interface Live {
  /** What rules may ask for, where that is not what the log has. */
  readonly fields?: Fields;
  /** Returns the requests in the order they were given in, each with the location that it came to. */
  decide(entries: Iterable<LogEntry>, rules: LiveRules, tally: TrialTally): Promise<readonly LogEntry[]>;
}

export interface LiveRules {
  readonly rules: Trial["rules"];
  readonly secret: Uint32Array;
}

/** Locations that are told apart. A client seldom comes in at more than two or three. */
const ISOLATES_MAX = 16;
/** Requests between two pauses, in which progress is shown: some milliseconds. */
const PAUSE_EVERY = 4_096;

export async function run(deployment: Deployment, wish: Wish, live?: Live): Promise<Outcome> {
  const log = new SortedLog();
  try {
    const seen = new Seen();
    const survey = live === undefined && wish.rule === undefined ? new Survey() : undefined;
    const range: Range = { first: Number.POSITIVE_INFINITY, last: Number.NEGATIVE_INFINITY };
    const summary = await withProgress(
      (lines) => `replay: ${lines} lines read`,
      (progress) =>
        readLogs(
          wish.logs,
          { ...wish.fields, proxies: deployment.proxies },
          taker(wish, log, seen, survey, range),
          progress,
        ),
    );
    if (log.count === 0) fail(`no request lies in that time: the log holds ${rangeOf(range)}`);
    const fields = live?.fields ?? seen;
    const trials = trialsOf(deployment, fields, wish.quotas, wish.rule, live !== undefined);
    const axis = axisOf(seen.first, seen.last);
    const all = [...trials.deployed, ...trials.others];
    const rules = all.reduce((sum, { tried }) => sum + tried.length, 0);
    const tallies = all.map((trial) => new TrialTally(trial, axis, 1 / rules));
    const secret = await secretWords("keys", deployment.secret);
    const [first] = trials.deployed;
    const [tally] = tallies;
    const isLive = live !== undefined && first !== undefined && tally !== undefined;
    const entries = isLive ? await live.decide(inOrder(log), { ...first, secret }, tally) : log;
    const left = isLive ? 1 : 0;
    await decideAll(log, seen, all.slice(left), tallies.slice(left), secret);
    const selected = select(trials, tallies, seen, axis);
    const proposer = survey && new Proposer(survey, seen.busiest);
    await tellAll({ entries, count: log.count }, trials, selected, proposer);
    const proposal = proposer?.proposal(deployment.home);
    return { summary, seen, trials, axis, tallies, selected, requests: log.count, proposal };
  } finally {
    log.close();
  }
}

/** What logs hold, wanted or not. */
interface Range {
  first: number;
  last: number;
}

const rangeOf = ({ first, last }: Range): string =>
  [first, last].map((at) => new Date(at).toISOString().replace(".000Z", "Z")).join(" to ");

function taker(
  { length, ...wish }: Wish,
  log: SortedLog,
  seen: Seen,
  survey: Survey | undefined,
  range: Range,
): (entry: LogEntry) => void {
  let { from } = wish;
  return (entry) => {
    if (length !== undefined) from ??= entry.at;
    range.first = Math.min(range.first, entry.at);
    range.last = Math.max(range.last, entry.at);
    if (from !== undefined && entry.at < from) return;
    if (from !== undefined && length !== undefined && entry.at >= after(from, length)) return;
    seen.add(entry);
    survey?.add(entry);
    log.add(entry);
  };
}

function* inOrder(log: SortedLog): Generator<LogEntry> {
  for (const [entry] of evenly(log)) yield entry;
}

async function decideAll(
  log: SortedLog,
  seen: Seen,
  trials: readonly Trial[],
  tallies: readonly TrialTally[],
  secret: Uint32Array,
): Promise<void> {
  const isolates = Math.min(ISOLATES_MAX, Math.max(1, seen.pops.size));
  const isolateOf = new Map(Array.from(seen.pops, (pop, at) => [pop, at % isolates]));
  const common = { secret, isolates, clients: seen.clients.size, start: seen.first, worlds: trials.length };
  const worlds = trials.map(({ rules }) => new World({ rules, ...common }));
  if (worlds.length === 0) return;
  let now = epochMs(0);
  await inTurn({ entries: evenly(log), count: log.count }, "decided", ([entry, at], number) => {
    // Logs may mix times to the second with finer ones.
    if (at > now) now = at;
    const traits = traitsOf(entry);
    const answer = answerOf(entry);
    const isolate = isolateOf.get(entry.pop ?? "") ?? 0;
    const request = { number, at: entry.at };
    for (let at = 0; at < worlds.length; at++)
      (worlds[at] as World).request(traits, answer, isolate, now, (decision, indexes, keys) =>
        (tallies[at] as TrialTally).add(request, decision, indexes, keys),
      );
  });
  for (const world of worlds) world.end();
}

/** Requests in the order of time. */
interface Requests<Entry = LogEntry> {
  readonly entries: Iterable<Entry>;
  readonly count: number;
}

const tellAll = (
  requests: Requests,
  { deployed }: Trials,
  { wanted, overall }: Selected,
  proposer: Proposer | undefined,
): Promise<void> => {
  const teller = new StoryTeller(deployed, wanted);
  return inTurn(requests, "looked at", (entry, number) => {
    teller.add(entry, number);
    overall.add(entry, number);
    proposer?.add(entry);
  });
};

/** Goes through the log, and now and then lets others have their turn. */
const inTurn = <Entry>(
  { entries, count: all }: Requests<Entry>,
  done: string,
  use: (entry: Entry, number: number) => void,
): Promise<void> =>
  withProgress(
    (count) => `replay: ${count} of ${all} requests ${done}`,
    async (progress) => {
      let number = 0;
      for (const entry of entries) {
        use(entry, number);
        number += 1;
        if (number % PAUSE_EVERY !== 0) continue;
        progress(number);
        await setImmediate();
      }
    },
  );
