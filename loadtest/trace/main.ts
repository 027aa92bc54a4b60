/** `npm run trace`: which functions decide a request, in order, as the running code tells. */
import { parseOptions, runCli } from "../../cli/terminal/run.ts";
import { trace } from "./trace.ts";

const HELP = `npm run trace [-- --all]

Sends requests of one client to the deployable Worker, under a rule of its own that admits 20 a minute and has a threshold of 4.
Tells the way of the 4th, of which the client's owner hears, and of the 21st, which is denied: each function, with the first
sentence of its comment, and the messages in between.

--all    all functions that have a comment, not just those that decide something
--help   this text
`;

void runCli(async () => {
  const { values } = parseOptions({ all: { type: "boolean" } }, HELP);
  process.stdout.write(await trace(values.all));
});
