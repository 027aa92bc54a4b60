/** Proposes rules from some days, replays other days under those rules, and counts the rejected clients by label. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DEFAULT_DESTINATION } from "../../cli/traffic/propose/destination.ts";
import { proposeFromLogs } from "../../cli/traffic/propose/logs.ts";
import type { Proposal } from "../../cli/traffic/propose/proposal.ts";
import { findRules } from "../../cli/traffic/replay/rules.ts";
import { runReplay } from "../../cli/traffic/replay/run.ts";
import { findClearAbusers } from "./criteria.ts";
import type { Line } from "./logs.ts";

/** The clients, each as its `Line.description`. */
export interface Outcome {
  readonly denied: readonly string[];
  readonly passed: readonly string[];
}

export interface Score {
  readonly proposal: Proposal;
  readonly legitimate: Outcome;
  readonly unclear: Outcome;
  readonly others: Outcome;
  /** The abusive clients that request counts can distinguish from legitimate ones. */
  readonly clearAbusers: Outcome;
}

/** Proposes rules from some lines, and enforces them on others. Rules in shadow mode are enforced too. */
export async function proposeAndEnforce(
  training: readonly Line[],
  test: readonly Line[],
): Promise<{ readonly proposal: Proposal; readonly rejected: readonly Line[] }> {
  const folder = mkdtempSync(join(tmpdir(), "onecount-proposals-"));
  const writeLog = (name: string, lines: readonly Line[]): readonly string[] => {
    writeFileSync(join(folder, name), lines.map(({ text }) => `${text}\n`).join(""));
    return [join(folder, name)];
  };
  try {
    const proposal = await proposeFromLogs(writeLog("learnt", training), {}, DEFAULT_DESTINATION);
    const rules = join(folder, "rules.json");
    writeFileSync(rules, `{ ${proposal.text.replaceAll('"mode": "shadow"', '"mode": "enforce"')} }`);
    const { tallies, requests } = await runReplay(findRules(rules, undefined), {
      logs: writeLog("tried", test),
      fields: {},
      from: undefined,
      length: undefined,
      quotas: [],
      rule: undefined,
    });
    if (requests !== test.length) {
      throw new Error(`${requests} of ${test.length} lines were replayed`);
    }
    return { proposal, rejected: test.filter((_, number) => tallies[0]?.denied.has(number)) };
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** @param allLines all days. A clear abuser must stand out from all of their legitimate clients. */
export async function scoreProposal(
  training: readonly Line[],
  test: readonly Line[],
  allLines: readonly Line[],
): Promise<Score> {
  const { proposal, rejected } = await proposeAndEnforce(training, test);
  const denied = new Set(rejected.map(({ client }) => client));
  const clients = [...new Map(test.map((line) => [line.client, line])).values()];
  const abusers = findClearAbusers(
    test,
    allLines.filter(({ label }) => label === "honest"),
  );
  const getOutcome = (label: Line["label"], among = clients): Outcome => {
    const select = (isDenied: boolean): readonly string[] =>
      among
        .filter((line) => line.label === label && denied.has(line.client) === isDenied)
        .map(({ description }) => description);
    return { denied: select(true), passed: select(false) };
  };
  return {
    proposal,
    legitimate: getOutcome("honest"),
    unclear: getOutcome("unclear"),
    others: getOutcome("other"),
    clearAbusers: getOutcome(
      "other",
      clients.filter(({ client }) => abusers.has(client)),
    ),
  };
}
