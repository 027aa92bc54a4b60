/** Formats the results of many trials, as text or as JSON. */
import { formatNumber } from "../../cli/terminal/columns.ts";
import type { SeedViolation } from "./batch.ts";
import { FAULTS, type Fault, FEATURES, type Feature, ROWS, type Row } from "./faults.ts";
import type { TrialsReport } from "./trials.ts";

export function formatTrials(report: TrialsReport, more: string): string {
  const { runs, from, tally, violations, threads, seconds, faults } = report;
  const line = (count: number, name: string, text: string): string =>
    `${formatNumber(count).padStart(14)}  ${name.padEnd(10)} ${text}`;
  const on = threads === 1 ? "one thread" : `${threads} threads`;
  return [
    `${formatNumber(runs)} trials, seeds ${from} to ${from + runs - 1}, in ${seconds.toFixed(1)} s on ${on}`,
    `${formatNumber(tally.steps)} steps, ${formatNumber(tally.requests)} requests, ${formatNumber(tally.admitted)} of them allowed, ` +
      `${formatNumber(tally.asks)} lease requests, ${formatNumber(tally.announcements)} announcements, ${formatNumber(tally.changes)} rule changes`,
    `${formatNumber(tally.briefWorlds)} worlds had brief subscriptions to their hubs`,
    `${formatNumber(tally.sheddingWorlds)} worlds shed load: ${formatNumber(tally.droppingWorlds)} dropped a claim, ` +
      `${formatNumber(tally.withholdingWorlds)} withheld one, ${formatNumber(tally.partlySheddingWorlds)} of those before all regions shed`,
    "",
    "Faults injected",
    ...faults.map((name) => line(tally.faults[name], name, FAULTS[name])),
    ...(faults.length === 0 ? ["  none"] : []),
    "",
    "Failure modes reached",
    ...Object.entries(tally.rows).map(([name, count]) => line(count, name, ROWS[name as Row])),
    "",
    "Features drawn in the limit worlds",
    ...Object.entries(tally.features).map(([name, count]) => line(count, name, FEATURES[name as Feature])),
    "",
    violations.length === 0 ? "No violation." : "Violations",
    ...violations.map((found) => formatViolation(found, more)),
    "",
  ].join("\n");
}

const formatViolation = (found: SeedViolation, more: string): string =>
  `  seed ${found.seed}, ${(found.atMs / 1000).toFixed(3)} s: ${found.checker}: ${found.text}\n    ${buildReplayCommand(found, more)}`;

/** @param more the run's options other than the seed */
const buildReplayCommand = ({ seed, limits }: SeedViolation, more: string): string =>
  `npm run simulate -- --seed ${seed} --transcript${more}${limits && !more.includes("--limits") ? ` --limits ${limits}` : ""}`;

/** Builds the output of `--json`. */
export function toTrialsJson({ tally, violations, ...report }: TrialsReport, more: string): object {
  const { faults, rows, ...counts } = tally;
  const injected = Object.fromEntries(report.faults.map((name: Fault) => [name, faults[name]]));
  const found = violations.map((one) => ({ ...one, replay: buildReplayCommand(one, more) }));
  return { ...report, ...counts, injected, rows, violations: found };
}
