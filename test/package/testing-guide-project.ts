/** The project that docs/guides/testing.md shows. */
import { extractFiles, findSectionBlocks, QUICK_START, readRepositoryFile } from "./docs.ts";
import { createProject } from "./tools.ts";

const { compilerOptions } = JSON.parse(extractFiles(QUICK_START)["tsconfig.json"] ?? "");
const TSCONFIG = { compilerOptions: { ...compilerOptions, types: ["@cloudflare/vitest-plugin/types"] } };

const GUIDE = readRepositoryFile("docs/guides/testing.md");

/** Creates the project, with the configuration of the quick start and any further files. */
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
