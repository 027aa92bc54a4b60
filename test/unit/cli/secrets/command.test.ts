/** `test/package/printed-commands.test.ts` runs the command with the real Wrangler. */
import { existsSync, readFileSync } from "node:fs";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { createSecrets } from "../../../../cli/secrets/command.ts";
import { CommandOutput, enterProject, write } from "../../temp-project.ts";

const UPLOAD = "shop.new-secrets.json";
const CONFIG = { name: "shop", main: "index.js" };

/** Without `version`, the Worker has no versions. */
function installWrangler(output: string, exitCode = 0, version?: string, uploadError?: string): void {
  const outputs = {
    "secret list": output,
    "versions list": version === undefined ? "[]" : '[{ "id": "1" }]',
    "versions view": version,
    "secret bulk": uploadError,
  };
  write({
    "node_modules/wrangler/package.json": {},
    "node_modules/wrangler/bin/wrangler.js": `
      console.log(${JSON.stringify(outputs)}[process.argv.slice(2, 4).join(" ")]);
      process.exitCode = process.argv[3] === "bulk" ? ${uploadError === undefined ? 0 : 1} : ${exitCode};`,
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
  for (const name of ["HOME", "USERPROFILE"]) {
    vi.stubEnv(name, process.cwd());
  }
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

describe("the saved file", () => {
  const VALUE = "0123456789abcdef".repeat(4);

  it.each([
    "KEY_SECRET=VALUE # shared with the API",
    'KEY_SECRET="VALUE" ',
    "  KEY_SECRET = VALUE",
    "export KEY_SECRET='VALUE' # it's shared",
    "\ufeffKEY_SECRET=VALUE\r\n# KEY_SECRET=old\r\nKEY_SECRET_PREVIOUS=old\r\nOLD_KEY_SECRET=old",
    // Version 0.8.0 stored its value in the file like this, also after a line that it could not read.
    "KEY_SECRET=VALUE\nADMIN_TOKEN=other\n",
    "export KEY_SECRET=unread\nKEY_SECRET=VALUE\n",
    "KEY_SECRET: 'unread\nKEY_SECRET=\nKEY_SECRET=VALUE\n",
  ])("gives the value in %j", (template) => {
    const text = template.replace("VALUE", VALUE);
    write({ "shop.secrets": text });
    secrets("KEY_SECRET");
    expect(readUpload()).toEqual({ KEY_SECRET: VALUE });
    expect(readFileSync("shop.secrets", "utf8")).toBe(text);
  });

  it.each([
    "KEY_SECRET=VALUE#more",
    'KEY_SECRET="VALUE',
    'KEY_SECRET="VALUE\\n"',
    '"KEY_SECRET": "VALUE"',
    '$env:KEY_SECRET = "VALUE"',
  ])("is refused with the line %s", (line) => {
    write({ "shop.secrets": `# Production\n${line.replace("VALUE", VALUE)}\n` });
    const { status, stdout, stderr } = secrets("KEY_SECRET");
    expect([status, stderr]).toEqual([1, expect.stringContaining("shop.secrets, line 2: cannot read")]);
    expect(stdout + stderr).not.toContain(VALUE);
  });
});

describe("--upload", () => {
  const upload = (): CommandOutput => secrets("KEY_SECRET", "--upload");

  it("names the Worker, whatever the last build was for", () => {
    write({
      ".wrangler/deploy/config.json": { configPath: "../../dist/wrangler.json" },
      "dist/wrangler.json": { name: "shop-live" },
    });
    expect(upload()).toMatchObject({
      status: 0,
      stdout: expect.stringContaining("Added KEY_SECRET to shop."),
    });
  });

  it("reports a failed upload, and keeps the value in case it has arrived", () => {
    installWrangler("[]", 0, undefined, "Connection lost");
    expect(upload()).toMatchObject({
      status: 1,
      stderr: expect.stringMatching(/Connection lost.*cannot add/s),
    });
    expect(readFileSync("shop.secrets", "utf8")).toMatch(/^KEY_SECRET=\w{64}\n$/);
  });

  it.each<[string, () => void]>([
    ["was not found", () => installWrangler("[code: 10007]", 1)],
    ["was not found", () => installWrangler('{"error":{"errors":[{"code":10007}]}}', 1)],
    ["is not deployed", () => installWrangler("[]", 0, undefined, "[code: 10214]")],
  ])("advises --secrets-file only for a required secret, if the Worker %s", (message, prepare) => {
    prepare();
    expect(upload().stderr).toMatch(new RegExp(`${message}.*deploy as usual first`, "s"));
    write({ "wrangler.json": { ...CONFIG, secrets: { required: ["KEY_SECRET"] } } });
    expect(upload().stderr).toContain(`--secrets-file "$HOME/${UPLOAD}"`);
  });

  it.each([
    [{ release: "CLOUDFLARE_ACCOUNT_ID=1 opennextjs-cloudflare deploy" }, {}, 1],
    [{ deploy: "wrangler deploy --profile work" }, {}, 1],
    [{ deploy: "wrangler deploy --env-file .env.live" }, { account_id: "1" }, 0],
    [{ dev: "wrangler dev --env-file .env.test" }, {}, 0],
  ])("with the scripts %j and the settings %j exits with %i", (scripts, settings, status) => {
    vi.stubEnv("CLOUDFLARE_ACCOUNT_ID", undefined);
    write({ "package.json": { scripts }, "wrangler.json": { ...CONFIG, ...settings } });
    expect(upload().status).toBe(status);
  });
});
