/** `onecount check --url` against a Worker that lacks some plug-ins. */
import { expect, it } from "vitest";
import { runCommand, writeInput } from "../support/command.ts";
import { deploy } from "../support/deployment.ts";
import { ADMIN_TOKEN, API_URL, getApiTarget } from "../support/requests.ts";

it("checks a Worker with only `usage` and `api`, and names what it cannot check", async () => {
  const RULES = { api: { match: { path: "/**" }, limit: 100, window: "month", usage: true } };
  const site = await deploy({
    env: { ADMIN_TOKEN, RULES },
    worker({ load }) {
      const limiter = load("core").createLimiter({ plugins: [load("usage").usage, load("api").api] });
      return { limiter, ...limiter.protect(() => new Response()) };
    },
  });

  const config = writeInput(JSON.stringify({ name: "site", vars: { RULES } }), "wrangler.json");
  const args = ["check", config, "--url", API_URL, "--strict"];
  expect(await runCommand(args, getApiTarget(site.startIsolate()))).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(
      /1 rule running.*would reset nothing.*note: the Worker lacks the plug-in metrics/s,
    ),
  });
});
