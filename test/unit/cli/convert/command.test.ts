/** `onecount convert` rewrites the list form of the rules as a table. */
import { readFileSync } from "node:fs";
import { parse as parseJsonc } from "jsonc-parser";
import { beforeEach, describe, expect, it } from "vitest";
import type { CheckReport } from "../../../../cli/check/check.ts";
import { convert } from "../../../../cli/convert/command.ts";
import { addRuleIds } from "../../../../cli/ids/command.ts";
import { CommandOutput, enterProject, type Files, write } from "../../temp-project.ts";
import { BINDINGS, check, MIGRATIONS, OBJECTS_TOML } from "../check/run-check.ts";

beforeEach(enterProject);

const IMPORTS =
  'import { createLimiter, withRateLimit } from "onecount"; export { KeyOwner, RegionHub } from "onecount";\n';
const CODE = { "index.ts": `${IMPORTS}export default withRateLimit(app);` };
const OBJECTS = { durable_objects: { bindings: BINDINGS }, migrations: MIGRATIONS };
const SITE = { name: "site", limit: 100, window: "1m" };
const LOGIN = {
  name: "login",
  match: { path: "/login" },
  limit: 5,
  window: "15m",
  threshold: 1,
  block_for: "1h",
};

const read = (file: string): string => readFileSync(file, "utf8");
const readVars = () => parseJsonc(read("wrangler.json")).vars;

const createProject = (vars: object, code?: string, config: object = {}): Files => ({
  "wrangler.json": { main: "index.ts", ...OBJECTS, vars, ...config },
  ...(code === undefined ? CODE : { "index.ts": IMPORTS + code }),
});

async function run(command: typeof convert, ...args: string[]): Promise<CommandOutput> {
  const output = new CommandOutput();
  return command(args, "onecount").then(
    (status) => output.finish(status),
    (error) => output.fail(error),
  );
}

function listRules(): readonly unknown[] {
  const { ok, rules }: CheckReport = JSON.parse(check({}, "--json").stdout);
  expect(ok).toBe(true);
  return rules.map(({ env, previews, name, version, limit, threshold }) => [
    env,
    previews,
    name,
    version,
    limit,
    threshold,
  ]);
}

/** Converts a project, and asserts that the ids stay and that a second run changes nothing. */
async function expectConverted(files: Files, ...args: string[]): Promise<string> {
  write(files);
  const before = listRules();
  const { status, stdout, stderr } = await run(convert, ...args);
  expect([status, stderr]).toEqual([0, ""]);
  expect(listRules()).toEqual(before);
  const texts = Object.keys(files).map(read);
  expect((await run(convert, ...args)).stdout).toContain("nothing to change");
  expect(Object.keys(files).map(read)).toEqual(texts);
  return stdout;
}

async function expectRefused(files: Files, reason: string): Promise<void> {
  write(files);
  const texts = Object.keys(files).map(read);
  expect(await run(convert)).toMatchObject({ status: 1, stderr: expect.stringContaining(reason) });
  expect(Object.keys(files).map(read)).toEqual(texts);
}

