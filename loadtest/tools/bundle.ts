/** `npm run bundle`: bundles the Workers that users deploy, and checks their sizes. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fail, parseOptions, runCli } from "../../cli/terminal/run.ts";
import { ROOT } from "../../scripts/entries.ts";
import { GZIP_KIB_MAX } from "./size-limits.ts";
import { bundleProject, initProject, installPackage } from "./user-project.ts";

const HELP = `npm run bundle

Bundles three Workers with \`wrangler deploy --dry-run\`: the projects that \`onecount init\` makes from the packed
package, with and without --separate-objects, and the repository's proxy Worker. Fails if one is over its size limit.
`;

await runCli(async () => {
  parseOptions({}, HELP);
  const folder = await mkdtemp(join(tmpdir(), "onecount-bundle-"));
  try {
    await installPackage(folder);
    const separate = await initProject(folder, "separate", "--separate-objects");
    const workers = [
      { name: "init", project: await initProject(folder, "init"), max: GZIP_KIB_MAX.init },
      { name: "init --separate-objects", project: separate, max: GZIP_KIB_MAX.separate },
      { name: "the proxy Worker", project: ROOT, max: GZIP_KIB_MAX.proxy },
    ];
    const tooLarge: string[] = [];
    for (const { name, project, max } of workers) {
      const { gzipKib } = await bundleProject(project, join(folder, "out"));
      console.log(`${name}: ${gzipKib} KiB compressed, of ${max} allowed`);
      if (gzipKib > max) tooLarge.push(name);
    }
    if (tooLarge.length > 0) fail(`over the size limit: ${tooLarge.join(", ")}`);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
});
