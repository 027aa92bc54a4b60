/** The project that docs/guides/testing.md shows. */
import { extractFiles, findSectionBlocks, QUICK_START, readRepositoryFile } from "./docs.ts";
import { createProject } from "./tools.ts";

const TSCONFIG = {
  compilerOptions: {
    target: "es2022",
    module: "esnext",
    moduleResolution: "bundler",
    lib: ["esnext"],
    types: ["@cloudflare/vitest-plugin/types"],
    strict: true,
    noEmit: true,
    allowJs: true,
  },
  include: ["src", "test", "worker-configuration.d.ts"],
};

const GUIDE = readRepositoryFile("docs/guides/testing.md");

/** Creates the project, with the Wrangler configuration of the quick start and any further files. */
export const createTestingGuideProject = (
  name: string,
  files: Readonly<Record<string, string>> = {},
): string =>
  createProject(name, {
    "wrangler.jsonc": extractFiles(QUICK_START)["wrangler.jsonc"] ?? "",
    ...extractFiles(GUIDE),
    "vitest.config.ts": findSectionBlocks(GUIDE, "Test your limits")[2]?.code ?? "",
    "vitest.workerd.config.ts": findSectionBlocks(GUIDE, "Run in the Workers runtime")[0]?.code ?? "",
    "package.json": '{ "type": "module" }',
    "tsconfig.json": JSON.stringify(TSCONFIG),
    ...files,
  });