describe.each<[string, (text: string) => string]>([
  ["LF", (text) => text],
  ["CRLF and a byte order mark", (text) => `\ufeff${text.replaceAll("\n", "\r\n")}`],
])("a file with %s", (_, encode) => {
  const toml = (rules: string): string => encode(`main = "index.ts"\n${OBJECTS_TOML}\n[vars]\n${rules}`);

  it.each([
    [
      "an array of tables",
      `RULE_IDS = {}
# Sign-in
[[ vars.RULES ]] # strict
name = "log.in" # shown to clients
limit = 5
window = "15m"
  [vars.RULES.match]
  path = "/login"

[[vars.RULES]]
limit = 1_000
name = "site"
window = "1m"
`,
      `# Sign-in
[ vars.RULES."log.in" ] # strict
# shown to clients
limit = 5
window = "15m"
exact = false
  [vars.RULES."log.in".match]
  path = "/login"

[vars.RULES.site]
limit = 1_000
match = { path = "/**" }
window = "1m"
`,
    ],
    [
      "an inline array",
      `RULE_IDS = {}
RULES = [
  # Pages
  { name = "site", limit = 1_000, window = "1m" }, # generous
  { name = "api", limit = 50, window = "1m", match = { path = [
    "/a", # old
    "/b",
  ] } },
]
`,
      `# Pages
RULES.site = { match = { path = "/**" }, limit = 1_000, window = "1m" } # generous
# old
RULES.api = { limit = 50, window = "1m", match = { path = ["/a", "/b"] } }
`,
    ],
    [
      "JSON text",
      `RULE_IDS = "{}"\nRULES = '''[\n  { "name": "site", "limit": 100, "window": "1m" }\n]'''\n`,
      `RULES = '''{\n  "site": { "match": { "path": "/**" }, "limit": 100, "window": "1m" }\n}'''\n`,
    ],
  ])("keeps its comments and formatting in TOML: %s", async (_, before, after) => {
    await expectConverted({ ...CODE, "wrangler.toml": toml(before) });
    expect(read("wrangler.toml")).toBe(toml(after));
  });

  it("keeps its comments and formatting in JSONC", async () => {
    const jsonc = (vars: string): string =>
      encode(
        `{\n  "main": "index.ts", ${JSON.stringify(OBJECTS).slice(1, -1)},\n  "vars": {\n${vars}\n  }\n}\n`,
      );
    const before = `    "RULES": [
      // Pages
      { "name": "site", "limit": 100, "window": "1m" },
      {
        "match": { "path": "/api" },
        "limit": 50,
        "window": "1m", // short
        "name": "api"
      },
    ],
    "RULE_IDS": {}`;
    const after = `    "RULES": {
      // Pages
      "site": { "match": { "path": "/**" }, "limit": 100, "window": "1m" },
      "api": {
        "match": { "path": "/api" },
        "limit": 50,
        "window": "1m" // short
      },
    }`;
    await expectConverted({ ...CODE, "wrangler.jsonc": jsonc(before) });
    expect(read("wrangler.jsonc")).toBe(jsonc(after));
  });
});

it("pins the ids of rules, plans and candidates in every environment", async () => {
  const plans = {
    ...SITE,
    name: "api",
    limits: { by: "code", pro: 500 },
    candidate: { limit: 50, window: "1m" },
  };
  const config = {
    previews: { vars: { RULES: JSON.stringify([SITE]) } },
    env: { live: { ...OBJECTS, vars: { RULES: { rules: [LOGIN, plans] } } } },
  };
  const stdout = await expectConverted(
    createProject({ RULES: [SITE, { ...SITE, name: "twin" }] }, undefined, config),
  );
  expect(stdout).toContain('the plans of the rule "api" keep their separate counters');
  expect(check().stdout).not.toContain("list form");
});

it("changes only the named environment, and nothing with --dry-run", async () => {
  const files = createProject({ RULES: [SITE] }, undefined, {
    env: { live: { ...OBJECTS, vars: { RULES: [LOGIN] } } },
  });
  write(files);
  expect((await run(convert, "--dry-run")).stdout).toContain('"login": {');
  expect(JSON.parse(read("wrangler.json"))).toEqual(files["wrangler.json"]);
  await expectConverted(files, "--env", "live");
  expect(readVars()).toEqual({ RULES: [SITE] });
});

it("keeps RULE_IDS if a list in code needs it", async () => {
  const code = `withRateLimit(app); withRateLimit(app, { rules: [${JSON.stringify(LOGIN)}] });`;
  expect(await expectConverted(createProject({ RULES: [SITE], RULE_IDS: {} }, code))).toContain("is code");
  expect(readVars().RULE_IDS).toEqual({});
});

it("leaves an empty RULE_IDS with a comment to the user", async () => {
  const toml = `main = "index.ts"\n${OBJECTS_TOML}[vars]\n# Keeps counters\nRULE_IDS = {}\nRULES = [{ name = "a", limit = 50, window = "1m" }]`;
  expect(await expectConverted({ ...CODE, "wrangler.toml": toml })).toContain("You can delete it");
  expect(read("wrangler.toml")).toContain("# Keeps counters\nRULE_IDS = {}");
});

it("names a module that reads the variable itself", async () => {
  const stdout = await expectConverted(
    createProject({ RULES: [SITE] }, "withRateLimit(app); env.RULES.map(show);"),
  );
  expect(stdout).toContain("index.ts seems to read RULES itself");
});

it("keeps a rule for GET from covering HEAD, and says so", async () => {
  const stdout = await expectConverted(createProject({ RULES: [{ ...SITE, match: { methods: ["GET"] } }] }));
  expect(readVars().RULES.site.match).toEqual({ methods: ["GET"], not: { methods: ["HEAD"] } });
  expect(stdout).toContain("It is better to limit them too");
});

