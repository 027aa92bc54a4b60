/** Follows the instructions that `onecount init --service` and `--dashboard` print. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { findChromium, NO_CHROMIUM, startChromium } from "../../loadtest/tools/chromium.ts";
import { type DevServer, getStatuses, replaceInFile, run, startServer } from "./tools.ts";

/** Returns the indented lines that follow the line with this text. */
export function findBlock(output: string, text: string): string | undefined {
  const [, rest = ""] = output.split(text);
  return /^.*\n((?: {2}.*\n)+)/.exec(rest)?.[1];
}

export async function runShell(folder: string, line: string): Promise<string> {
  const { code, stdout, stderr } = await run(folder, "sh", "-ec", line);
  assert.equal(code, 0, `${line}\n${stdout}${stderr}`);
  return stdout;
}

/** Makes the printed edit of the configuration. */
export function pasteEdits(folder: string, output: string): void {
  const routing = findBlock(output, 'Add this to "assets"');
  if (routing !== undefined) {
    replaceInFile(join(folder, "wrangler.jsonc"), '"assets": {', `"assets": {${routing},`);
  }
}

/** Runs the printed commands on free ports. Expects a 429, and that a ban in the dashboard works, if there is one. */
export async function tryCommands(folder: string, output: string): Promise<void> {
  const [, start = "", loop = ""] = /run `(.+?)`, and in another terminal:\n(.+)/.exec(output) ?? [];
  const [, page, file = ""] = /dashboard is at (http\S+)\n.* in (\S+)\.\n/.exec(output) ?? [];
  const [demo = ""] = /http:[^']+/.exec(loop) ?? [];
  const servers = new Map<string, DevServer>();
  const started: DevServer[] = [];
  const locate = (url: string): string =>
    new URL(new URL(url).pathname, servers.get(new URL(url).port)?.url).href;
  // Other tests have Workers of the same names.
  const registry = ["WRANGLER", "CLOUDFLARE_DEV"].map(
    (tool) => `${tool}_REGISTRY_PATH=${join(folder, ".wrangler/registry")}`,
  );
  try {
    for (const line of [findBlock(output, "in a terminal of its own") ?? [], start].flat()) {
      const [command = "", port = new URL(demo).port] = line.trim().split(" --port ");
      const flags = /wrangler (pages )?dev/.test(command)
        ? " --port 0 --inspector-port 0 --ip 127.0.0.1"
        : "";
      const server = await startServer(folder, "env", ...registry, "sh", "-c", command + flags);
      started.push(server);
      // cf takes no flag for the port, so it must listen on the printed one.
      servers.set(command.includes("cf dev") ? new URL(server.url).port : port, server);
    }
    const statuses = await runShell(folder, loop.replace(demo, locate(demo)));
    const printed = started.map((server) => server.printed()).join("\n");
    assert.match(statuses, /^(200|404)(\n\1){4}\n429\n429\n$/, `${statuses}\n${printed}`);
    assert.doesNotMatch(
      printed,
      /bad-config|weak-secret|degraded-start|missing-plugin|misplaced-limiter|service-unreachable|ineffective-call/,
    );
    if (page === undefined) {
      return;
    }
    const [, token = ""] = /^ADMIN_TOKEN=(.+)/m.exec(readFileSync(join(folder, file), "utf8")) ?? [];
    await tryBan(locate(page), token, locate(demo));
  } finally {
    await Promise.all(started.map((server) => server.stop()));
  }
}

async function tryBan(url: string, token: string, demo: string): Promise<void> {
  const program = findChromium(process.env);
  if (program === undefined) {
    return console.log(`SKIPPED: a ban in the dashboard (${NO_CHROMIUM})`);
  }
  const isRejected = async (ip: string): Promise<boolean> =>
    (await getStatuses(1, demo, { headers: { "CF-Connecting-IP": ip } })).includes(429);
  const browser = await startChromium(program);
  try {
    const page = await browser.newPage();
    await page.goto(url);
    await page.fill("#token", token);
    await page.keyboard.press("Enter");
    await page.waitForSelector('#status[data-kind="live"]');
    await page
      .locator("#headline")
      .filter({ hasText: /^1 client limited/ })
      .waitFor();
    await page.locator("nav a").filter({ hasText: "Bans and overrides" }).click();
    await page.getByRole("button", { name: "Ban an address or network" }).click();
    await page.getByLabel("IP address or range").fill("198.51.100.0/24");
    await page.getByRole("button", { name: "Ban", exact: true }).click();
    await page.getByRole("row").filter({ hasText: "198.51.100.0/24" }).first().waitFor();
    assert.deepEqual([await isRejected("198.51.100.7"), await isRejected("203.0.113.7")], [true, false]);
  } finally {
    await browser.close();
  }
}
