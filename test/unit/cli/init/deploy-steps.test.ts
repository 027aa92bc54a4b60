import { beforeEach, expect, it } from "vitest";
import { enterProject, write } from "../../temp-project.ts";
import { init } from "./run-init.ts";

beforeEach(() => {
  enterProject();
  write({
    "wrangler.json": { name: "shop", main: "index.js", compatibility_date: "2026-10-06", env: { live: {} } },
    "index.js": 'export default { fetch: () => new Response("hello") };\n',
  });
});

it("uses the script deploy only for the environment that it deploys", async () => {
  write({ "package.json": { scripts: { deploy: "npm run migrate && wrangler deploy --env live" } } });
  const { stdout } = await init("--service");
  expect(stdout).toMatch(/Later deployments:\n.*limiter\/wrangler.json &&\n +npx wrangler deploy\n/);
  expect(stdout).toMatch(/Later deployments of .*"live":\n.*--env live &&\n +npm run deploy\n/);
});

it("builds a Vite project for its environment before it creates the secrets", async () => {
  write({
    "package.json": {
      scripts: { build: "vite build" },
      devDependencies: { "@cloudflare/vite-plugin": "^1.72.0" },
    },
  });
  expect((await init()).stdout).toMatch(
    /CLOUDFLARE_ENV = 'live'.*npm run build.* &&\n.*secrets KEY_SECRET --env live/,
  );
});
