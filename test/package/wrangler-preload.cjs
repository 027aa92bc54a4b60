/**
 * Shortens the start of this repository's Wrangler, which the tests and `onecount init` run about 100 times. Node loads
 * this file through NODE_OPTIONS. The test of the quick start runs `wrangler dev` without it.
 */
const { existsSync, realpathSync } = require("node:fs");
const { Module } = require("node:module");
const { join } = require("node:path");

const PACKAGES = realpathSync(join(__dirname, "../../node_modules"));
const [, script = ""] = process.argv;
const program = existsSync(script) ? realpathSync(script) : undefined;

// The launcher passes its own flags on. With a large initial heap, Wrangler loads without a full garbage collection.
if (program === join(PACKAGES, "wrangler/bin/wrangler.js")) {
  process.execArgv.push("--min-semi-space-size=64", "--initial-old-space-size=512");
}
if (program === join(PACKAGES, "wrangler/wrangler-dist/cli.js")) {
  deferApiClient();
}

/** Loads Cloudflare's API client on first use. It has hundreds of modules, and a local command rarely needs them. */
function deferApiClient() {
  const file = require.resolve("cloudflare", { paths: [program] });
  const placeholder = Object.assign(new Module(file), { loaded: true });
  const load = () => {
    if (require.cache[file] === placeholder) {
      delete require.cache[file];
    }
    return require(file).Cloudflare;
  };
  // Wrangler constructs a client for every command.
  function Cloudflare(options) {
    let client;
    const get = (_target, name) => {
      client ??= new (load())(options);
      return client[name];
    };
    return new Proxy({}, { get });
  }
  placeholder.exports = Object.defineProperty(Cloudflare, "Cloudflare", { get: load });
  require.cache[file] = placeholder;
}
