/** What a user reads in each setup with each tool. After a change, run this file with `--update`, and review the diff. */
import { describe, expect, it } from "vitest";
import { enterProject, write } from "../temp-project.ts";
import { check } from "./check/run-check.ts";
import { init } from "./init/run-init.ts";

const PROJECTS = {
  wrangler: {
    "wrangler.json": {
      name: "shop",
      main: "index.js",
      compatibility_date: "2026-10-06",
      env: { staging: {} },
    },
  },
  cf: {
    "cloudflare.config.ts": `import { defineConfig } from "cf/config";
export default defineConfig((ctx) => {
  switch (ctx.mode) {
    case "staging":
      return { worker: { name: "shop-staging", compatibilityDate: "2026-10-06", entrypoint: "index.js" } };
    default:
      return { worker: { name: "shop", compatibilityDate: "2026-10-06", entrypoint: "index.js" } };
  }
});
`,
  },
};

describe.each(Object.entries(PROJECTS))("with %s", (tool, files) => {
  it.each(["plain", "service", "proxy", "separate-objects"])("the setup %s", async (setup) => {
    enterProject();
    write({ ...files, "index.js": 'export default { fetch: () => new Response("hello") };\n' });
    const flags = ["--no-verify", ...(setup === "plain" ? [] : [`--${setup}`])];
    const outputs = {
      [`init ${flags.join(" ")}`]: await init(...flags),
      check: check(),
      "check --env staging": check({}, "--env", "staging"),
    };
    const transcript = Object.entries(outputs).map(
      ([command, { status, stdout, stderr }]) =>
        `$ onecount ${command}\n${stdout}${stderr}[exit ${status}]\n`,
    );
    await expect(transcript.join("\n")).toMatchFileSnapshot(`transcripts/${tool}.${setup}.txt`);
  });
});
