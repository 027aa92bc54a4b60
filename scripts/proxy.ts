/** The build step of the repository's wrangler.toml. It writes the proxy Worker's static assets and its copy of msgpackr. */
import { cpSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { parseOptions, runCli } from "../cli/terminal/run.ts";
import { ROOT } from "./entries.ts";
import { trimMsgpackr } from "./msgpackr.ts";
import { buildPage, PAGE_DIST } from "./page.ts";

const HELP = `node scripts/proxy.ts

Builds the dashboard and the OpenAPI document into dist/page, and msgpackr into .wrangler/msgpackr.js. Wrangler runs
this script before it bundles the proxy Worker.
`;

await runCli(async () => {
  parseOptions({}, HELP);
  await buildPage(PAGE_DIST);
  cpSync(join(ROOT, "schema/openapi.json"), join(PAGE_DIST, "api/openapi.json"));

  await build({
    stdin: {
      contents: 'export { Packr } from "msgpackr/pack"; export { Unpackr } from "msgpackr/unpack";',
      resolveDir: ROOT,
    },
    outfile: join(ROOT, ".wrangler/msgpackr.js"),
    bundle: true,
    format: "esm",
    minifySyntax: true,
    sourcemap: true,
    plugins: [trimMsgpackr],
    logLevel: "warning",
  });
});
