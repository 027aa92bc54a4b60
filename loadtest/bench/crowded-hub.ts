/** How many isolates one hub serves, in virtual time. */
import { ANNOUNCEMENTS_PER_SECOND } from "../../shared/hub/announcement-load.ts";
import { type Crowd, type CrowdResult, runCrowd } from "../../simulation/botnet/crowd.ts";
import { buildBundle } from "../../simulation/virtual-platform/bundle.ts";
import { replaceConstants } from "../../simulation/virtual-platform/constants.ts";
import { atMost, type Context, createOutcome, type Goal, type Outcome, tabulate } from "./benchmark.ts";

export interface CrowdCase extends Crowd {
  /** True if the isolates are more than a hub can serve. */
  readonly isTooLarge?: boolean;
}

export const CROWDS: Readonly<Record<string, CrowdCase>> = {
  "800-dashboard": { isolates: 800, scale: 1, hasDashboard: true },
  "2000-dashboard": { isolates: 2_000, scale: 10, hasDashboard: true },
  "3000-busy": { isolates: 3_000, scale: 10 },
  "5000-dashboard": { isolates: 5_000, scale: 10, hasDashboard: true },
  "7000-busy": { isolates: 7_000, scale: 20, isTooLarge: true },
  "2000-usage": { isolates: 2_000, scale: 10, hasDashboard: true, recordsUsage: true },
};

export async function measureCrowd(crowd: Crowd): Promise<CrowdResult> {
  // An isolate with one request per second then reports as often as a busy one, and keeps no counts for later.
  const constants = {
    ANNOUNCEMENTS_PER_SECOND: ANNOUNCEMENTS_PER_SECOND / crowd.scale,
    REPORT_BUSY_REQUESTS: 1,
  };
  const input = { entryPoints: ["./presets/library.ts"], plugins: [replaceConstants(constants)] };
  return runCrowd(await buildBundle(undefined, input), crowd);
}

export function listGoals(name: string, { isTooLarge }: CrowdCase, result: CrowdResult): readonly Goal[] {
  const { overloadWarnings } = result;
  if (isTooLarge) {
    return [
      {
        text: `${name}: the hub logs its overload once`,
        actual: overloadWarnings,
        met: overloadWarnings === 1,
      },
    ];
  }
  return [
    atMost(`${name}: no client under its limit is rejected`, result.falseRejections, 0),
    atMost(`${name}: no request passes two seconds after a ban`, result.allowedAfterBan, 0),
    atMost(`${name}: the metrics have each decision once`, Math.abs(result.missingCounts), 0),
    atMost(`${name}: the hub logs no overload`, overloadWarnings, 0),
  ];
}

export async function bench({ progress, workloads = /./ }: Context): Promise<Outcome> {
  const selected = Object.entries(CROWDS).filter(([name]) => workloads.test(name));
  if (selected.length === 0) {
    return createOutcome([`--workloads matches none of ${Object.keys(CROWDS).join(", ")}`], {}, []);
  }
  const rows: (CrowdResult & CrowdCase & { readonly name: string })[] = [];
  for (const [name, crowd] of selected) {
    rows.push({ name, ...crowd, ...(await measureCrowd(crowd)) });
    progress(rows.length / selected.length);
  }
  const table = tabulate(rows, {
    isolates: ({ name }) => name,
    scale: ({ scale }) => `1:${scale}`,
    "reports/s": (row) => row.reportsPerSecond.toFixed(),
    "hub events/s": (row) => row.hubEventsPerSecond.toFixed(),
    "false rejections": (row) => row.falseRejections.toFixed(),
    "allowed after a ban": (row) => row.allowedAfterBan.toFixed(),
    "missing counts": (row) => row.missingCounts.toFixed(),
    "overload warnings": (row) => row.overloadWarnings.toFixed(),
  });
  const heading =
    "Busy isolates in one region, whose hub handles 500 events per second. Rates are multiplied by the scale.";
  return createOutcome(
    [heading, table],
    { rows },
    rows.flatMap((row) => listGoals(row.name, row, row)),
  );
}
