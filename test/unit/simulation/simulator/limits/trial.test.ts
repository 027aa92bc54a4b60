/** The simulator's limit worlds: what they draw, and how a run reports them. */
import { expect, it } from "vitest";
import { FAULT_NAMES, Tally } from "../../../../../simulation/simulator/faults.ts";
import { formatTrials } from "../../../../../simulation/simulator/format-trials.ts";
import { runTrial } from "../../../../../simulation/simulator/trial.ts";

const DRAWN = { faults: FAULT_NAMES, exact: "drawn", calendar: "drawn", changes: "drawn" } as const;

function transcribe(seed: number, limits: "drawn" | "only" | "billing" | "none"): readonly string[] {
  const lines: string[] = [];
  runTrial({ seed, ...DRAWN, limits, print: (line) => lines.push(line) });
  return lines;
}

it("draws every feature within a few seeds, without a violation", () => {
  const total = new Tally();
  for (let seed = 1; seed <= 40; seed += 1) {
    for (const limits of seed <= 15 ? (["only", "billing", "credits"] as const) : (["only"] as const)) {
      const { tally, violation } = runTrial({ seed, ...DRAWN, limits });
      expect(violation, `seed ${seed}, ${limits}`).toBeUndefined();
      total.add(tally);
    }
  }
  expect(Object.entries(total.features).filter(([, count]) => count === 0)).toEqual([]);
});

it("runs a seed's worlds independently, so that each can be replayed alone", () => {
  expect(transcribe(6, "drawn")).toEqual(
    (["none", "only", "billing"] as const).flatMap((limits) => transcribe(6, limits)),
  );
});

it("prints the command that replays a violation in a limit world", () => {
  const found = { seed: 9, checker: "bans", text: "lifted", atMs: 0, limits: "only" } as const;
  const report = { runs: 1, from: 9, faults: [], pops: undefined, threads: 1, seconds: 0 };
  expect(formatTrials({ ...report, tally: new Tally(), violations: [found] }, " --pops 2")).toContain(
    "npm run simulate -- --seed 9 --transcript --pops 2 --limits only\n",
  );
});
