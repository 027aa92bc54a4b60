/** From what was counted to the answer. */
import { type CalendarUnit, LONGEST, windowName } from "../../shared/calendar.ts";
import { capacity } from "../../shared/rules/capacity.ts";
import type { EpochMs } from "../../shared/time.ts";
import { between, parseDuration } from "../../shared/time.ts";
import { count, number } from "../cli/columns.ts";
import type { LogSummary } from "../logs/summary.ts";
import { requestsAtMost } from "./at-most.ts";
import type { Ranked } from "./ranked.ts";
import type { Answer, ClientStory, Counted, DecisionRow, Denials, LimitRow, RuleAnswer } from "./report.ts";
import type { Deployment } from "./rules.ts";
import type { Outcome, Wish } from "./run.ts";
import { SHOWN_MAX } from "./selected.ts";
import type { Story, Wanted } from "./stories.ts";
import type { RuleTally } from "./tally.ts";
import type { Tried } from "./trials.ts";

/** Of one client: as many as fit on a line. */
const PATHS_SHOWN = 5;
const AGENTS_SHOWN = 3;
/** Lines that are shown of those that are no request. */
const LINES_SHOWN = 5;

export function answerOf(deployment: Deployment, wish: Wish, outcome: Outcome, startedAt: number): Answer {
  const { summary, seen, trials, axis, selected, requests } = outcome;
  const { overall } = selected;
  const { denied } = overall;
  const rules = rulesOf(outcome);
  return {
    requests,
    admitted: requests - denied,
    denied,
    statuses: { ...(requests > denied && { 200: requests - denied }), ...(denied > 0 && { 429: denied }) },
    undecided: 0,
    failures: {},
    rules,
    decisions: decisionsOf(outcome),
    clients: Array.from(overall.clients, ([client, one]) => ({
      client,
      requests: one.requests,
      admitted: one.requests - one.denied,
      denied: one.denied,
      pops: [...one.pops].sort(),
    })),
    clientCount: seen.clients.size,
    late: { p50Ms: 0, p99Ms: 0, maxMs: 0 },
    keptPace: true,
    log: linesOf(summary),
    slice: {
      from: isoTime(wish.from ?? seen.first),
      forMs: wish.length ?? between(seen.first, seen.last) + 1,
      open: wish.length === undefined,
      spanMs: between(seen.first, seen.last),
      sorted: seen.sorted,
      malformed: seen.malformed,
      unsendable: seen.unsendable,
    },
    run: {
      startedAt: new Date(startedAt).toISOString(),
      tookMs: Date.now() - startedAt,
      rules: deployment.from,
      ...{ speed: 1, spread: 1, seed: 1 },
      pops: [...seen.pops].sort(),
    },
    timeline: axis,
    gaps: trials.gaps,
    notes: notesOf(outcome, rules),
    ...(outcome.proposal !== undefined && { proposal: outcome.proposal }),
  };
}

const isoTime = (at: EpochMs): string => new Date(at).toISOString().replace(".000Z", "Z");

function linesOf({ files }: LogSummary): Answer["log"] {
  const sum = (of: "lines" | "parsed" | "leftOut"): number => files.reduce((all, file) => all + file[of], 0);
  const shown = files.flatMap(({ reasons }) =>
    reasons.flatMap(({ problem, shown }) => shown.map((line) => ({ ...line, problem }))),
  );
  return {
    path: files.map(({ path }) => path).join(" "),
    ...{ lines: sum("lines"), parsed: sum("parsed"), unparsed: sum("leftOut") },
    shown: shown.slice(0, LINES_SHOWN),
    files,
  };
}

const rulesOf = ({ trials, tallies, selected }: Outcome): readonly RuleAnswer[] =>
  trials.deployed.flatMap(({ tried }, at) =>
    tried.flatMap((one) => {
      const wanted = selected.wanted[at]?.get(one.name);
      const others = trials.others.flatMap((other, index) => {
        const tally = tallies[trials.deployed.length + index]?.byName.get(one.name);
        return tally === undefined ? [] : [rowOf(other.limit, other.window, tally, false)];
      });
      return wanted === undefined ? [] : [ruleAnswer(one, wanted, others)];
    }),
  );