it.each([
  ["handler = createLimiter().protect(app);", { path: "/**" }],
  [
    'const limiter = createLimiter(); handler = limiter.protect(app, "site"); handler = limiter.protect(other);',
    { path: "/**" },
  ],
  ["mount(createLimiter());", { path: "/**" }],
  ['handler = createLimiter().protect(app, "site");', undefined],
  ['createLimiter().limit("site", key);', undefined],
  ['export { RateLimiter } from "onecount";', false],
])("chooses the match of a rule that has none for: %s", async (code, match) => {
  await expectConverted(createProject({ RULES: [SITE] }, code));
  expect(readVars().RULES.site.match).toEqual(match);
  expect(check({}, "--strict").status).toBe(0);
});

it("keeps the only rule in code applied to every request", async () => {
  const code = 'handler = createLimiter({ rules: { all: { limit: 100, window: "1m" } } }).protect(app);';
  await expectConverted(createProject({ RULES: [LOGIN] }, code));
  expect(readVars().RULES.all).toEqual({ match: { path: "/**" } });
  expect(Object.keys(readVars().RULE_IDS)).toEqual(["login"]);
  expect(check({}, "--strict").status).toBe(0);
});

describe("a rules file", () => {
  const code = 'import rules from "./rules.json"; export default withRateLimit(app, { rules });';

  it.each([[[SITE, LOGIN]], [{ rules: [SITE, LOGIN] }]])("is converted: %#", async (rules) => {
    await expectConverted({ ...createProject({}, code), "rules.json": rules });
    expect(read("rules.json")).toContain('"login": {');
  });

  it("stays a list if the code computes rules from it", async () => {
    const computed = 'import rules from "./rules.json"; withRateLimit(app, { rules: rules.filter(isOn) });';
    await expectConverted({ ...createProject({ RULE_IDS: {} }, computed), "rules.json": [SITE] });
    expect(JSON.parse(read("rules.json"))).toEqual([SITE]);
  });

  it("stays a list until every configuration that uses it has RULE_IDS", async () => {
    const other = createProject({})["wrangler.json"] as object;
    const files = { ...createProject({}, code), "wrangler.live.json": other, "rules.json": [SITE] };
    expect(await expectConverted(files)).toContain("the top level of wrangler.live.json uses it too");
    expect(JSON.parse(read("rules.json"))).toEqual([SITE]);
    expect((await run(convert, "wrangler.live.json")).status).toBe(0);
    expect(JSON.parse(read("rules.json"))).toHaveProperty("site");
  });
});

describe("convert refuses and changes nothing", () => {
  it.each<[string, Files]>([
    ["fix this first", createProject({ RULES: [{ ...SITE, window: "1 hr" }] })],
    ['the rule "404" would come before', createProject({ RULES: [SITE, { ...LOGIN, name: "404" }] })],
    [
      "is both in RULES and in index.ts",
      createProject({ RULES: [SITE] }, 'createLimiter({ rules: { site: { limit: 9, window: "1m" } } });'),
    ],
    [
      "would treat HEAD requests differently",
      createProject({ RULES: [{ ...SITE, match: { not: { methods: ["GET"] } } }] }),
    ],
    [
      "would treat HEAD requests differently",
      createProject({ RULES: [{ ...SITE, match: { methods: ["GET"], not: { path: "/up" } } }] }),
    ],
    [
      "only the deployed Worker knows",
      createProject({ RULES: [SITE] }, "withRateLimit(app); withRateLimit(app, { rules: [a] });"),
    ],
    [
      "are not constants",
      createProject({ RULES: [SITE], RULE_IDS: {} }, "createLimiter({ rules: make() }).protect(app);"),
    ],
    [
      "a variable holds 5 KB",
      createProject({
        RULES: Array.from({ length: 60 }, (_, n) => ({
          name: `rule-${n}`.padEnd(35, "x"),
          limit: 9,
          window: "1m",
        })),
        RULE_IDS: {},
      }),
    ],
  ])("%s (%#)", (reason, files) => expectRefused(files, reason));

  it("if a plan's burst would change, until the user accepts that", async () => {
    const bucket = { ...SITE, algorithm: "token-bucket", burst: 20, limits: { by: "code", pro: 500 } };
    await expectRefused(createProject({ RULES: [bucket] }), "would change its burst from 20 to 100");
    expect((await run(addRuleIds)).status).toBe(0);
    await expectConverted({});
  });
});
