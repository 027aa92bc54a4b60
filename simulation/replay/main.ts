import { runCli } from "../../cli/terminal/run.ts";
import { stoppable } from "../tools/stop.ts";
import { runCommand } from "./command.ts";

void runCli(async () => {
  process.stdout.write(await stoppable(runCommand));
});