function ruleAnswer({ name, rule, dormant }: Tried, wanted: Wanted, others: readonly LimitRow[]): RuleAnswer {
  const { tally } = wanted;
  const { requests, denied, deniedByOthers, waited, claims, peak, timeline } = tally;
  const window = windowName(rule);
  const own = rowOf(rule.limit, window, tally, true);
  const isOwn = ({ limit, window: other }: LimitRow): boolean => limit === own.limit && other === window;
  return {
    name,
    ...{ requests, admitted: requests - denied - deniedByOthers, denied, deniedByOthers, waited },
    claims: claims.size,
    admittedPerWindowMax: Math.round((peak * capacity(rule)) / rule.cost),
    ...{ limit: rule.limit, window, windowRunMs: rule.window, threshold: rule.threshold },
    algorithm: rule.algorithm,
    mode: dormant === undefined ? "enforce" : "shadow",
    bound: requestsAtMost(rule, 1),
    ...(dormant !== undefined && { dormant }),
    key: rule.key,
    deniedClients: tally.clientCount.size,
    most: storiesOf(tally.clients, wanted),
    nearest: storiesOf(tally.nearest, wanted),
    timeline,
    limits: [own, ...others.filter((row) => !isOwn(row))].sort((a, b) => rateOf(a) - rateOf(b)),
  };
}

const rateOf = ({ limit, window }: LimitRow): number =>
  limit / (parseDuration(window) ?? LONGEST[window as CalendarUnit]);

const rowOf = (limit: number, window: string, tally: RuleTally, own: boolean): LimitRow => ({
  ...{ limit, window, own },
  ...{ requests: tally.requests, denied: tally.denied, deniedClients: tally.clientCount.size },
});

const storiesOf = (ranked: Ranked, { stories, tally }: Wanted): readonly ClientStory[] =>
  ranked.top(SHOWN_MAX).flatMap(({ text }) => {
    const story = stories.get(text);
    return story === undefined || story.requests === 0 ? [] : [storyOf(text, story, tally)];
  });

function storyOf(key: string, story: Story, tally: RuleTally): ClientStory {
  const { requests, denied, first, last, paths, agents, timeline } = story;
  return {
    ...{ key, requests, denied },
    peak: tally.clients.has(key) ? 1 : tally.nearest.of(key),
    ...{ first: isoTime(first), last: isoTime(last) },
    paths: counted(paths, PATHS_SHOWN),
    pathCount: paths.different,
    agents: counted(agents, AGENTS_SHOWN),
    timeline,
    ...(denied > 0 && { denials: denialsOf(story) }),
  };
}

const denialsOf = ({ firstDenied, lastDenied, deniedPaths, usedBy }: Story): Denials => ({
  ...{ first: isoTime(firstDenied), last: isoTime(lastDenied) },
  ...{ paths: counted(deniedPaths, PATHS_SHOWN), pathCount: deniedPaths.different },
  ...{ usedBy: counted(usedBy, PATHS_SHOWN), usedByCount: usedBy.different },
});

const counted = (ranked: Ranked, most: number): readonly Counted[] =>
  ranked.top(most).map(({ text, value }) => ({ text, requests: value }));

function decisionsOf({ tallies, requests }: Outcome): readonly DecisionRow[] {
  const rows = Array.from(tallies[0]?.decisions ?? [], ([decision, count]) => ({
    decision,
    requests: count,
  }));
  const decided = rows.reduce((sum, row) => sum + row.requests, 0);
  const all: Omit<DecisionRow, "p50Ms" | "p99Ms">[] =
    requests > decided ? [...rows, { decision: "unlimited", requests: requests - decided }] : rows;
  return all.map((row) => ({ ...row, p50Ms: 0, p99Ms: 0 }));
}

/** What was cut, and what may be taken for something else. */
function notesOf({ selected, seen }: Outcome, rules: readonly RuleAnswer[]): readonly string[] {
  const notes: string[] = [];
  for (const [name, { tally }] of selected.wanted.flatMap((one) => [...one])) {
    if (!tally.clientCount.isExact) notes.push(`rule ${name}: the number of denied clients is an estimate`);
    if (tally.clients.isCut)
      notes.push(
        `rule ${name}: only the clients with the most denials were remembered, as there were so many`,
      );
    if (tally.nearest.isCut)
      notes.push(`rule ${name}: only those who came closest were remembered, as there were so many`);
  }
  if (!seen.clients.isExact)
    notes.push(`the number of clients, ${number(seen.clients.size)}, is an estimate`);
  if (seen.limited > 0)
    notes.push(
      `${count(seen.limited, "request")} of the log had the answer 429: another limit was at work, and clients may do more without it`,
    );
  if (seen.malformed > 0)
    notes.push(`${number(seen.malformed)} of the requests were no HTTP, and were counted as GET /`);
  if (rules.some(({ dormant }) => dormant !== undefined))
    notes.push(
      "rules that deny nobody today, as in shadow mode, were each tried as if enforced, beside the enforced ones",
    );
  return notes;
}
