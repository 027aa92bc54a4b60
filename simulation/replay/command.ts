/** `npm run replay`: replays access logs at simulated POPs, and compares the decisions with an exact counter. */

import { formatJson } from "../../cli/terminal/json.ts";
import { emitReport } from "../../cli/traffic/replay/command.ts";
import { formatReport } from "./format.ts";
import { readOptions } from "./options.ts";
import { replay } from "./replay.ts";
import { runSweep } from "./sweep.ts";
import { formatSweep } from "./table.ts";

/** Returns the report or the table of a sweep, as text or JSON. */
export async function runCommand(signal: AbortSignal, args?: string[]): Promise<string> {
  const options = readOptions(args);
  if (options.sweep === undefined) {
    return emitReport(options, formatReport, () => replay(options, signal));
  }
  const result = await runSweep(options, options.sweep, signal);
  return options.json ? formatJson(result) : formatSweep(result);
}
