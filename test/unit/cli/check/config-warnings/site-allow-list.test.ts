/** `check` validates the variable ONECOUNT_ALLOW and the option `allow`. */
import { beforeEach, expect, it } from "vitest";
import { enterProject } from "../../../temp-project.ts";
import { shop } from "../host-worker.ts";
import { check } from "../run-check.ts";

beforeEach(enterProject);

const RULES = { api: { match: { path: "/api" }, limit: 100, window: "1m", deny: ["203.0.113.9"] } };

const checkProject = (vars: object, options = "") =>
  check(
    {
      "wrangler.json": JSON.stringify({
        ...shop,
        compatibility_date: "2026-10-06",
        vars: { RULES, ...vars },
      }),
      "src/index.ts": `import { createLimiter } from "onecount";
export { KeyOwner } from "onecount";
export default createLimiter(${options}).protect(() => new Response("ok"));`,
    },
    "--strict",
  );

it.each([
  ["192.0.2.0/24, 2001:db8::1", 0, /all right/],
  [["192.0.2.0/24", "2001:db8::1"], 0, /all right/],
  ["192.0.2.0/24, 192.0.2.300", 1, /NAME: expected up to 2000 IP addresses .*, got "192.0.2.300"/],
  [["header:x-office=yes"], 1, /NAME: expected .*, got "header:x-office=yes"/],
  [[7], 1, /NAME: expected .*, got a number/],
  ["0.0.0.0/0", 1, /NAME: "0.0.0.0\/0" exempts every IP address/],
  ["203.0.113.0/24", 1, /NAME: takes precedence over "203.0.113.9" in deny of the rule "api"/],
])("the list %j has the exit code %i", (list, status, pattern) => {
  const expectOutput = (output: ReturnType<typeof check>, name: string): void => {
    expect(output.stdout + output.stderr).toMatch(new RegExp(pattern.source.replace("NAME", name)));
    expect(output.status).toBe(status);
  };

  expectOutput(checkProject({ ONECOUNT_ALLOW: list }), "wrangler.json:.* ONECOUNT_ALLOW");
  expectOutput(checkProject({}, JSON.stringify({ allow: list })), "index.ts:3:.* allow");
});

it("an option that is known only at run time is no problem", () => {
  expect(checkProject({}, "{ allow: globalThis.office }").status).toBe(0);
});
