import { beforeEach, describe, expect, it } from "vitest";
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

describe.each([[[]], [["--service"]]])("with init %j", (flags) => {
  const listLastCommands = async (scripts: object): Promise<string[]> => {
    write({ "package.json": { scripts } });
    const { stdout } = await init(...flags);
    return [...stdout.matchAll(/Later deployments.*\n(?:.* &&\n)* +(.*)/g)].map(([, last]) => String(last));
  };

  // Without --keep-vars, a deployment deletes the variables that were set in Cloudflare's dashboard.
  it("deploys through a script that passes settings to Wrangler", async () => {
    expect(
      await listLastCommands({
        "deploy:debug": "wrangler deploy --var DEBUG:1",
        deploy: "wrangler deploy --keep-vars",
        "deploy:live": "wrangler deploy -e live --var=STAGE:live",
      }),
    ).toEqual(["npm run deploy", "npm run deploy:live"]);
  });

  it.each([
    "wrangler deploy --name other -e live",
    "wrangler versions upload -e live --tag next",
    "wrangler deploy -e live --keep-vars && wrangler deploy",
  ])("does not use the script `%s` for an environment", async (script) => {
    expect((await listLastCommands({ "deploy:live": script }))[1]).toBe("npx wrangler deploy --env live");
  });

  it.each([
    "wrangler deploy --keep-vars --secrets-file ~/shop.secrets",
    "wrangler deploy -c limiter/wrangler.json --secrets-file ~/shop-limiter.secrets && wrangler deploy",
  ])("does not use the script `%s`, which can replace KEY_SECRET", async (deploy) => {
    expect((await listLastCommands({ deploy }))[0]).toBe("npx wrangler deploy");
  });
});
