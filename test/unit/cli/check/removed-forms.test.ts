/** A list of rules, the field `strict` and a removed middleware stop every command that reads a project's rules. */
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { check as checkUrl } from "../../../../cli/check/command.ts";
import { replayLogs } from "../../../../cli/traffic/replay/command.ts";
import { serve } from "../../http-server.ts";
import { CommandOutput, enterProject, type Files, write } from "../../temp-project.ts";
import { init } from "../init/run-init.ts";
import { takeSnapshot } from "../init/snapshot.ts";
import { line } from "../traffic/propose/log-lines.ts";
import { check } from "./run-check.ts";

beforeEach(enterProject);

const API = { match: { path: "/**" }, limit: 100, window: "1m" };
const LIST = [{ name: "api", ...API }];
const STRICT = { api: { ...API, strict: true } };

const LIST_MESSAGE = /RULES: expected rules by name.* got a list.*"onecount convert" of version 0\.10\.0/;
const STRICT_MESSAGE = /rule "api", strict: .*exact = true/;
const IMPORT_MESSAGE = /import: expected createLimiter, got \w+, which was removed\. .*docs\/upgrading\.md/;

const SHOP = {
  name: "shop",
  main: "index.js",
  compatibility_date: "2026-10-06",
  exports: { KeyOwner: { type: "durable-object", storage: "sqlite" } },
};
const SHOP_TOML = `name = "shop"
main = "index.js"
compatibility_date = "2026-10-06"
exports.KeyOwner = { type = "durable-object", storage = "sqlite" }
`;

/** The configuration has `settings` in line 2. The code has `head` in line 2, and `options` in line 4. */
const createProject = (settings: object | string, options = "", head = ""): Files => ({
  ...(typeof settings === "string"
    ? { "wrangler.toml": SHOP_TOML + settings }
    : { "wrangler.json": `${JSON.stringify(SHOP).slice(0, -1)},\n${JSON.stringify(settings).slice(1)}` }),
  "index.js": `import { createLimiter } from "onecount"; export { KeyOwner } from "onecount";
${head}
export default createLimiter(
${options}).protect({ fetch() {} });`,
});
const withVariable = (RULES: unknown, options = ""): Files => createProject({ vars: { RULES } }, options);
const withCode = (options: string, head = ""): Files => createProject({ vars: {} }, options, head);
const inCode = (rules: object): string => `{ rules: ${JSON.stringify(rules)} }`;
const withFile = (file: object, rules: string): Files => ({
  ...withCode(`{ rules: ${rules} }`, 'import file from "./rules.json";'),
  "rules.json": JSON.stringify(file, undefined, 2),
});
const COMPUTED = '{ rules: { api: { limit: Number(LIMIT), window: "1m" } } }';

async function capture(run: () => Promise<unknown> | number): Promise<CommandOutput> {
  const output = new CommandOutput();
  try {
    return output.finish(Number(await run()));
  } catch (error) {
    return output.fail(error);
  }
}

