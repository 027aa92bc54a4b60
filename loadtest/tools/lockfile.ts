/**
 * `npm run lockfile`: removes `engines` from the lockfile's platform packages. Run it after changing a dependency.
 *
 * npm skips an optional package if the Node version that runs npm does not satisfy its `engines`. A platform package
 * (an entry with `cpu`) contains only a native library, and the npm scripts run on the newer Node of the `node`
 * package. Without this step, installing with an older Node would skip libraries that the tests need.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { parseOptions, runCli } from "../../cli/terminal/run.ts";

const LOCKFILE = new URL("../../package-lock.json", import.meta.url);

interface Entry {
  optional?: boolean;
  cpu?: string[];
  engines?: unknown;
}

await runCli(() => {
  parseOptions({}, "npm run lockfile\n\nRemoves `engines` from the lockfile's optional platform packages.\n");
  const lockfile = JSON.parse(readFileSync(LOCKFILE, "utf8")) as { packages: Record<string, Entry> };
  let changed = 0;
  for (const entry of Object.values(lockfile.packages)) {
    if (entry.optional !== true || entry.cpu === undefined || entry.engines === undefined) {
      continue;
    }
    delete entry.engines;
    changed += 1;
  }
  writeFileSync(LOCKFILE, `${JSON.stringify(lockfile, null, 2)}\n`);
  console.log(`${changed} entries changed`);
});
