import { init as command } from "../../../cli/init/command.ts";
import { Ran } from "../project.ts";

/** Runs `onecount init` in the current folder. */
export function init(...args: string[]): Promise<Ran> {
  const ran = new Ran();
  return command(args, "onecount init").then(
    (status) => ran.ended(status),
    (error: unknown) => ran.failed(error),
  );
}
