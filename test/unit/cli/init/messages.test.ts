import { beforeEach, expect, it } from "vitest";
import { enterProject, write } from "../../temp-project.ts";
import { init } from "./run-init.ts";

beforeEach(enterProject);

const WORKER = {
  "wrangler.json": '{ "name": "shop", "main": "index.ts", "compatibility_date": "2026-10-06" }',
  "index.ts": 'export default { fetch: () => new Response("") };\n',
};

it.each([
  ["astro", "@astrojs/cloudflare"],
  ["vite", "@cloudflare/vite-plugin"],
])("names the server of %s only if it uses %s", async (tool, name) => {
  const manifest = { scripts: { dev: `${tool} dev` }, dependencies: { [name]: "*" } };
  write({
    ...WORKER,
    "package.json": JSON.stringify(manifest),
    [`${tool}.config.mjs`]: "export default {};",
  });
  expect((await init()).stdout).toMatch(/run `npx wrangler dev`.*\n.*:8787/);
  write({ [`${tool}.config.mjs`]: `import adapter from "${name}";` });
  expect((await init()).stdout).toContain("run `npm run dev`");
});

it("says why it creates a main module", async () => {
  write({ ...WORKER, "package.json": "{}", "seed.ts": 'import worker from "./index";' });
  expect((await init()).stdout).toMatch(
    /worker\.ts is the new main module.* because an edit could break seed\.ts/,
  );
});