describe.each<[string, Files, string, RegExp, string?]>([
  [
    "a list in TOML",
    createProject('[[vars.RULES]]\nname = "api"\nlimit = 100\nwindow = "1m"\n'),
    "wrangler.toml:5:8",
    LIST_MESSAGE,
  ],
  ["a list in JSON", withVariable(LIST), "wrangler.json:2:9", LIST_MESSAGE],
  ["a list as JSON text", withVariable(JSON.stringify(LIST)), "wrangler.json:2:9", LIST_MESSAGE],
  ["a list under the field rules", withVariable({ rules: LIST }), "wrangler.json:2:18", LIST_MESSAGE],
  [
    "a list beside rules in code",
    withVariable(LIST, inCode({ site: API })),
    "wrangler.json:2:9",
    LIST_MESSAGE,
  ],
  [
    "a list in an environment",
    createProject({ env: { live: { vars: { RULES: LIST } } }, vars: { RULES: { api: API } } }),
    "wrangler.json:2:24",
    LIST_MESSAGE,
    "live",
  ],
  ["a list in a rules file", withFile({ rules: LIST }, "file.rules"), "rules.json:2:3", LIST_MESSAGE],
  [
    "a list in a rules file that the code changes",
    withFile(LIST, "change(file)"),
    "rules.json:1:1",
    LIST_MESSAGE,
  ],
  ["a list in code", withCode(inCode(LIST)), "index.js:4:3", LIST_MESSAGE],
  ["strict in RULES", withVariable(STRICT), "wrangler.json:2:74", STRICT_MESSAGE],
  ["strict in JSON text", withVariable(JSON.stringify(STRICT)), "wrangler.json:2:9", STRICT_MESSAGE],
  ["strict in a rules file", withFile(STRICT, "file"), "rules.json:8:5", STRICT_MESSAGE],
  ["strict in code", withCode(inCode(STRICT)), "index.js:4:67", STRICT_MESSAGE],
  [
    "strict in a computed rule",
    withCode(COMPUTED.replace("limit", "strict: 8, limit")),
    "index.js:4:19",
    STRICT_MESSAGE,
  ],
  [
    "strict as a change of a rule in code",
    withVariable({ api: { strict: true } }, inCode({ api: API })),
    "wrangler.json:2:25",
    STRICT_MESSAGE,
  ],
  [
    "strict as a change of a computed rule",
    withVariable({ api: { strict: true } }, COMPUTED),
    "wrangler.json:2:25",
    STRICT_MESSAGE,
  ],
  ...Object.entries({
    withRateLimit: "onecount",
    messageLimiter: "onecount/core",
    rateLimiter: "onecount/hono",
  }).map(([name, entry]): [string, Files, string, RegExp] => [
    `an import of ${name}`,
    withCode(inCode({ api: API }), `import { ${name} as limit } from "${entry}";`),
    "index.js:2:10",
    IMPORT_MESSAGE,
  ]),
])("%s", (_, files, position, message, env = undefined) => {
  const selection = env === undefined ? [] : ["--env", env];

  function expectRefusal({ status, stdout, stderr }: CommandOutput): void {
    expect({ status, stdout }).toEqual({ status: 1, stdout: "" });
    expect(stderr).toContain(": 1 problem\n");
    expect(stderr.split("\n").find((text) => text.startsWith(`${position}: `)) ?? stderr).toMatch(
      new RegExp(`^${position}: .*${message.source}`),
    );
  }

  it("fails check", () => {
    expectRefusal(check(files));
  });

  it("fails check --url", async () => {
    write(files);
    vi.stubEnv("ONECOUNT_TOKEN", "token-of-the-test");
    onTestFinished(() => void vi.unstubAllEnvs());
    const deployed = { rules: [], changes: [], details: { limiters: [], missingSecrets: [], problems: [] } };
    const url = await serve((_request, response) => response.end(JSON.stringify(deployed)));
    expectRefusal(await capture(() => checkUrl(["--url", url, ...selection], "onecount check")));
  });

  it("fails init, which changes nothing", async () => {
    write(files);
    const before = takeSnapshot();
    expectRefusal(await init("--path", "/login"));
    expect(takeSnapshot()).toEqual(before);
  });

  it("fails replay", async () => {
    write({ ...files, "access.log": line("192.0.2.1", 0, "GET /") });
    expectRefusal(await capture(() => replayLogs(["access.log", ...selection], "onecount replay")));
  });
});

it.each([
  ["rules.json", JSON.stringify(LIST), "1:1"],
  ["rules.toml", '\n[[rules]]\nname = "api"\n', "2:3"],
])("a list in %s fails the check of that file", (file, text, position) => {
  expect(check({ [file]: text }, file)).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(new RegExp(`${file}:${position}: ${LIST_MESSAGE.source}`)),
  });
});

it("accepts the name of a removed middleware from another package", () => {
  const files = withCode(inCode({ api: API }), 'import { rateLimiter } from "hono-rate-limiter";');
  expect(check(files, "--strict").status).toBe(0);
});
