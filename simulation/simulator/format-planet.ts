/** Formats the report of a planet run. */
import {
  formatCount,
  formatNumber,
  formatRate,
  formatShortDuration,
  formatTable,
} from "../../cli/terminal/columns.ts";
import type { PlanetReport } from "./planet.ts";
import type { BoundViolation } from "./planet-clients.ts";

/** Returns true if no client exceeded the maximum overshoot, and no block arrived faster than the network allows. */
export const isPlanetValid = ({ bound, skew }: PlanetReport): boolean =>
  bound.violated === 0 && skew.tooSoon === 0;

export function formatPlanet(report: PlanetReport): string {
  const { places, isolates, clients, requests, durationMs, seed, shapes, bound, skew } = report;
  const traffic = Object.entries(shapes).map(([shape, { peakShare, ...counts }]) => [
    ...[shape, ...Object.values(counts).map(formatNumber)],
    `${(100 * peakShare).toFixed(1)} %`,
  ]);
  const spreads = Object.entries({
    "until the last isolate": skew.skew,
    "network latency via the hub": skew.overHub,
  });
  return `${[
    `${formatCount(places, "place")}, ${formatCount(isolates, "isolate")}, ${formatCount(clients, "client")}, ` +
      `${formatCount(requests, "request")} in ${formatShortDuration(durationMs)} of simulated time, seed ${seed}`,
    formatTable([["traffic", "clients", "requests", "allowed", "rejected", "overshoot"], ...traffic], 1),
    "overshoot: the largest of any client, as a share of the maximum overshoot (k−1)(T−1+N).",
    `${formatCount(skew.blocks, "block")}, timed from the owner's first rejection until the last of the client's isolates has received it ` +
      `(${formatNumber(skew.missed)} isolates never did)`,
    formatTable(
      [
        ["ms", "p50", "p99", "max"],
        ...spreads.map(([name, spread]) => [name, ...Object.values(spread).map(formatRate)]),
      ],
      1,
    ),
    [...bound.violations.map(violationLine), ...verdict(report)].join("\n"),
  ].join("\n\n")}\n`;
}

const violationLine = ({ rule, client, admitted, isolates, bound }: BoundViolation): string =>
  `rule ${rule}, client ${client}: ${formatNumber(admitted)} allowed by ${formatCount(isolates, "isolate")}, ` +
  `but the maximum is ${formatNumber(bound)}`;

function verdict(report: PlanetReport): readonly string[] {
  if (isPlanetValid(report)) {
    return ["No violation."];
  }
  const { bound, skew } = report;
  return [
    bound.violated > 0
      ? `VIOLATED: ${formatCount(bound.violated, "client")} exceeded the maximum overshoot.`
      : "",
    skew.tooSoon > 0
      ? `VIOLATED: ${formatCount(skew.tooSoon, "block")} arrived faster than the network allows.`
      : "",
  ].filter((line) => line !== "");
}
