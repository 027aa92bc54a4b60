/** `npm run proposals -- [LOG...]`: measures how the proposed rules treat clients that were labelled beforehand. */

import { formatTable } from "../../cli/terminal/columns.ts";
import { parseOptions, runCli } from "../../cli/terminal/run.ts";
import { LOGS_MAX } from "../../cli/traffic/replay/options.ts";
import { GENERATED_DAYS, isTuning } from "./criteria.ts";
import { SITES } from "./generated-sites.ts";
import { scoreHalves } from "./halves.ts";
import { generateLog, type Line, readRealLog } from "./logs.ts";
import { type Outcome, scoreProposal } from "./score.ts";

const HELP = `npm run proposals -- [LOG...] [--tuning | --halves]

Proposes rules from every second day of labelled logs, enforces them on the other days, and counts the rejected clients.
Rules in shadow mode are enforced too. Clients are model-labelled. A clear abuser sent over three times as much as any
legitimate client (criteria.ts).

LOG       real logs that labels.txt lists, in addition to three generated sites
--tuning  use only the tuning days, half of them against the other half, while you work on the proposals
--halves  instead, propose rules from the first half of each log in halves-labels.txt, and enforce them on the second half

The exit code is 1 if a legitimate client is rejected, or if fewer than nine in ten clear abusers are. With --halves, it is
1 if a person is rejected, or if fewer than nine in ten requests of attacks are.
`;

const formatFraction = ({ denied, passed }: Outcome): string =>
  `${denied.length} of ${denied.length + passed.length}`;

function formatNames(names: readonly string[]): string {
  const counts = new Map(names.map((name) => [name, names.filter((other) => other === name)]));
  return Array.from(counts, ([name, { length }]) => (length > 1 ? `${name} (${length})` : name)).join(", ");
}

void runCli(async () => {
  const { values, positionals } = parseOptions(
    { tuning: { type: "boolean" }, halves: { type: "boolean" } },
    HELP,
    LOGS_MAX,
  );
  if (values.halves) {
    return (await scoreHalves(positionals)) ? 0 : 1;
  }
  const days = Array.from({ length: GENERATED_DAYS }, (_, day) => day);
  const logs = [
    ...positionals.map((path) => readRealLog(path)),
    ...SITES.map((site) => generateLog(site, days)),
  ];
  const rows = [
    ["log", "rules", "shadow", "legitimate rejected", "clear abusers rejected", "all abusers", "unclear"],
  ];
  const misses: string[] = [];
  let isMet = true;
  for (const { name, lines } of logs) {
    const usedLines = values.tuning ? lines.filter(({ at }) => isTuning(at)) : lines;
    const isTraining = ({ at }: Line): boolean => isTuning(values.tuning ? at / 2 : at);
    const found = await scoreProposal(
      usedLines.filter(isTraining),
      usedLines.filter((line) => !isTraining(line)),
      usedLines,
    );
    const { proposal, legitimate: honest, clearAbusers: toldApart, others, unclear } = found;
    const shadowRules = proposal.rules.filter(({ doubts }) => doubts.length > 0);
    rows.push([
      name,
      `${proposal.rules.length}`,
      `${shadowRules.length}`,
      ...[honest, toldApart, others, unclear].map(formatFraction),
    ]);
    if (honest.denied.length > 0) {
      misses.push(`${name}: legitimate, but rejected: ${formatNames(honest.denied)}`);
    }
    if (toldApart.passed.length > 0) {
      misses.push(`${name}: clearly abusive, but never rejected: ${formatNames(toldApart.passed)}`);
    }
    isMet &&= honest.denied.length === 0 && toldApart.denied.length >= 9 * toldApart.passed.length;
  }
  console.log([formatTable(rows, 1), "", ...misses].join("\n").trimEnd());
  return isMet ? 0 : 1;
});
