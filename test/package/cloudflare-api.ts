/** A mock of Cloudflare's API on loopback, and the deployment of a project with the commands that `init` prints. */
import { once } from "node:events";
import { mkdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { expect, onTestFinished } from "vitest";
import { type CommandResult, run } from "./tools.ts";

interface Upload {
  readonly name: string;
  readonly exports?: object;
  readonly bindings: readonly { readonly name: string; readonly text?: string }[];
}

interface Account {
  readonly uploads: Upload[];
  /** @param build the Worker in whose build of Workers Builds the command runs */
  run(command: string, build?: string): Promise<CommandResult>;
}

const ID = "0".repeat(32);

/** Every Worker exists in this account. */
function getResult(path: string, name: string): unknown {
  const subdomain = { enabled: true, previews_enabled: false };
  if (path.includes("/workers/services/"))
    return { default_environment: { script: { tag: `tag-${name}`, last_deployed_from: "wrangler" } } };
  if (/\/(?:secrets|scripts|namespaces)$/.test(path)) return [];
  return {
    ...subdomain,
    id: ID,
    deployment_id: ID,
    subdomain: path.includes("/workers/workers/") ? subdomain : "example",
    deployments: [],
    bindings: [],
    metadata: {},
    resources: { script: {} },
  };
}

async function startAccount(folder: string, home: string): Promise<Account> {
  const uploads: Upload[] = [];
  const server = createServer(async (request, response) => {
    const [path = ""] = String(request.url).split("?");
    const [, name = ""] = /\/workers\/\w+\/([^/]+)/.exec(path) ?? [];
    const headers = { "content-type": request.headers["content-type"] ?? "" };
    const body = new Response(new Uint8Array(await buffer(request)), { headers });
    const metadata =
      headers["content-type"].startsWith("multipart/") && (await body.formData()).get("metadata");
    if (metadata) uploads.push({ ...JSON.parse(await new Response(metadata).text()), name });
    response.writeHead(200, { "content-type": "application/json" });
    response.end(JSON.stringify({ success: true, errors: [], messages: [], result: getResult(path, name) }));
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const variables = [
    `HOME=${home}`,
    `CLOUDFLARE_API_BASE_URL=http://127.0.0.1:${(server.address() as AddressInfo).port}/client/v4`,
    "CLOUDFLARE_API_TOKEN=made-up",
    `CLOUDFLARE_ACCOUNT_ID=${ID}`,
    // These prevent checks for updates, and any download.
    "WRANGLER_HIDE_BANNER=true",
    "npm_config_offline=true",
  ];
  const listBuildVariables = (name: string): string[] => [
    "WORKERS_CI=1",
    `WRANGLER_CI_OVERRIDE_NAME=${name}`,
    `WRANGLER_CI_MATCH_TAG=tag-${name}`,
  ];
  return {
    uploads,
    run: (command, build) =>
      run(folder, "env", ...variables, ...(build ? listBuildVariables(build) : []), "sh", "-ec", command),
  };
}

/**
 * Runs the printed commands that create secrets and deploy. Each Worker is deployed in a build of its own. A second
 * Worker is also deployed in the application's build, which must fail.
 * @param name the name of the application's Worker
 */
export async function expectSafeDeployment(folder: string, output: string, name: string): Promise<void> {
  const home = `${folder}-home`;
  mkdirSync(home);
  const account = await startAccount(folder, home);
  const commands = output.slice(output.lastIndexOf("deploy:\n  - ")).match(/(?<=^ {6})\S.*/gm) ?? [];
  const creation = commands.filter((command) => command.includes("openssl")).join("\n");
  expect(await account.run(`${creation}\n${creation}`)).toMatchObject({ code: 0 });
  const expected: string[] = [];
  for (const command of commands.filter((each) => /\bdeploy\b/.test(each))) {
    const [, suffix] = /(?:-c|cd) (limiter[\w-]*)/.exec(command) ?? [];
    if (suffix !== undefined) {
      const { code, stdout, stderr } = await account.run(command, name);
      expect(account.uploads.map((upload) => upload.name)).toEqual(expected);
      expect([code, stdout + stderr]).toEqual([1, expect.stringContaining("Workers Builds")]);
    }
    expected.push(suffix === undefined ? name : `${name}-${suffix}`);
    const { code, stdout, stderr } = await account.run(command, expected.at(-1));
    expect(code, stdout + stderr).toBe(0);
  }
  const { uploads } = account;
  expect(uploads.map((upload) => upload.name)).toEqual(expected);
  expect(
    uploads.filter((upload) => "KeyOwner" in Object(upload.exports)).map((upload) => upload.name),
  ).toEqual([expected.find((each) => each !== name) ?? name]);
  const limiter = uploads.find(({ bindings }) => bindings.some((binding) => binding.name === "RULES"));
  const secret = limiter?.bindings.find((binding) => binding.name === "KEY_SECRET")?.text;
  expect(secret).toMatch(/^\w{64}$/);
  expect(readFileSync(join(home, `${limiter?.name}.secrets`), "utf8").match(/(?<=^KEY_SECRET=).*/gm)).toEqual(
    [secret],
  );
}
