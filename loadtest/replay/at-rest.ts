/**
 * What isolates cost whose clients are all quiet: each holds a connection to its hub, and tells it now and then what it
 * counted. Played second by second with the modules of the product, and with those of the release before.
 */

import { type Bill, estimateBill } from "../../cli/check/prices.ts";
import { HUB_SECONDS } from "../../cli/check/usage.ts";
import { HubHistory } from "../../plugins/metrics/hub-history.ts";
import { decodeReport, type Receipt } from "../../plugins/metrics/logic/report.ts";
import { Reporter as Reporting } from "../../plugins/metrics/logic/reporter.ts";
import { Reports } from "../../plugins/metrics/logic/reports.ts";
import { Tally } from "../../plugins/metrics/logic/tally.ts";
import { createReportTopic } from "../../plugins/metrics/logic/topic.ts";
import { ReportStore } from "../../plugins/metrics/report-store.ts";
import { FlushScheduler } from "../../shared/hub/flush-scheduler.ts";
import { FINAL_POLL_DELAY, WatchSchedule } from "../../shared/hub/watch-schedule.ts";
import type { Decision } from "../../shared/isolate/decision.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { WATCHED_FOR } from "../../shared/protocol/dashboard-stream.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { after, type EpochMs, epochMs, NEVER } from "../../shared/time.ts";
import { START } from "../simulator/world.ts";
import { type Random, seededRandom } from "../tools/random.ts";
import { releasedModules } from "../tools/released.ts";

export interface Resting {
  readonly isolates: number;
  readonly seconds: number;
  /** Each isolate gets a request so often, seconds. */
  readonly every: number;
  /** The seconds in which each isolate gets requests, where that is not so regular. */
  readonly busy?: readonly ReadonlySet<number>[];
  /** Whether somebody looks at the live page all the time. */
  readonly isWatched?: boolean;
}

/** What the platform counts. */
export interface RestMessages {
  readonly requests: number;
  readonly connections: number;
  readonly calls: number;
  readonly socketMessages: number;
  readonly rowsWritten: number;
}

const SECOND = 1_000;
const MONTH_SECONDS = 30 * 86_400;

/** The bill for a month of it, or for another time, US dollars. */
export function billFor(
  messages: RestMessages,
  { seconds, isWatched }: Resting,
  billedSeconds = MONTH_SECONDS,
): Bill {
  const { requests, connections, calls, socketMessages, rowsWritten } = messages;
  const months = billedSeconds / seconds;
  const busySeconds =
    connections * HUB_SECONDS.connection +
    (calls + socketMessages) * HUB_SECONDS.message +
    rowsWritten * HUB_SECONDS.row;
  return estimateBill({
    requests: requests * months,
    objectRequests: (connections + calls) * months,
    socketMessages: socketMessages * months,
    rowsWritten: rowsWritten * months,
    rowsRead: 0,
    // A timer keeps each hub awake that has a page to tell.
    objectSeconds: (isWatched === true ? REGIONS.length * seconds : busySeconds) * months,
  });
}

/** How an isolate reports what it counted. */
interface Reporter {
  /** Which tally the hub is to say of what it has stored. */
  readonly source: string;
  /** It has a connection until then. */
  connected(now: EpochMs, until: EpochMs): void;
  /** Time has passed until then. Returns the reports that leave. */
  look(now: EpochMs): readonly Uint8Array[];
  receipt(receipt: Receipt, now: EpochMs): void;
  watched(until: EpochMs, now: EpochMs): void;
}

/** @param name the isolate's */
type MakeReporter = (tally: Tally, name: string) => Reporter;

const SITUATION = { pop: "LHR", watchAgeMs: 0, entries: 0, capacity: 8, replacements: 0, keys: [] };

const reporterOfToday: MakeReporter = (tally, name) => {
  const counts = new Reporting(tally, name, () => SITUATION);
  const letters = new FlushScheduler([createReportTopic(counts)]);
  let endsAt: EpochMs = NEVER;
  return {
    get source() {
      return counts.source;
    },
    connected: (now, until) => {
      endsAt = after(until, FINAL_POLL_DELAY);
      letters.begin(now, endsAt);
    },
    look: (now) => {
      if (endsAt === NEVER) return [];
      if (now >= endsAt) endsAt = NEVER;
      return letters.takeDue(now).map(({ body }) => body as Uint8Array);
    },
    receipt: (receipt) => void counts.onReply(receipt),
    watched: (until, now) => counts.markWatched(until, now),
  };
};

/** What the release before had in the place of `FlushScheduler`. */
interface ReleasedReporting {
  readonly source: string;
  begin(now: EpochMs, jitter: number, connectedUntil: EpochMs): number;
  next(
    run: number,
    now: EpochMs,
  ): { readonly kind: "send"; readonly frame: Uint8Array } | { readonly kind: "wait" | "over" };
  acknowledged(receipt: Receipt, now: EpochMs): boolean;
  watched(until: EpochMs, now: EpochMs): boolean;
}
type Released = new (tally: object, name: string, situation: () => typeof SITUATION) => ReleasedReporting;

