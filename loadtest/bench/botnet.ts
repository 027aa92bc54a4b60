/** What a botnet does to the hubs, the isolates and the other clients, in virtual time. */
import { RETURNING_ISOLATE_MAX } from "../../coordinator/hub/catch-up.ts";
import { CLAIMS_MAX } from "../../coordinator/hub/claims/claim-store.ts";
import { ANNOUNCEMENTS_PER_SECOND } from "../../shared/hub/announcement-load.ts";
import { DAY, HOUR, MINUTE } from "../../simulation/bill/traffic.ts";
import { type Attack, type AttackResult, runAttack } from "../../simulation/botnet/attack.ts";
import { buildBundle } from "../../simulation/virtual-platform/bundle.ts";
import { replaceConstants } from "../../simulation/virtual-platform/constants.ts";
import { atMost, type Context, createOutcome, type Goal, type Outcome, tabulate } from "./benchmark.ts";

/** 50,000 bots reach their limit in each minute. */
const BASE: Attack = {
  rule: { limit: 100, window: "1m" },
  botsPerSecond: 50_000 / 60,
  requestsPerBot: 1,
  isolatesPerBot: 1,
  onsetSeconds: 5,
  seconds: 12,
  scale: 10,
  recoveryMs: 6 * MINUTE,
};

export const ATTACKS: Readonly<Record<string, Attack>> = {
  "50000-bots": { ...BASE, scale: 1 },
  "50000-bots-3-minutes": { ...BASE, onsetSeconds: 90, seconds: 180 },
  "50000-bots-3-isolates": { ...BASE, requestsPerBot: 20, isolatesPerBot: 3, onsetSeconds: 9, seconds: 16 },
  "1000000-bots": { ...BASE, botsPerSecond: 1_000_000 / 60 },
  "open-dashboard": { ...BASE, watchedIsolates: 800 },
  "hourly-limit": { ...BASE, rule: { limit: 20, window: "1h" }, recoveryMs: 2 * HOUR + 4 * MINUTE },
  "daily-limit": { ...BASE, rule: { limit: 20, window: "24h" }, recoveryMs: 2 * DAY + 4 * MINUTE },
  "calendar-day": {
    ...BASE,
    rule: { limit: 20, window: "day", exact: false },
    // A calendar day can have 27 hours.
    recoveryMs: 54 * HOUR + 4 * MINUTE,
  },
  "automatic-bans": {
    ...BASE,
    rule: { limit: 60, window: "1m", block_for: "24h" },
    recoveryMs: DAY + 4 * MINUTE,
  },
  "1000000-bots-automatic-bans": {
    ...BASE,
    rule: { limit: 60, window: "1m", block_for: "24h" },
    botsPerSecond: 1_000_000 / 60,
    recoveryMs: DAY + 4 * MINUTE,
  },
  "two-rules": { ...BASE, secondRule: { limit: 1_000, window: "1h" } },
  "shared-owners": { ...BASE, rule: { ...BASE.rule, owners: 64 } },
};

export async function measureAttack(attack: Attack): Promise<AttackResult> {
  const limits = {
    CLAIMS_MAX: Math.ceil(CLAIMS_MAX / attack.scale),
    RETURNING_ISOLATE_MAX: Math.ceil(RETURNING_ISOLATE_MAX / attack.scale),
    ANNOUNCEMENTS_PER_SECOND: ANNOUNCEMENTS_PER_SECOND / attack.scale,
  };
  const input = { entryPoints: ["./presets/library.ts"], plugins: [replaceConstants(limits)] };
  return runAttack(await buildBundle(undefined, input), attack);
}

export function listGoals(results: readonly AttackResult[]): readonly Goal[] {
  const createGoal = (text: string, figure: keyof AttackResult, most: number): Goal =>
    atMost(text, Math.max(...results.map((result) => result[figure])), most);
  return [
    createGoal("the onset overloads a hub for at most 5 s", "overloadedSeconds", 5),
    createGoal("after the onset, a hub gets at most 300 events per second", "steadyHubEventsPerSecond", 300),
    createGoal("a connected isolate receives at most 45 kB per second", "isolateKbPerSecond", 45),
    createGoal("a new isolate receives at most 100 kB", "newIsolateKb", 100),
    createGoal("no client under its limit is rejected", "falseRejections", 0),
    createGoal("no request passes half a second after a ban", "allowedAfterBan", 0),
    createGoal("new isolates allow no bot more than its limit", "allowedOverLimit", 0),
    createGoal("no quiet client waits after the recovery", "waitingAfterRecovery", 0),
  ];
}

function formatMinutes(ms: number): string {
  const minutes = Math.round(ms / MINUTE);
  return minutes < 60 ? `${minutes} min` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

export async function bench({ progress, workloads = /./ }: Context): Promise<Outcome> {
  const selected = Object.entries(ATTACKS).filter(([name]) => workloads.test(name));
  if (selected.length === 0) {
    return createOutcome([`--workloads matches none of ${Object.keys(ATTACKS).join(", ")}`], {}, []);
  }
  const results: (AttackResult & { readonly name: string; readonly scale: number })[] = [];
  for (const [name, attack] of selected) {
    results.push({ name, scale: attack.scale, ...(await measureAttack(attack)) });
    progress(results.length / selected.length);
  }
  const table = tabulate(results, {
    "": ({ name }) => name,
    scale: ({ scale }) => `1:${scale}`,
    "hub events/s, peak": (result) => result.peakHubEventsPerSecond.toFixed(),
    "s overloaded": (result) => result.overloadedSeconds.toFixed(),
    "events/s after that": (result) => result.steadyHubEventsPerSecond.toFixed(),
    "isolate kB/s": (result) => result.isolateKbPerSecond.toFixed(1),
    "new isolate kB": (result) => result.newIsolateKb.toFixed(),
    "false rejections": (result) => result.falseRejections.toFixed(),
    "then sheds for": (result) => formatMinutes(result.sheddingMs),
  });
  const heading = "A botnet that starts at once. Rates and sizes are multiplied by the scale.";
  return createOutcome([heading, table], { attacks: results }, listGoals(results));
}
