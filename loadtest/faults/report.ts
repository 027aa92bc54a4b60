/** Formats the results of fault runs. */
import { formatHistory, type History, isFallback } from "../../cli/probe/history.ts";
import { formatPlan, type Plan } from "./plan.ts";
import type { RunResult } from "./run.ts";

/** Says how much of these histories tested normal decisions. On an overloaded machine, that is very little. */
export function summarize(histories: readonly History[]): string {
  const calls = histories.flatMap(({ clients }) => clients.flatMap((client) => client.calls));
  const share = (count: number): string => `${((100 * count) / calls.length).toFixed(1)} %`;
  const unknown = calls.filter(({ outcome }) => outcome === "unknown").length;
  return `${calls.length} requests, ${share(calls.filter(isFallback).length)} decided by on_failure, ${share(unknown)} without a response`;
}

/** One line for a run without a violation. Otherwise, it adds the histories and the command that repeats the run. */
export function formatRun(plan: Plan, { history, violations, output }: RunResult): string {
  const heading = `seed ${plan.seed}: ${formatPlan(plan)}; ${summarize([history])}`;
  if (violations.length === 0) {
    return heading;
  }
  const histories = [...new Set(violations.map(({ client }) => client))].map(
    (client) => `The history of "${client.name}":\n${formatHistory(client, history.disruptions)}`,
  );
  return [
    heading,
    `The processes printed:\n${output.join("\n")}`,
    ...histories,
    ...violations.map(
      ({ check, client, description }) => `VIOLATION of ${check} for "${client.name}": ${description}`,
    ),
    `To repeat the same faults, run: npm run faults -- --from ${plan.seed} --seeds 1`,
  ].join("\n\n");
}
