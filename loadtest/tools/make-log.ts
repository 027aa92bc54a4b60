/** `node loadtest/tools/make-log.ts LINES > access.log`: an access log of any length, to measure with. */
import { once } from "node:events";
import { parseOptions, runCli } from "../../cli/terminal/run.ts";
import { parseIntegerOption } from "../../cli/terminal/values.ts";
import { accessLines } from "./access-lines.ts";

const LINES_MAX = 1_000_000_000;
const CLIENTS_MAX = 10_000_000;
/** Characters written at once. */
const BATCH_CHARS = 262_144;

const HELP = `node loadtest/tools/make-log.ts LINES > access.log

Writes an access log of so many lines: Zipf clients, paths and agents, the same for the same seed.

--per-second N   requests in each second of the log (default 200)
--clients N      clients that there are (default a tenth of the lines)
--seed N         another log of the same kind (default 1)
--json           JSON lines as Logpush writes them, instead of the combined format
`;

void runCli(async () => {
  const { values, positionals } = parseOptions(
    {
      "per-second": { type: "string", default: "200" },
      clients: { type: "string" },
      seed: { type: "string", default: "1" },
      json: { type: "boolean", default: false },
    },
    HELP,
    1,
  );
  const lines = parseIntegerOption("LINES", positionals[0] ?? "", 1, LINES_MAX);
  const tenth = Math.min(1_000_000, Math.ceil(lines / 10));
  const plan = {
    lines,
    clients:
      values.clients === undefined ? tenth : parseIntegerOption("--clients", values.clients, 1, CLIENTS_MAX),
    perSecond: parseIntegerOption("--per-second", values["per-second"], 1, 1_000_000),
    seed: parseIntegerOption("--seed", values.seed, 0, 2 ** 32 - 1),
    json: values.json,
  };
  let text = "";
  for (const line of accessLines(plan)) {
    text += line;
    if (text.length < BATCH_CHARS) continue;
    if (!process.stdout.write(text)) await once(process.stdout, "drain");
    text = "";
  }
  process.stdout.write(text);
});
