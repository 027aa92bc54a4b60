import childProcess, { type SpawnSyncOptions } from "node:child_process";
import { syncBuiltinESMExports } from "node:module";
import { basename } from "node:path";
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
export const init = (...args: string[]): Promise<CommandOutput> => initWith(spawnUnlessKnown, args);

/** Returns an `init` for projects that have the same settings. It starts Biome only once for each text. */
export function createCachingInit(): typeof init {
  const results = new Map<string, object>();
  const spawnOnce: typeof spawnUnlessKnown = (program, args, options) => {
    if (!args[0]?.endsWith("biome")) {
      return spawnUnlessKnown(program, args, options);
    }
    const key = `${basename(args.at(-1) ?? "")} ${options.input}`;
    const result = results.get(key) ?? spawnSync(program, args, options);
    results.set(key, result);
    return result;
  };
  return (...args) => initWith(spawnOnce, args);
}

async function initWith(spawn: typeof spawnUnlessKnown, args: string[]): Promise<CommandOutput> {
  const output = new CommandOutput();
  setSpawnSync(spawn);
  try {
    return output.finish(await command(args, "onecount init"));
  } catch (error) {
    return output.fail(error);
  } finally {
    setSpawnSync(spawnSync);
  }
}
