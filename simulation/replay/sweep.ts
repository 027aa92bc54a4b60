/** Replays one log with every combination of threshold and spread. */

import { withProgress } from "../../cli/terminal/progress.ts";
import type { LogEntry } from "../../cli/traffic/logs/entry.ts";
import { getMaxAllowedRequests } from "../../cli/traffic/replay/max-requests.ts";
import { buildReport } from "../../cli/traffic/replay/report/build-report.ts";
import type { ReplaySetup } from "../../cli/traffic/replay/rules.ts";
import { type LiveRules, runReplay } from "../../cli/traffic/replay/run.ts";
import { getAutoThresholdAndGrace, getDefaultGrace } from "../../shared/rules/bounds/threshold.ts";
import { EXCESS_DEFAULT } from "../../shared/rules/parsing/rule-schema.ts";
import { getDefinition } from "../../shared/rules/parsing/rule-table.ts";
import { getConfiguredName, type Rule } from "../../shared/rules/rule.ts";
import { chargeAll } from "./charges.ts";
import {
  type DesignResult,
  evaluateCentralCounter,
  evaluateOnecount,
  evaluatePerPopCounters,
} from "./comparisons.ts";
import { collectEntries, loadRules } from "./input.ts";
import { measureAccuracy } from "./measure.ts";
import type { ReplayOptions, SweepOptions, SweptThreshold } from "./options.ts";
import type { Report } from "./report.ts";
import { schedule } from "./schedule.ts";
import { sendVirtual } from "./virtual.ts";
import { checkSpread, resolveVirtualPops } from "./virtual-pops.ts";

/** One row of the table. */
export interface SweepRow {
  /** The threshold and the spread are absent if they do not affect the design. */
  readonly threshold?: SweptThreshold;
  readonly spread?: number;
  /** The share of requests that waited for an owner. */
  readonly waited: number;
  readonly design: DesignResult;
}

export interface Sweep extends Pick<Report, "log" | "slice" | "requests" | "clientCount"> {
  readonly run: Pick<Report["run"], "rules" | "seed" | "pops">;
  readonly rows: readonly SweepRow[];
  /** The rules whose limit is below one of the thresholds. They used their limit as the threshold instead. */
  readonly clipped: readonly {
    readonly rule: string;
    readonly limit: number;
    readonly below: readonly number[];
  }[];
}

/** Rejects if `signal` is aborted. */
export async function runSweep(
  options: ReplayOptions,
  { thresholds, spreads }: SweepOptions,
  signal: AbortSignal,
): Promise<Sweep> {
  const rules = loadRules(options);
  const { seed } = options;
  const pops = resolveVirtualPops(options.pops);
  for (const spread of spreads) {
    checkSpread(spread, pops);
  }
  const rows: SweepRow[] = [];
  let clipped: Sweep["clipped"] = [];

  const runAll = async (
    entries: readonly LogEntry[],
    live: LiveRules,
    progress: (sent: number) => void,
  ): Promise<void> => {
    const start = entries[0]?.at ?? 0;
    const bySpread = spreads.map((spread) => {
      const plan = schedule(entries, { spread, seed, pops: pops.names.length });
      return { spread, requests: chargeAll(plan, start, live) };
    });
    for (const threshold of thresholds) {
      const changed = live.rules.map((rule) => withThreshold(rules, rule, threshold));
      for (const { spread, requests } of bySpread) {
        const before = entries.length * rows.length;
        const virtual = await sendVirtual(requests, {
          ...live,
          rules: changed,
          pops,
          seed,
          start,
          progress: (sent) => progress(before + sent),
          signal,
        });
        const waiting = virtual.requests.filter(({ how }) => how === "owner" || how === "degraded");
        const accuracy = measureAccuracy(live.rules, virtual.requests);
        const getBound = ({ name }: Rule): number =>
          getMaxAllowedRequests(changed.find((rule) => rule.name === name) as Rule, spread);
        const design = evaluateOnecount(virtual, accuracy, getBound);
        rows.push({ threshold, spread, waited: waiting.length / entries.length, design });
      }
    }
    const [first] = bySpread;
    if (first !== undefined) {
      rows.push({ waited: 1, design: evaluateCentralCounter(first.requests, live.rules) });
    }
    for (const { spread, requests } of bySpread) {
      rows.push({ spread, waited: 0, design: evaluatePerPopCounters(requests, live.rules, spread) });
    }
    clipped = findClippedRules(live.rules, thresholds);
  };

  const outcome = await runReplay(rules, options, {
    async decide(entries, live) {
      const all = collectEntries(entries);
      const runs = thresholds.length * spreads.length;
      await withProgress(
        (sent) => `replay: ${sent} of ${all.length * runs} requests sent`,
        (progress) => runAll(all, live, progress),
      );
      return all;
    },
  });
  const { log, slice, requests, clientCount } = buildReport(rules, options, outcome, 0);
  return {
    log,
    slice,
    requests,
    clientCount,
    rows,
    clipped,
    run: { rules: rules.from, seed, pops: pops.names },
  };
}

/** Returns the rule with another threshold. It keeps its version, which determines where each key's windows start. */
function withThreshold({ table }: ReplaySetup, rule: Rule, threshold: SweptThreshold): Rule {
  const { excessMax = EXCESS_DEFAULT, ...fixed } = rule;
  const { algorithm, limit } = rule;
  // A candidate's grace is configured in its parent rule.
  const isAutomatic = (getDefinition(table, getConfiguredName(rule))?.grace ?? "auto") === "auto";
  const grace = isAutomatic ? "auto" : rule.grace;
  if (threshold === "auto") {
    return {
      ...fixed,
      ...getAutoThresholdAndGrace({ algorithm, limit, excessMax }, limit, grace),
      excessMax,
    };
  }
  const clamped = Math.min(threshold, limit);
  const maxGrace = limit - clamped + 1;
  return {
    ...fixed,
    threshold: clamped,
    grace: Math.min(maxGrace, grace === "auto" ? getDefaultGrace(clamped) : grace),
  };
}

const findClippedRules = (rules: readonly Rule[], thresholds: SweepOptions["thresholds"]): Sweep["clipped"] =>
  rules.flatMap(({ name, limit }) => {
    const below = thresholds.filter((value) => value !== "auto").filter((value) => value > limit);
    return below.length === 0 ? [] : [{ rule: name, limit, below }];
  });
