/** The build step of the repository's wrangler.toml. It writes the proxy Worker's static assets. */
import { cpSync } from "node:fs";
import { join } from "node:path";
import { parseOptions, runCli } from "../cli/terminal/run.ts";
import { ROOT } from "./entries.ts";
import { buildPage, PAGE_DIST } from "./page.ts";

const HELP = `node scripts/proxy.ts

Builds the dashboard and the OpenAPI document into dist/page. Wrangler runs this script before it bundles the
proxy Worker.
`;

await runCli(async () => {
  parseOptions({}, HELP);
  await buildPage(PAGE_DIST);
  cpSync(join(ROOT, "schema/openapi.json"), join(PAGE_DIST, "api/openapi.json"));
});
