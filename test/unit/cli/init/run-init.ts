import childProcess, { type SpawnSyncOptions } from "node:child_process";
import { syncBuiltinESMExports } from "node:module";
import { findUp } from "../../../../cli/config/manifest.ts";
import { init as command } from "../../../../cli/init/command.ts";
import { CommandOutput } from "../../temp-project.ts";

const { spawnSync } = childProcess;

/** Starting a process takes longer than `init` itself, and outside a repository Git always exits with 128. */
const spawnUnlessKnown = (program: string, args: string[], options: SpawnSyncOptions): object =>
  program === "git" && findUp(String(options.cwd), ".git/HEAD") === undefined
    ? { status: 128 }
    : spawnSync(program, args, options);

function setSpawnSync(replacement: typeof spawnUnlessKnown): void {
  Object.assign(childProcess, { spawnSync: replacement });
  syncBuiltinESMExports();
}

/** Runs `onecount init` in the current folder. */
export async function init(...args: string[]): Promise<CommandOutput> {
  const output = new CommandOutput();
  setSpawnSync(spawnUnlessKnown);
  try {
    return output.finish(await command(args, "onecount init"));
  } catch (error) {
    return output.fail(error);
  } finally {
    setSpawnSync(spawnSync);
  }
}
