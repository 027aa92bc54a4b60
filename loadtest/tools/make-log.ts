/** `node loadtest/tools/make-log.ts LINES > access.log`: generates an access log of any length. */
import { once } from "node:events";
import { parseOptions, runCli } from "../../cli/terminal/run.ts";
import { parseIntegerOption } from "../../cli/terminal/values.ts";
import { generateLogLines } from "./access-lines.ts";

const LINES_MAX = 1_000_000_000;
const CLIENTS_MAX = 10_000_000;
/** The characters in one write. */
const BATCH_CHARS = 262_144;

const HELP = `node loadtest/tools/make-log.ts LINES > access.log

Generates an access log. Its clients, paths and user agents follow Zipf's law. The same seed gives the same log.

--per-second N   the requests per second (default: 200)
--clients N      the number of clients (default: 10 % of the lines)
--seed N         the random seed (default: 1)
--json           write Logpush's JSON lines instead of the combined format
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
  for (const line of generateLogLines(plan)) {
    text += line;
    if (text.length < BATCH_CHARS) {
      continue;
    }
    if (!process.stdout.write(text)) {
      await once(process.stdout, "drain");
    }
    text = "";
  }
  process.stdout.write(text);
});
