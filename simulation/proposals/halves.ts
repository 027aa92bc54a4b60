/** Proposes rules from the first half of a real log's requests, and enforces them on the second half. */
import { formatNumber, formatTable } from "../../cli/terminal/columns.ts";
import { type Line, readRealLog } from "./logs.ts";
import { proposeAndEnforce } from "./score.ts";

const ATTACKS = ["brute-force", "flood"] as const;
const REJECTED_SHARE_MIN = 0.9;

/** Prints one row for each log, and the misses. Returns whether there were none. */
export async function scoreHalves(paths: readonly string[]): Promise<boolean> {
  const rows = [["log", "requests", "people rejected", "brute force rejected", "floods rejected", "rules"]];
  const misses: string[] = [];
  for (const path of paths) {
    const { name, lines } = readRealLog(path, "halves-labels.txt");
    const second = lines.slice(lines.length >> 1);
    const { proposal, rejected } = await proposeAndEnforce(lines.slice(0, lines.length >> 1), second);
    const getClients = (all: readonly Line[]): readonly string[] => [
      ...new Set(all.filter(({ label }) => label === "person").map(({ description }) => description)),
    ];
    const people = getClients(rejected);
    for (const description of people) {
      const [denied, sent] = [rejected, second].map(
        (all) => all.filter((line) => line.description === description).length,
      );
      misses.push(`${name}: rejected ${denied} of ${sent} requests of the person at ${description}`);
    }
    const attacks = ATTACKS.map((kind) => {
      const [denied = 0, sent = 0] = [rejected, second].map(
        (all) => all.filter(({ label }) => label === kind).length,
      );
      if (denied < REJECTED_SHARE_MIN * sent) {
        misses.push(`${name}: ${kind}: rejected only ${denied} of ${sent}`);
      }
      return sent === 0 ? "-" : `${formatNumber(denied)} of ${formatNumber(sent)}`;
    });
    rows.push([
      name,
      formatNumber(lines.length),
      `${people.length} of ${getClients(second).length}`,
      ...attacks,
      proposal.rules.map((rule) => `${rule.name} ${rule.limit}`).join(", "),
    ]);
  }
  console.log([formatTable(rows, 1, [5]), "", ...misses].join("\n").trimEnd());
  return misses.length === 0;
}
