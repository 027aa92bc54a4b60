/** Runs `init` with flags in a new project, and follows its output. `npm run frameworks` does the same with Vite. */
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { tsc } from "./compile.ts";
import { extractFiles, readRepositoryFile } from "./docs.ts";
import { findBlock, pasteEdits, runShell, tryCommands } from "./init-output.ts";
import { bin, createProject, onecount, replaceInFile } from "./tools.ts";

const HELLO = {
  ...extractFiles(readRepositoryFile("test/package/hello-world-template.md")),
  "tsconfig.json": JSON.stringify({
    compilerOptions: {
      strict: true,
      noEmit: true,
      skipLibCheck: true,
      lib: ["esnext"],
      module: "preserve",
      types: [],
    },
    include: ["src", "worker-configuration.d.ts"],
  }),
};
const HONO = `import { Hono } from "hono";

const app = new Hono<{ Bindings: Env }>();
app.get("/", (c) => c.text("Hello World!"));

export default app;
`;

const PAGES = {
  "package.json": '{ "type": "module" }',
  "wrangler.toml": 'name = "site"\npages_build_output_dir = "public"\ncompatibility_date = "2026-10-06"\n',
  "public/index.html": "Hello",
  "functions/contact.js": 'export const onRequest = () => new Response("Sent");\n',
};

export function createApplication(name: string, kind: "plain" | "hono" | "pages"): string {
  const folder = createProject(`flags/${name}`, {
    ...(kind === "pages" ? PAGES : HELLO),
    ...(kind === "hono" && { "src/index.ts": HONO }),
  });
  mkdirSync(join(folder, "node_modules/.bin"), { recursive: true });
  symlinkSync(bin("wrangler"), join(folder, "node_modules/.bin/wrangler"));
  return folder;
}

/** Expects a 429, and with `--dashboard` a working ban. Returns the output of `init`. */
export async function followInit(folder: string, ...flags: string[]): Promise<string> {
  const result = await onecount(folder, "init", ...flags);
  expect(result).toMatchObject({ code: 0 });
  expect(result.stdout.includes("the dashboard is at http")).toBe(flags.includes("--dashboard"));
  pasteEdits(folder, result.stdout);
  expect(await onecount(folder, "check", "--strict")).toMatchObject({ code: 0 });
  await tryCommands(folder, result.stdout);
  return result.stdout;
}

export async function expectTypesAndTestsToPass(folder: string, output: string): Promise<void> {
  await runShell(folder, "npx wrangler types");
  expect(tsc(folder)).toBe("");
  const worker = findBlock(output, "Create test/worker.ts");
  if (worker !== undefined) {
    writeFileSync(join(folder, "test/worker.ts"), worker);
    replaceInFile(
      join(folder, "vitest.config.mts"),
      "wrangler: {",
      `${findBlock(output, "your Vitest configuration")}wrangler: {`,
    );
  }
  await runShell(folder, `${bin("vitest")} run`);
}
