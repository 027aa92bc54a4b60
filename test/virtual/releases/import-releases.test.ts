/** `onecount import` gives the same entries as in version 0.12.0, with each version's own CLI and Worker. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import type * as commands from "../../../cli/operate/commands.ts";
import { ROOT } from "../../../scripts/entries.ts";
import { importPrevious, PREVIOUS } from "../../previous-release.ts";
import { runCommand, writeInput } from "../support/command.ts";
import { deploy } from "../support/deployment.ts";
import { ADMIN_TOKEN, getApiTarget } from "../support/requests.ts";

const KEY_SECRET = "a secret that both deployments have";
const rule = { match: { path: "/*" }, limit: 5, window: "month" } as const;

const loadPreviousCommand = async (name: string | undefined) =>
  (await importPrevious<typeof commands>("cli/operate/commands.ts")).OPERATOR_COMMANDS[name as "import"];

async function startCli(source: string | undefined, rules: Record<string, typeof rule>) {
  const site = await deploy({ rules, source, env: { ADMIN_TOKEN, KEY_SECRET } });
  const target = getApiTarget(site.startIsolate());
  return (...args: string[]) => runCommand(args, target, source ? loadPreviousCommand : undefined);
}

/** Returns the command's result, and the stored entries without the time of their creation. */
async function importInto(source: string | undefined, file: string) {
  const cli = await startCli(source, { login: rule, api: rule });
  const { code, stdout } = await cli("import", writeInput(file), "--who", "Dana");
  const exported = (await cli("export")).stdout;
  const entries = JSON.parse(exported, (name, value) => (name === "at" ? undefined : value));
  return { code, summary: stdout.trim().split("\n").at(-1), entries };
}

describe.skipIf(PREVIOUS === undefined)("an import has the same result as in 0.12.0", () => {
  it("for an export of that version, even with an entry of a removed rule", async () => {
    const cli = await startCli(PREVIOUS, { login: rule, api: rule, removed: rule });
    await cli("block", "login", "203.0.113.9", "--for", "7d", "--reason", "guessing");
    await cli("block", "api", "198.51.100.0/24", "--for", "forever");
    await cli("block", "--all-rules", "192.0.2.1", "--for", "forever");
    await cli("block", "removed", "192.0.2.2", "--for", "forever");
    await cli("override", "api", "192.0.2.3", "--limit", "50", "--for", "forever");
    const file = (await cli("export")).stdout;

    const expected = await importInto(PREVIOUS, file);
    expect(expected.summary).toMatch(/^4 imported, .* 1 failed/);
    expect(await importInto(undefined, file)).toEqual(expected);
  });

  it("for the manual's spreadsheet", async () => {
    const manual = readFileSync(join(ROOT, "docs/reference/dashboard.md"), "utf8");
    const file = /^ip,rule,until,reason\n[^`]+/m.exec(manual)?.[0] ?? "";

    const expected = await importInto(PREVIOUS, file);
    expect(expected.summary).toMatch(/^2 imported, .* 0 failed/);
    expect(await importInto(undefined, file)).toEqual(expected);
  });
});
