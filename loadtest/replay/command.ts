/** `npm run replay`: access logs against a cluster, real or simulated, and what the limiter made of them. */

import { emitReport } from "../../cli/replay/command.ts";
import { formatJson } from "../../cli/terminal/json.ts";
import { formatReport } from "./format.ts";
import { readOptions } from "./options.ts";
import { replay } from "./replay.ts";
import { sweepVirtual } from "./sweep.ts";
import { formatSweep } from "./table.ts";

/** A report, or the table of a sweep, as text or as one document. `signal` stops it. */
export async function command(signal: AbortSignal, args?: string[]): Promise<string> {
  const wish = readOptions(args);
  if (wish.sweep === undefined) return emitReport(wish, formatReport, () => replay(wish, signal));
  const found = await sweepVirtual(wish, wish.sweep, signal);
  return wish.json ? formatJson(found) : formatSweep(found);
}
