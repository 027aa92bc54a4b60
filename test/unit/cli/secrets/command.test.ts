/** `test/package/printed-commands.test.ts` runs the command with the real Wrangler. */
import { existsSync, readFileSync } from "node:fs";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { createSecrets } from "../../../../cli/secrets/command.ts";
import { CommandOutput, enterProject, write } from "../../temp-project.ts";

const UPLOAD = "shop.new-secrets.json";
const CONFIG = { name: "shop", main: "index.js" };

/** Without `version`, the Worker has no versions. */
function installWrangler(output: string, exitCode = 0, version?: string): void {
  const outputs = {
    "secret list": output,
    "versions list": version === undefined ? "[]" : '[{ "id": "1" }]',
    "versions view": version,
  };
  write({
    "node_modules/wrangler/package.json": {},
    "node_modules/wrangler/bin/wrangler.js": `
      console.log(${JSON.stringify(outputs)}[process.argv.slice(2, 4).join(" ")]);
      process.exitCode = ${exitCode};`,
  });
}

function secrets(...args: string[]): CommandOutput {
  const output = new CommandOutput();
  try {
    return output.finish(createSecrets(args, "onecount secrets"));
  } catch (error) {
    return output.fail(error);
  }
}

const readUpload = (): unknown => JSON.parse(readFileSync(UPLOAD, "utf8"));

beforeEach(() => {
  enterProject();
  for (const name of ["HOME", "USERPROFILE"]) vi.stubEnv(name, process.cwd());
  write({ "wrangler.json": CONFIG, "index.js": "export default {};", [UPLOAD]: { KEY_SECRET: "stale" } });
  installWrangler("[]");
});
afterEach(() => vi.unstubAllEnvs());

it("writes only the missing secrets, with their saved values", () => {
  installWrangler('A notice\n[\n  { "name": "KEY_SECRET" }\n]');
  write({ "shop.secrets": 'KEY_SECRET=old\r\nADMIN_TOKEN="saved"\r\nVIEW_TOKEN=' });
  secrets("KEY_SECRET", "ADMIN_TOKEN", "VIEW_TOKEN");
  expect(readUpload()).toEqual({ ADMIN_TOKEN: "saved", VIEW_TOKEN: expect.stringMatching(/^\w{64}$/) });
});

it("leaves out a secret that the configuration provides", () => {
  write({ "wrangler.json": { ...CONFIG, vars: { KEY_SECRET: "plain" } } });
  secrets("KEY_SECRET");
  expect(readUpload()).toEqual({});
});

it.each([
  [
    "has ADMIN_TOKEN as a variable",
    '{ "resources": { "bindings": [{ "name": "ADMIN_TOKEN", "text": "value in use" }] } }',
  ],
  ["cannot list the variables", '{ "resources": { "bindings": { "ADMIN_TOKEN": "value in use" } } }'],
  ["cannot list the variables", "ADMIN_TOKEN: value in use"],
])("creates no secret that could replace a variable, and prints no value: %s", (message, version) => {
  installWrangler("[]", 0, version);
  const { status, stdout, stderr } = secrets("KEY_SECRET", "ADMIN_TOKEN");
  expect([status, stderr]).toEqual([1, expect.stringContaining(message)]);
  expect(stdout + stderr).not.toContain("value in use");
  expect([UPLOAD, "shop.secrets"].filter(existsSync)).toEqual([]);
});

it.each<[string, () => unknown]>([
  ["cannot list the secrets", () => installWrangler("[]", 1)],
  ["cannot list the secrets", () => installWrangler("Secret Name: KEY_SECRET")],
  ["cannot list the secrets", () => installWrangler('["KEY_SECRET"]')],
  [
    'deploys to "other"',
    () => write({ "package.json": { scripts: { deploy: "wrangler deploy --name other" } } }),
  ],
  ["CLOUDFLARE_ENV selects", () => vi.stubEnv("CLOUDFLARE_ENV", "live")],
  ["Workers Builds deploys to", () => vi.stubEnv("WRANGLER_CI_OVERRIDE_NAME", "other")],
  [
    'the last build deploys to "shop-live"',
    () =>
      write({
        ".wrangler/deploy/config.json": { configPath: "../../dist/wrangler.json" },
        "dist/wrangler.json": { name: "shop-live" },
      }),
  ],
])("leaves nothing to upload if that could replace a secret: %s", (message, prepare) => {
  prepare();
  expect(secrets("KEY_SECRET")).toMatchObject({ status: 1, stderr: expect.stringContaining(message) });
  expect(existsSync(UPLOAD)).toBe(false);
});

it.each([
  [[], "missing the name of a secret"],
  [["KEY_SECRET_PREVIOUS"], "expected one of KEY_SECRET, ADMIN_TOKEN"],
  [["KEY_SECRET", "--env", "live"], 'there is no environment "live"'],
])("refuses the arguments %j", (args, message) => {
  expect(secrets(...args)).toMatchObject({ status: 1, stderr: expect.stringContaining(message) });
});
