/** What a user reads in each setup with each tool. After a change, run this file with `--update`, and review the diff. */
import { describe, expect, it } from "vitest";
import { enterProject, type Files, write } from "../temp-project.ts";
import { check } from "./check/run-check.ts";
import { init } from "./init/run-init.ts";

const SETUPS = ["plain", "service", "proxy", "separate-objects"];

const buildWrangler = (env: string | undefined, settings: object = { main: "index.js" }): Files => ({
  "wrangler.json": `${JSON.stringify({ name: "shop", ...settings, compatibility_date: "2026-10-06", env: env && { [env]: {} } }, undefined, 2)}\n`,
});

const buildVite = (env: string | undefined): Files => ({
  ...buildWrangler(env),
  "package.json": { scripts: { dev: "vite", build: "vite build" } },
  "vite.config.js":
    'import { cloudflare } from "@cloudflare/vite-plugin";\nexport default { plugins: [cloudflare()] };\n',
});

const buildPages = (env: string | undefined): Files =>
  buildWrangler(env, { pages_build_output_dir: "public" });

const buildFramework =
  (name: string, main: string, build: string) =>
  (env: string | undefined): Files => ({
    ...buildWrangler(env, { main }),
    "package.json": `${JSON.stringify({ scripts: { build }, dependencies: { [name]: "*" } }, undefined, 2)}\n`,
  });

const buildSvelteKit = buildFramework(
  "@sveltejs/adapter-cloudflare",
  ".svelte-kit/cloudflare/_worker.js",
  "vite build",
);
const buildNext = buildFramework("@opennextjs/cloudflare", ".open-next/worker.js", "next build");
const buildNuxt = buildFramework("nuxt", ".output/server/index.mjs", "nuxt build");

function buildCf(mode: string | undefined): Files {
  const formatWorker = (name: string): string =>
    `{ worker: { name: "${name}", compatibilityDate: "2026-10-06", entrypoint: "index.js" } }`;
  const withModes = `(ctx) => {
  switch (ctx.mode) {
    case "${mode}":
      return ${formatWorker(`shop-${mode}`)};
    default:
      return ${formatWorker("shop")};
  }
}`;
  return {
    "cloudflare.config.ts": `import { defineConfig } from "cf/config";
export default defineConfig(${mode === undefined ? formatWorker("shop") : withModes});
`,
  };
}

describe.each([
  { tool: "wrangler", build: buildWrangler, setups: SETUPS, environment: "staging" },
  { tool: "vite", build: buildVite, setups: SETUPS, environment: "staging" },
  { tool: "cf", build: buildCf, setups: SETUPS, environment: "staging" },
  { tool: "pages", build: buildPages, setups: ["service"], environment: "preview" },
  { tool: "sveltekit", build: buildSvelteKit, setups: ["plain"], environment: "staging" },
  { tool: "next", build: buildNext, setups: ["plain"], environment: "staging" },
  { tool: "nuxt", build: buildNuxt, setups: ["plain"], environment: "staging" },
])("with $tool", ({ tool, build, setups, environment }) => {
  describe.each([undefined, environment])("and the environment %s", (env) => {
    it.each(setups)("the setup %s", async (setup) => {
      enterProject();
      write({ ...build(env), "index.js": 'export default { fetch: () => new Response("hello") };\n' });
      const flags = ["--no-verify", ...(setup === "plain" ? [] : [`--${setup}`])];
      const outputs = {
        [`init ${flags.join(" ")}`]: await init(...flags),
        check: check(),
        ...(env !== undefined && { [`check --env ${env}`]: check({}, "--env", env) }),
      };
      const transcript = Object.entries(outputs).map(
        ([command, { status, stdout, stderr }]) =>
          `$ onecount ${command}\n${stdout}${stderr}[exit ${status}]\n`,
      );
      const name = [tool, setup, env ?? []].flat().join(".");
      await expect(transcript.join("\n")).toMatchFileSnapshot(`transcripts/${name}.txt`);
    });
  });
});
