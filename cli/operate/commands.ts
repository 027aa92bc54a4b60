/** The commands that operate a running Worker through its HTTP API. Call them only inside `runCli`. */
import { refund, setCount, topUp } from "./adjustments.ts";
import { block, inspect, override, reset, unban, unblock } from "./clients.ts";
import { exportEntries, prune } from "./entries.ts";
import { importEntries } from "./import/command.ts";
import { list } from "./list.ts";
import { change } from "./rules.ts";
import { reportUsage } from "./usage.ts";

export const OPERATOR_COMMANDS = {
  inspect,
  list,
  ban: block,
  block,
  unban,
  unblock,
  reset,
  override,
  "top-up": topUp,
  "set-count": setCount,
  refund,
  export: exportEntries,
  import: importEntries,
  prune,
  change,
  usage: reportUsage,
};
