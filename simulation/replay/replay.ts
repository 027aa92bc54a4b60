/** Runs the pipeline of `onecount replay`, but lets simulated POPs make the decisions. */

import { withProgress } from "../../cli/terminal/progress.ts";
import type { LogEntry } from "../../cli/traffic/logs/entry.ts";
import { getMaxAllowedRequests } from "../../cli/traffic/replay/max-requests.ts";
import { runReplay } from "../../cli/traffic/replay/run.ts";
import type { TrialTally } from "../../cli/traffic/replay/tally.ts";
import { chargeAll } from "./charges.ts";
import { evaluateCentralCounter, evaluateOnecount, evaluatePerPopCounters } from "./comparisons.ts";
import { collectEntries, loadRules } from "./input.ts";
import { measureAccuracy } from "./measure.ts";
import type { ReplayOptions } from "./options.ts";
import { createReport, type Measurements, type Report } from "./report.ts";
import { schedule } from "./schedule.ts";
import { type DecidedRequest, sendVirtual } from "./virtual.ts";
import { checkSpread, resolveVirtualPops } from "./virtual-pops.ts";

export async function replay(options: ReplayOptions, signal: AbortSignal): Promise<Report> {
  const { spread, seed } = options;
  const setup = loadRules(options);
  const pops = resolveVirtualPops(options.pops);
  checkSpread(spread, pops);
  let measurements: Measurements | undefined;
  const result = await runReplay(setup, options, {
    async decide(log, live, tally) {
      const entries = collectEntries(log);
      const start = entries[0]?.at ?? 0;
      const charged = chargeAll(schedule(entries, { spread, seed, pops: pops.names.length }), start, live);
      const run = await withProgress(
        (sent) => `replay: ${sent} of ${entries.length} requests sent`,
        (progress) => sendVirtual(charged, { ...live, pops, seed, start, progress, signal }),
      );
      const { requests } = run;
      const accuracy = measureAccuracy(live.rules, requests);
      const compared = [
        evaluateOnecount(run, accuracy, (rule) => getMaxAllowedRequests(rule, spread)),
        evaluateCentralCounter(charged, live.rules),
        evaluatePerPopCounters(charged, live.rules, spread),
      ];
      measurements = { start, pops: pops.names, requests, accuracy, compared };
      const withPops: LogEntry[] = [];
      for (const request of requests) {
        addToTally(tally, request);
        const { number, entry, pop } = request.planned;
        withPops[number] = { ...entry, pop: pops.names[pop] as string };
      }
      return withPops;
    },
  });
  return createReport(setup, options, result, measurements as Measurements);
}

function addToTally(tally: TrialTally, request: DecidedRequest): void {
  const { planned, admitted, how, decision, indexes, keys, refusedBy } = request;
  if (how === "unlimited" || decision === undefined) {
    return;
  }
  tally.add(
    { number: planned.number, at: planned.entry.at },
    { ...decision, admitted, how, ...(refusedBy !== undefined && { isDenyListed: true }) },
    indexes,
    keys,
  );
}