/** Today's tally with the method names of the release before. */
const toReleasedTally = (tally: Tally): object => ({
  snapshot: tally.snapshot.bind(tally),
  read: tally.toReading.bind(tally),
  since: (...args: Parameters<Tally["diffSince"]>) => {
    const { requests, hasChanges } = tally.diffSince(...args);
    return { requests, anything: hasChanges };
  },
  takeOff: tally.subtract.bind(tally),
  replaced: tally.updateEvictions.bind(tally),
  takePaidByLoan: tally.drainPaidByLease.bind(tally),
});

const reporterOf =
  (Reporting: Released): MakeReporter =>
  (tally, name) => {
    const reporting = new Reporting(toReleasedTally(tally), name, () => SITUATION);
    let run = 0;
    return {
      get source() {
        return reporting.source;
      },
      connected: (now, until) => {
        run = reporting.begin(now, 0, until);
      },
      look: (now) => {
        const step = reporting.next(run, now);
        return step.kind === "send" ? [step.frame] : [];
      },
      receipt: (receipt, now) => void reporting.acknowledged(receipt, now),
      watched: (until, now) => void reporting.watched(until, now),
    };
  };

export const playToday = (resting: Resting): RestMessages => play(resting, reporterOfToday);

/** With today's hubs. Undefined without a history. */
export async function playRelease(resting: Resting): Promise<RestMessages | undefined> {
  const [module] = (await releasedModules("shared/telemetry/reporting.ts")) ?? [];
  return module && play(resting, reporterOf(module.Reporting as Released));
}

/** One for each region, with as many isolates each. @param written told of each row */
function hubsOfToday(written: () => void) {
  return REGIONS.map(() => {
    const remove = (): boolean => {
      written();
      return true;
    };
    const kv = { get: () => undefined, list: () => [], put: written, delete: remove };
    const reports = new Reports();
    const memory = new HubHistory({ kv });
    const store = new ReportStore({ kv }, reports, epochMs(START), memory);
    const take = (frame: Uint8Array, told: (receipt: Receipt) => void, now: EpochMs): void => {
      const read = decodeReport(frame);
      if (!read.ok) return;
      if (reports.isNewReport(read.value))
        memory.addReport(reports.getLastReport(read.value.source), read.value, now);
      store.enqueue(read.value, told, now);
    };
    return { store, take };
  });
}

type Hub = ReturnType<typeof hubsOfToday>[number];

function play(
  { isolates, seconds, every, busy, isWatched }: Resting,
  reporterOf: MakeReporter,
): RestMessages {
  const counted = { requests: 0, connections: 0, calls: 0, socketMessages: 0, rowsWritten: 0 };
  const hubs = hubsOfToday(() => {
    counted.rowsWritten += 1;
  });
  const random = seededRandom(1);
  const all = Array.from({ length: isolates }, (_, number) => ({
    isolate: restingIsolate(number, reporterOf, hubs[number % hubs.length] as Hub, counted, random),
    first: Math.floor(random() * every),
    busy: busy?.[number],
  }));
  for (let second = 0; second < seconds; second += 1) {
    const now = epochMs(START + second * SECOND);
    for (const { isolate, first, busy } of all) {
      // Hubs say so again before it is over.
      if (isWatched === true && second % (WATCHED_FOR / 2 / SECOND) === 0) isolate.watched(now);
      isolate.pass(now);
      if (busy?.has(second) ?? second % every === first) isolate.request(now);
    }
  }
  return counted;
}

/** All requests fall under one rule, and are admitted by credit. */
const RULE = { version: "0".repeat(16), name: "site", mode: "enforce" } as Rule;
const ADMITTED = { how: "credit", admitted: true, rule: RULE } as Decision;

function restingIsolate(
  number: number,
  reporterOf: MakeReporter,
  hub: Hub,
  counted: Record<keyof RestMessages, number>,
  random: Random,
) {
  const tally = new Tally([RULE]);
  const reporter = reporterOf(tally, number.toString(16).padStart(16, "0"));
  const watching = new WatchSchedule();
  let endsAt: EpochMs = NEVER;
  const told =
    (now: EpochMs) =>
    ({ source, seq, putAway }: Receipt): void =>
      reporter.receipt({ source, seq, ...(putAway !== undefined && { putAway }) }, now);
  return {
    watched: (now: EpochMs): void => reporter.watched(after(now, WATCHED_FOR), now),
    request(now: EpochMs): void {
      counted.requests += 1;
      tally.countDecision(ADMITTED, 0);
      const until = watching.open(now, random());
      if (until === undefined) return;
      endsAt = until;
      counted.connections += 1;
      hub.store.resendReceipt(reporter.source, told(now), now);
      reporter.connected(now, until);
    },
    /** Time has passed until then. */
    pass(now: EpochMs): void {
      for (const frame of reporter.look(now)) {
        counted.socketMessages += 1;
        hub.take(frame, told(now), now);
      }
      if (endsAt === NEVER || endsAt > now) return;
      watching.onEnded("expired", endsAt, endsAt, 0);
      endsAt = NEVER;
    },
  };
}
