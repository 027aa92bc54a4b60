/** Compares `findWranglerConfig` with the configuration file that Wrangler itself reads. */
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { findWranglerConfig } from "../../../../cli/config/wrangler-files.ts";
import { isFull } from "../../../length.ts";
import { createTempFolder } from "../../temp-project.ts";

const { folder, file } = createTempFolder();
const FILES = ["wrangler.json", "wrangler.jsonc", "wrangler.toml"].flatMap((name) => [name, `inner/${name}`]);

/** Creates a folder with the subset of FILES that the bits of `choice` select. */
function createLayout(choice: number): string {
  for (const name of ["inner/other", ...FILES.filter((_, bit) => choice & (1 << bit))]) {
    file(`${choice}/${name}`, name.endsWith("toml") ? "" : "{}");
  }
  return `${folder}/${choice}/inner`;
}

// Wrangler takes seconds to load. The quick run covers the search order in command.project.test.ts.
it.runIf(isFull)(
  "finds the same configuration as Wrangler for every combination of files in a folder and its parent",
  () => {
    const layouts = Array.from({ length: 2 ** FILES.length }, (_, choice) => createLayout(choice));
    const script = `
    import { experimental_readRawConfig } from "wrangler";
    const read = (directory) => (process.chdir(directory), experimental_readRawConfig({}).configPath ?? null);
    console.log(JSON.stringify(${JSON.stringify(layouts)}.map(read)));`;
    const args = ["--input-type=module", "--eval", script];
    const cwd = fileURLToPath(new URL("../..", import.meta.url));
    const read: unknown = JSON.parse(execFileSync(process.execPath, args, { cwd, encoding: "utf8" }));
    expect(layouts.map((directory) => findWranglerConfig(directory) ?? null)).toEqual(read);
  },
);
