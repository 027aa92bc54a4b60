/** `npm run trace`: which functions decide a request, in order, as the running code tells. */
import { parseOptions, runCli } from "../../cli/terminal/run.ts";
import { trace } from "./trace.ts";

const HELP = `npm run trace [-- --all]

Sends one client's requests to the proxy Worker, under a rule with a limit of 20 per minute and a threshold of 4.
Prints the path of the 4th request, which is reported to the client's owner, and of the 21st, which is rejected.
The path lists each function with the first sentence of its comment, and the messages between the isolate and the owner.

--all    list every function that has a comment, not only those that make a decision
--help   show this help
`;

void runCli(async () => {
  const { values } = parseOptions({ all: { type: "boolean" } }, HELP);
  process.stdout.write(await trace(values.all));
});
