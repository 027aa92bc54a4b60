/** `onecount ids`, and how `check` and `init` handle RULE_IDS. test/package/rule-ids.test.ts runs the Workers. */
import { readFileSync } from "node:fs";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import type { CheckReport } from "../../../../cli/check/check.ts";
import { readConfigFile } from "../../../../cli/config/config-file.ts";
import { readScopes } from "../../../../cli/config/worker-config.ts";
import { addRuleIds } from "../../../../cli/ids/command.ts";
import { planConfigChanges } from "../../../../cli/init/config/config-plan.ts";
import { CommandOutput, enterProject, type Files, write } from "../../temp-project.ts";
import { check } from "../check/run-check.ts";

beforeEach(() => {
  enterProject();
  vi.useFakeTimers({ toFake: ["Date"], now: Date.UTC(2026, 11, 20) });
});
afterEach(() => vi.useRealTimers());

const HEAD = 'import { withRateLimit } from "onecount";\nexport { KeyOwner } from "onecount";\n';
const CODE = { "src/index.ts": `${HEAD}export default withRateLimit(app, { customerOf });` };
const api = { name: "api", limit: 100, window: "month" };
const plans = { ...api, limits: { by: "code", pro: 500 } };
const shop = { main: "src/index.ts", exports: { KeyOwner: { type: "durable-object", storage: "sqlite" } } };
const createProject = (vars: object, more: object = {}): Files => ({
  ...CODE,
  "wrangler.json": { ...shop, vars, ...more },
});

async function runIds(files: Files = {}, ...args: string[]): Promise<CommandOutput> {
  write(files);
  const output = new CommandOutput();
  return addRuleIds(args, "onecount ids").then(
    (status) => output.finish(status),
    (error: unknown) => output.fail(error),
  );
}

const getReport = (files: Files = {}): CheckReport => JSON.parse(check(files, "--json").stdout);
const listVersions = (): readonly string[] =>
  getReport().rules.map(({ env, name, version }) => `${env} ${name} ${version}`);
const readIds = (file = "wrangler.json") =>
  readScopes(readConfigFile(file).config).map(({ vars }) => vars.RULE_IDS);

