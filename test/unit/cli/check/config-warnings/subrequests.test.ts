/** `limits.subrequests` also limits the calls that a request makes for other clients. */
import { beforeEach, expect, it } from "vitest";
import { enterProject, write } from "../../../temp-project.ts";
import { init } from "../../init/run-init.ts";
import { findWarnings, shop } from "../host-worker.ts";
import { check } from "../run-check.ts";

beforeEach(enterProject);

const limitTo = (subrequests: number) => ({ vars: shop.vars, limits: { subrequests } });

it("a low limit fails --strict, with the number that is needed", () => {
  const { status, stdout } = check(
    { "wrangler.json": JSON.stringify({ ...shop, ...limitTo(10) }) },
    "--strict",
  );
  expect(stdout).toContain("wrangler.json: 1 rule, 1 warning");
  expect(stdout).toMatch(
    /wrangler\.json:1:\d+: warning: limits\.subrequests is 10, .* 500 calls .* at least 1000/,
  );
  expect(status).toBe(1);
});

it.each([
  ["enough", limitTo(1_000), []],
  ["not set", { limits: { cpu_ms: 10 } }, []],
  ["just too low", limitTo(999), ["limits.subrequests"]],
  ["inherited", { ...limitTo(10), env: { live: { vars: shop.vars } } }, ["limits.subrequests"]],
  [
    "low in an environment",
    { ...limitTo(5_000), env: { live: limitTo(10) } },
    ["env.live.limits.subrequests"],
  ],
  ["low in previews", { previews: limitTo(10) }, ["previews.limits.subrequests"]],
])("a limit that is %s", (_, config, expected) => {
  expect(findWarnings(config).map(({ text }) => text.split(" ")[0])).toEqual(expected);
});

it("--env checks the limit that applies in that environment", () => {
  const config = { ...limitTo(10), env: { live: limitTo(1_000), test: { vars: shop.vars } } };
  expect(findWarnings(config, {}, "--env", "live")).toEqual([]);
  expect(findWarnings(config, {}, "--env", "test")).toMatchObject([{ kind: "subrequest-limit" }]);
});

it("init shows the warning", async () => {
  const config = {
    name: "shop",
    main: "index.js",
    compatibility_date: "2026-10-06",
    limits: { subrequests: 10 },
  };
  write({
    "package.json": "{}",
    "wrangler.jsonc": JSON.stringify(config),
    "index.js": 'export default { fetch: () => new Response("hello") };\n',
  });
  expect(await init()).toMatchObject({
    status: 0,
    stderr: expect.stringContaining("limits.subrequests is 10"),
  });
});
