/** Follows the dashboard's setup in a single-page application, and edits a rule while `vite dev` runs. */
import assert from "node:assert/strict";
import { appendFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { pasteEdits, runShell, tryCommands } from "./init-output.ts";
import { getStatuses, replaceInFile, run, startServer } from "./tools.ts";

const TOKEN = "0123456789abcdef".repeat(4);
const RULES = '{ api: { match: { path: "/api/*" }, limit: 3, window: "10m" } }';

/** @param folder a project in which `onecount init` has run */
export async function testViteDashboard(folder: string): Promise<void> {
  const main = join(folder, "src/index.ts");
  const output = await runShell(folder, "npx --no-install onecount init --dashboard");
  pasteEdits(folder, output);
  rmSync(join(folder, ".wrangler/state"), { recursive: true, force: true });
  await tryCommands(folder, output);
  replaceInFile(main, "plugins: [dashboard]", `plugins: [dashboard], rules: ${RULES}`);
  appendFileSync(main, 'import.meta.hot?.on("vite:afterUpdate", () => console.log("The edit applies."));\n');
  appendFileSync(join(folder, ".dev.vars"), `ADMIN_TOKEN=${TOKEN}\n`);
  const check = await run(folder, "npx", "--no-install", "onecount", "check", "--strict");
  assert.equal(check.code, 0, check.stdout + check.stderr);

  const { url, printed, waitForOutput, stop } = await startServer(folder, "npm", "run", "dev");
  const post = (count: number, ip: string): Promise<number[]> =>
    getStatuses(count, `${url}api/message`, { method: "POST", headers: { "CF-Connecting-IP": ip } });
  const headers = { Authorization: `Bearer ${TOKEN}` };
  try {
    assert.deepEqual(await post(4, "203.0.113.1"), [200, 200, 200, 429]);
    assert.match(await (await fetch(`${url}settings`)).text(), /<title>Application/);
    const body = JSON.stringify({ rule: "api", key: "203.0.113.2", seconds: 3_600 });
    await getStatuses(1, `${url}_onecount/v1/block`, { method: "POST", headers, body });
    assert.deepEqual(await post(1, "203.0.113.2"), [429]);

    replaceInFile(main, "limit: 3", "limit: 1");
    await waitForOutput("The edit applies.");
    assert.deepEqual(await post(2, "203.0.113.3"), [200, 429]);
    const rules = await (await fetch(`${url}_onecount/v1/rules`, { headers })).text();
    assert.equal(rules.match(/"name":"api"/g)?.length, 1, rules);
  } finally {
    await stop();
  }
  assert.doesNotMatch(printed(), /bad-config/);
}