describe("onecount ids", () => {
  const TOML = `main = "src/index.ts" # The entry.
[exports.KeyOwner]
type = "durable-object"
storage = "sqlite"

# Paying customers.
[[vars.RULES]]
name = "api.v1"
limit = 100 # By contract.
limits = { by = "code", pro = 500, like = { "acme-*" = 900 } }
window = "month"
candidate = { limit = 50, window = "1h" }

[env.live]
vars = { RULES = '[{ "name": "api.v1", "limit": 7, "window": "1h" }]' } # As text.

[env.docs]
name = "docs"

[[previews.vars.RULES]]
name = "all"
limit = 5
window = "1m"
`;
  const JSONC = `{
  // The entry.
  "main": "src/index.ts",
  "exports": ${JSON.stringify(shop.exports)},
  "vars": {
    "RULES": [${JSON.stringify(plans)}, ${JSON.stringify({ ...plans, name: "twin" })}], // By contract.
  },
  /* Environments. */
  "env": { "live": { "vars": { "RULES": [${JSON.stringify({ ...api, limit: 7 })}] } } },
}
`;

  it.each([
    ["wrangler.toml", TOML],
    ["wrangler.toml", TOML.replaceAll("\n", "\r\n")],
    ["wrangler.jsonc", JSONC],
  ])("keeps every version and comment of %s in all environments, and is idempotent", async (file, text) => {
    write({ ...CODE, [file]: text });
    const before = listVersions();
    expect((await runIds({}, "--dry-run")).stdout).toContain("RULE_IDS");
    expect(readFileSync(file, "utf8")).toBe(text);
    expect(await runIds()).toMatchObject({ status: 0, stderr: "" });
    const edited = readFileSync(file, "utf8");
    for (const [comment] of text.matchAll(/(?:#|\/\/|\/\*) [^\r\n]*/g)) {
      expect(edited).toContain(comment);
    }
    expect(listVersions()).toEqual(before);
    expect(getReport().rules.every(({ stableId }) => stableId)).toBe(true);
    expect((await runIds()).stdout).toContain("nothing to change");
    expect(readFileSync(file, "utf8")).toBe(edited);
    write({ [file]: edited.replace(/(limit"?(?: =|:) ?)(100|7)\b/g, "$199") });
    expect(getReport().rules[0]?.limit).toBe(99);
    expect(listVersions()).toEqual(before);
  });

  it("changes only the environment that is named", async () => {
    await runIds(
      createProject({ RULES: [api] }, { env: { live: { vars: { RULES: [api] } } } }),
      "--env",
      "live",
    );
    expect(readIds()).toEqual([undefined, { api: expect.any(String) }]);
  });

  it("reads rules from an imported file, for every environment", async () => {
    const code = `${HEAD}import file from "../limits.json";\nexport default withRateLimit(app, { rules: file.rules as Rules });`;
    write({
      ...createProject({}, { env: { live: {} } }),
      "src/index.ts": code,
      "limits.json": { rules: [api] },
    });
    const before = listVersions();
    expect((await runIds()).status).toBe(0);
    expect([listVersions(), readIds()]).toEqual([before, Array(2).fill({ api: expect.any(String) })]);
  });

  it.each([
    ["merge when the next month starts", plans, "2027-01-01T00:00:00Z"],
    [
      "merge at midnight in the rule's time zone",
      { ...plans, window: "day", time_zone: "Europe/Berlin" },
      "2026-12-20T23:00:00Z",
    ],
    ["stay separate in a sliding window", { ...plans, window: "1d" }, undefined],
    ["stay separate if merging would lift bans", { ...plans, block_for: "7d" }, undefined],
    ["stay separate if they are chosen by method", { ...api, limits: { by: "method", POST: 50 } }, undefined],
  ])("lets plans %s", async (_, rule, mergeAt) => {
    const { stdout } = await runIds(createProject({ RULES: [rule] }));
    expect(stdout).toContain(mergeAt ?? "keep their separate counters");
    expect(readIds()).toEqual([
      { api: { id: expect.any(String), plans: expect.any(Object), merge_at: mergeAt } },
    ]);
    expect(getReport().warnings).toEqual([]);
  });

  it("names a plan whose burst changes, and does not keep the window of a bucket's plan with a limit of 0", async () => {
    const bucket = {
      ...api,
      window: "1h",
      algorithm: "token-bucket",
      burst: 200,
      limits: { by: "code", pro: 500, off: 0 },
    };
    expect((await runIds(createProject({ RULES: [bucket] }))).stdout).toContain(
      'plan "pro": the burst changes from 200 to 1000',
    );
    expect(readIds()).toEqual([{ api: { id: expect.any(String), plans: { pro: expect.any(String) } } }]);
  });

  const withCode = (code: string, files: Files = {}): Files => ({
    ...createProject({ RULES: [api] }),
    "src/index.ts": HEAD + code,
    ...files,
  });
  const file = { "src/rules.json": { rules: [{ ...api, name: "file", limit: 9 }] } };
  const importFile = 'import rules from "./rules.json";';
  const many = Array.from({ length: 40 }, (_, at) => ({ ...plans, name: `${"long-name-".repeat(5)}${at}` }));

  it.each([
    ["rules in code", withCode("withRateLimit(app, { rules: [rule] });"), "src/index.ts has rules in code"],
    [
      "rules in code beside a file",
      withCode(`${importFile} withRateLimit(a, { rules }); withRateLimit(b, { rules: own });`, file),
      "rules in code",
    ],
    [
      "a file that the code changes",
      withCode(`${importFile} withRateLimit(a, { rules: rules.rules.map(f) });`, file),
      "rules in code",
    ],
    [
      "options from another module",
      withCode('import { o } from "./o"; withRateLimit(a, o);', {
        "src/o.ts": 'export const o = { rules: [{ limit: 1, window: "1m" }] };',
      }),
      "src/o.ts has rules in code",
    ],
    [
      "a limiter that a handler may create",
      withCode(`${importFile} app.use((c) => withRateLimit(a, { rules }));`, file),
      "inside a function",
    ],
    ["a missing main module", { "wrangler.json": { ...shop, vars: { RULES: [api] } } }, "was not found"],
    [
      "two rules with the same name",
      withCode(`${importFile} withRateLimit(a, { rules });`, {
        "src/rules.json": { rules: [{ ...api, limit: 9 }] },
      }),
      'named "api"',
    ],
    [
      "equal rules in two lists",
      withCode(`${importFile} withRateLimit(a, { rules });`, {
        "src/rules.json": { rules: [{ ...api, name: "b" }] },
      }),
      "equal rules",
    ],
    [
      "an invalid rule",
      createProject({ RULES: [api] }, { env: { live: { vars: { RULES: [{ ...api, limit: -1 }] } } } }),
      'environment "live", fix this first',
    ],
    ["an invalid RULE_IDS", createProject({ RULES: [api], RULE_IDS: true }), "fix this first: RULE_IDS"],
    [
      "a bucket with a limit of 0",
      createProject({ RULES: [{ ...api, window: "1h", algorithm: "token-bucket", limit: 0 }] }),
      "limit of 0",
    ],
    [
      "ids that exceed the size limit of a variable",
      withCode(`${importFile} withRateLimit(a, { rules });`, { "src/rules.json": { rules: many } }),
      "a variable holds 5 KB",
    ],
    ["a project without rules", createProject({}), "has no rules"],
  ])("refuses %s, and writes nothing", async (_, files, why) => {
    write(files);
    const before = readFileSync("wrangler.json", "utf8");
    expect(await runIds()).toMatchObject({ status: 1, stderr: expect.stringContaining(why) });
    expect(readFileSync("wrangler.json", "utf8")).toBe(before);
  });
});

describe("onecount check", () => {
  const short = { ...api, window: "1h" };

  it.each([
    [api, "a long window (month)"],
    [{ ...api, window: "2h" }, "a long window (2h)"],
    [{ ...short, block_for: "10m" }, "bans"],
    [{ ...short, usage: true }, "usage"],
  ])("warns about %j without a stable id, in each environment that lacks the variable", (rule, why) => {
    const files = createProject(
      { RULES: [rule], RULE_IDS: {} },
      { env: { live: { vars: { RULES: [rule] } } } },
    );
    expect(getReport(files).warnings).toMatchObject([
      { kind: "no-stable-id", env: "live", text: expect.stringContaining(why) },
    ]);
  });

  it("does not warn about a short window", () => {
    expect(getReport(createProject({ RULES: [short] })).warnings).toEqual([]);
  });

  const id = "0123456789abcdef.01234567";
  it.each([
    [true, "got true"],
    [{ api: "x" }, 'for the rule "api"'],
    [Object.fromEntries(Array.from({ length: 200 }, (_, at) => [`rule-${at}`, id])), "5120 bytes"],
  ])("rejects an invalid RULE_IDS", (RULE_IDS, why) => {
    expect(check(createProject({ RULES: [api], RULE_IDS }))).toMatchObject({
      status: 1,
      stderr: expect.stringContaining(why),
    });
  });

  it("rejects two files that have different rules with the same name", () => {
    const code = `${HEAD}import a from "./a.json"; import b from "./b.json"; withRateLimit(x, { rules: a }); withRateLimit(y, { rules: b });`;
    const files = {
      "src/index.ts": code,
      "src/a.json": { rules: [api] },
      "src/b.json": { rules: [{ ...api, limit: 5 }] },
    };
    expect(getReport({ ...createProject({ RULE_IDS: {} }), ...files }).problems).toMatchObject([
      { file: "src/b.json", field: "name" },
    ]);
  });

  it("prints the entry that keeps the counters of a renamed rule", async () => {
    await runIds(createProject({ RULES: [plans] }));
    const [[RULE_IDS], before] = [readIds(), getReport().rules.map(({ version }) => version)];
    const RULES = [{ ...plans, name: "v1", limit: 5_000 }];
    const { warnings } = getReport(createProject({ RULES, RULE_IDS }));
    expect(warnings).toMatchObject([{ kind: "unused-id" }]);
    const pasted = `{ ${/counters: (.*)\. If/.exec(warnings[0]?.text ?? "")?.[1]} }`;
    const after = getReport(createProject({ RULES, RULE_IDS: pasted }));
    expect([after.warnings, after.rules.map(({ version }) => version)]).toEqual([[], before]);
  });

  it("warns about an entry whose rule counts differently now", async () => {
    await runIds(createProject({ RULES: [api] }));
    expect(
      getReport(createProject({ RULES: [{ ...api, owners: 64 }], RULE_IDS: readIds()[0] })).warnings,
    ).toMatchObject([{ kind: "outdated-id" }]);
  });

  it("says when plans merge, and what to do if that time has passed", async () => {
    await runIds(createProject({ RULES: [plans] }));
    expect(getReport().notes).toContainEqual(expect.stringContaining("from 2027-01-01T00:00:00Z on"));
    vi.setSystemTime(Date.UTC(2027, 0, 2));
    expect(getReport().notes).toContainEqual(
      expect.stringMatching(/has passed.*set merge_at to "2027-02-01T00:00:00Z"/),
    );
  });

  it("says what deleting the plans of an entry does", async () => {
    await runIds(createProject({ RULES: [{ ...plans, window: "1d" }] }));
    expect(getReport().notes).toContainEqual(
      expect.stringMatching(/Deleting "plans" .* resets the counters .* harmless if .* 1d/),
    );
  });
});

describe("onecount init", () => {
  const findAdded = (config: object) =>
    planConfigChanges({ ...shop, ...config }, {}).flatMap(({ at, value }) =>
      at.at(-1) === "RULE_IDS" ? [[at.join("."), value]] : [],
    );

  it("does not add the variable to a new project, whose rules are a table", () => {
    expect(findAdded({ env: { live: {} } })).toEqual([]);
  });

  it("does not add it to rules that exist, because that would reset them", () => {
    expect(findAdded({ vars: { RULES: [api] }, env: { live: {} } })).toEqual([]);
  });

  it("copies it together with the rules", () => {
    const RULE_IDS = { api: "0123456789abcdef.01234567" };
    expect(findAdded({ vars: { RULES: [api], RULE_IDS }, env: { live: {} } })).toEqual([
      ["env.live.vars.RULE_IDS", RULE_IDS],
    ]);
  });
});
