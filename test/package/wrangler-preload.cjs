/**
 * Shortens the start of this repository's Wrangler, which the tests and `onecount init` run about 100 times. Node loads
 * this file through NODE_OPTIONS. The test of the quick start runs `wrangler dev` without it.
 */
const { existsSync, realpathSync } = require("node:fs");
const { join } = require("node:path");

const PACKAGES = realpathSync(join(__dirname, "../../node_modules"));
const [, script = ""] = process.argv;
const program = existsSync(script) ? realpathSync(script) : undefined;

// The launcher passes its own flags on. With a large initial heap, Wrangler loads without a full garbage collection.
if (program === join(PACKAGES, "wrangler/bin/wrangler.js")) {
  process.execArgv.push("--min-semi-space-size=64", "--initial-old-space-size=512");
}
