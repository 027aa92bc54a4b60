import { runCli } from "../../cli/terminal/run.ts";
import { stoppable } from "../tools/stop.ts";
import { command } from "./command.ts";

void runCli(async () => {
  process.stdout.write(await stoppable(command));
});
