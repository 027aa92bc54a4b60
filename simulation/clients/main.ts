/** `npm run clients`: black-box scenarios that measure what clients experience. */

import { formatNumber, formatTable } from "../../cli/terminal/columns.ts";
import { fail, parseOptions, runCli } from "../../cli/terminal/run.ts";
import { parseIntegerOption } from "../../cli/terminal/values.ts";
import { readLogs } from "../../cli/traffic/logs/read.ts";
import { quote } from "../../shared/quote.ts";
import { seededRandom } from "../tools/random.ts";
import type { Log, Row, Scenario } from "./scenario.ts";
import { SCENARIOS } from "./scenarios.ts";
import { openSimulatedWorld } from "./simulated-world.ts";

const SEEDS_MAX = 10_000;

const HELP = `npm run clients [-- scenario ...] [-- options]

Measures what clients experience, in simulated time. Each scenario sends requests, records which were allowed and when,
and evaluates the limiter by that record alone.

Scenarios (default: all)
${Object.entries(SCENARIOS)
  .map(([name, { description }]) => `  ${name.padEnd(20)}${description}`)
  .join("\n")}

--seeds N      the runs for each cell of a table (default: depends on the scenario)
--log FILE     the log for the scenario access-log
--help         show this help
`;

void runCli(async () => {
  const { values, positionals } = parseOptions(
    { seeds: { type: "string" }, log: { type: "string" } },
    HELP,
    Object.keys(SCENARIOS).length,
  );
  const seeds =
    values.seeds === undefined ? undefined : parseIntegerOption("--seeds", values.seeds, 1, SEEDS_MAX);
  const names = positionals.length > 0 ? positionals : Object.keys(SCENARIOS);
  const scenarios = names.map((name) => ({ name, ...findScenario(name) }));
  const needingLog = positionals.find((name) => SCENARIOS[name]?.needsLog);
  if (needingLog !== undefined && values.log === undefined) {
    fail(`${needingLog} needs --log FILE (see --help)`);
  }
  const log = values.log === undefined ? undefined : await readRequests(values.log);
  for (const { name, description, needsLog, ...scenario } of scenarios) {
    process.stdout.write(`${name}: ${description}\n\n`);
    if (needsLog && log === undefined) {
      continue;
    }
    const startedAt = performance.now();
    const rows = scenario.table(openSimulatedWorld, seeds ?? scenario.seeds, log ?? []);
    const seconds = ((performance.now() - startedAt) / 1_000).toFixed(1);
    process.stdout.write(`${formatRows(rows)}\n(${seconds} s)\n\n`);
  }
});

/** Reads a log's requests in the order of time. Timestamps in whole seconds get a random fraction. */
async function readRequests(path: string): Promise<Log> {
  const random = seededRandom(1);
  const requests: { client: string; at: number }[] = [];
  await readLogs([path], {}, ({ client, at, wholeSecond }) => {
    requests.push({ client, at: at + (wholeSecond ? 1_000 * random() : 0) });
  });
  return requests.sort((a, b) => a.at - b.at);
}

function findScenario(name: string): Scenario {
  const found = Object.hasOwn(SCENARIOS, name) ? SCENARIOS[name] : undefined;
  return found ?? fail(`unknown scenario ${quote(name)}. Choose from ${Object.keys(SCENARIOS).join(", ")}`);
}

function formatRows(rows: readonly Row[]): string {
  const columns = Object.keys(rows[0] ?? {});
  const cells = rows.map((row) =>
    columns.map((column) => {
      const cell = row[column] ?? "";
      return typeof cell === "number" ? formatNumber(cell) : cell;
    }),
  );
  return formatTable([columns, ...cells], 1);
}
