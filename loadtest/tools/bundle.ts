/** `npm run bundle`: bundles the Workers that users deploy, and checks their sizes. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fail, parseOptions, runCli } from "../../cli/terminal/run.ts";
import { ROOT } from "../../scripts/entries.ts";
import { GZIP_KIB_MAX } from "./size-limits.ts";
import {
  bundleProject,
  initProject,
  installPackage,
  readConfig,
  removeMinifySettings,
} from "./user-project.ts";

const HELP = `npm run bundle

Bundles Workers with \`wrangler deploy --dry-run\`, and fails if one is over its size limit. They are the repository's
proxy Worker, and the projects that \`onecount init\` creates from the packed package, plain, with
--separate-objects and with --dashboard. Each project is measured as created, which is minified, and with Wrangler's defaults. For
--service, it measures what the client adds to the project as created.
`;

await runCli(async () => {
  parseOptions({}, HELP);
  const folder = await mkdtemp(join(tmpdir(), "onecount-bundle-"));
  try {
    await installPackage(folder);
    const tooLarge: string[] = [];
    const measure = async (name: string, project: string, max: number): Promise<void> => {
      const { gzipKib } = await bundleProject(project, await mkdtemp(join(folder, "out-")));
      console.log(`${name}: ${gzipKib} KiB gzipped, limit ${max} KiB`);
      if (gzipKib > max) {
        tooLarge.push(name);
      }
    };
    const measureInit = async (id: "init" | "separate" | "dashboard", ...flags: string[]): Promise<void> => {
      const name = ["init", ...flags].join(" ");
      const project = await initProject(folder, id, ...flags);
      await measure(name, project, GZIP_KIB_MAX[id].minified);
      await measure(`${name} without minify`, await removeMinifySettings(project), GZIP_KIB_MAX[id].default);
    };
    const measureClient = async (): Promise<void> => {
      const project = await initProject(folder, "service", "--service");
      const bundle = async (): Promise<number> =>
        (await bundleProject(project, await mkdtemp(join(folder, "out-")))).gzipKib;
      const withClient = await bundle();
      const { main } = await readConfig(project);
      await writeFile(join(project, main), 'export default { fetch: () => new Response("hello\\n") };\n');
      const added = Number((withClient - (await bundle())).toFixed(2));
      console.log(
        `the client of init --service: adds ${added} KiB gzipped, limit ${GZIP_KIB_MAX.client} KiB`,
      );
      if (added > GZIP_KIB_MAX.client) {
        tooLarge.push("the client");
      }
    };
    // All processes must end before their folder is removed.
    const results = await Promise.allSettled([
      measureInit("init"),
      measureInit("separate", "--separate-objects"),
      measureInit("dashboard", "--dashboard"),
      measureClient(),
      measure("the proxy Worker", ROOT, GZIP_KIB_MAX.proxy),
    ]);
    for (const result of results) {
      if (result.status === "rejected") {
        throw result.reason;
      }
    }
    if (tooLarge.length > 0) {
      fail(`over the size limit: ${tooLarge.join(", ")}`);
    }
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
});
