/** `onecount import` with a spreadsheet whose columns have names of their own. */
import { expect, it } from "vitest";
import { runCommand, writeInput } from "../support/command.ts";
import { deploy, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, getApiTarget } from "../support/requests.ts";

const SHEET = "api_key,plan,monthly_limit\nacme,pro,3\nglobex,enterprise,unlimited\n";
const MAPPED = ["--column", "monthly_limit=limit", "--ignore-column", "plan"];

/** Returns the command's result, and how many of five requests each customer then gets under a limit of 2. */
async function importSheet(sheet: string, options: readonly string[]) {
  const site = await deploy({
    env: { ADMIN_TOKEN },
    rules: { api: { match: { path: "/*" }, key: ["header:x-api-key"], limit: 2, window: "month" } },
  });
  const isolate = site.startIsolate();
  const args = ["import", writeInput(sheet), "--rule", "api", "--for", "forever", ...options];
  const { code, stdout, stderr } = await runCommand(args, getApiTarget(isolate));
  await site.advance(2 * SECOND);

  const allowed = { acme: 0, globex: 0 };
  for (const key of ["acme", "globex"] as const) {
    for (let sent = 0; sent < 5; sent++) {
      allowed[key] += Number((await isolate.fetch("/", { headers: { "x-api-key": key } })).ok);
    }
  }
  return { code, output: stdout + stderr, allowed };
}

it("sets the limits of a column that the options map", async () => {
  expect(await importSheet(SHEET, MAPPED)).toMatchObject({ code: 0, allowed: { acme: 3, globex: 5 } });
});

it.each([
  [SHEET, [], 'unknown columns "plan" (with "pro"), "monthly_limit" (with "3")'],
  [SHEET, ["--ignore-column", "plan"], "--column monthly_limit=FIELD"],
  [SHEET, ["--column", "monthly_limit=quota"], "--column: expected NAME=FIELD"],
  [SHEET, [...MAPPED, "--column", "plan=reason"], '"plan" is named twice'],
  [SHEET.replace("unlimited", "n/a"), MAPPED, "line 3: limit: expected"],
])("changes nothing for %j with %j", async (sheet, options, cause) => {
  expect(await importSheet(sheet, options)).toEqual({
    code: 1,
    output: expect.stringContaining(cause),
    allowed: { acme: 2, globex: 2 },
  });
});

const KEYS = "key,rule,limit\nacme,api,3\nglobex,api,4\n";

it.each([
  ["a line that the Worker refuses", `${KEYS}initech,apy,5\n`, 'line 4: unknown rule "apy"'],
  ["a line without a key", `${KEYS},api,5\n`, "line 4: has no key"],
  ["a summary row", `${KEYS}Total,,7\n`, "line 4: looks like a summary row"],
  [
    "a bad line in a later batch",
    `${KEYS}${"hooli,api,5\n".repeat(150)}initech,apy,5\n`,
    "line 154: unknown rule",
  ],
  [
    "a bad entry in a JSON object",
    JSON.stringify({
      overrides: [
        { key: "acme", limit: 3 },
        { key: "globex", limit: 4 },
        { key: "initech", limit: -1 },
      ],
    }),
    "overrides[2]: limit: expected",
  ],
])("changes nothing because of %s, unless it may be skipped", async (_, sheet, cause) => {
  const stopped = await importSheet(sheet, []);
  expect(stopped).toEqual({
    code: 1,
    output: expect.stringContaining(cause),
    allowed: { acme: 2, globex: 2 },
  });
  expect(stopped.output).toMatch(/Nothing was changed.*--skip-invalid/);

  expect(await importSheet(sheet, ["--skip-invalid"])).toEqual({
    code: 1,
    output: expect.stringContaining(cause),
    allowed: { acme: 3, globex: 4 },
  });
});

it("imports the other entries of an export that has one of a removed rule", async () => {
  const hash = "0".repeat(32);
  const overrides = [
    { rule: "removed", key: "globex", hash, limit: 4 },
    { rule: "api", key: "header:x-api-key=acme", hash, limit: 3 },
  ];
  expect(await importSheet(JSON.stringify({ overrides }), [])).toEqual({
    code: 1,
    output: expect.stringContaining('overrides[0]: unknown rule "removed"'),
    allowed: { acme: 3, globex: 2 },
  });
});
