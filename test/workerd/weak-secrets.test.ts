/** Secrets that are easy to guess, and tokens that grant more than their name says. */
import { env } from "cloudflare:workers";
import { describe, expect, it } from "vitest";
import type { Env } from "../../platform/env.ts";
import { Tokens } from "../../plugins/api/auth/tokens.ts";
import { ConfigLoader } from "../../worker/engine/config/config-loader.ts";
import { captureLog } from "./black-box.ts";

const TOKEN = "0123456789abcdef";
const OTHER_TOKEN = "fedcba9876543210";

describe.each([
  ["variables", (value: string) => value],
  ["the Secrets Store", (value: string) => ({ get: async () => value })],
])("with secrets in %s", (_source, bind) => {
  /** Starts an isolate, makes two API calls' reads, and returns the logged problems. */
  async function listProblems(secrets: Record<string, string>): Promise<unknown[]> {
    const lines = captureLog("warn");
    const all = Object.entries({ KEY_SECRET: crypto.randomUUID(), ADMIN_TOKEN: TOKEN, ...secrets });
    const bound = Object.fromEntries(all.map(([name, value]) => [name, bind(value)]));
    const bindings = { ...env, ...bound } as unknown as Env;
    await new ConfigLoader({ hasApi: true }).for(bindings);
    const tokens = new Tokens();
    await tokens.readAll(bindings);
    await tokens.readAll(bindings);
    expect(JSON.stringify(lines)).not.toContain(TOKEN);
    return lines.flatMap(({ event, problems }) => (event === "weak-secret" ? problems : []));
  }

  it.each([
    [{ KEY_SECRET: "x" }, /^KEY_SECRET has fewer than 16 characters/],
    [{ VIEW_TOKEN: "x" }, /^VIEW_TOKEN has fewer than 16 characters/],
    [{ VIEW_TOKEN: TOKEN }, /^VIEW_TOKEN equals ADMIN_TOKEN/],
    [{ COUNT_TOKEN_NEXT: ` ${TOKEN}\n` }, /^COUNT_TOKEN_NEXT equals ADMIN_TOKEN/],
    [{ VIEW_TOKEN: OTHER_TOKEN, COUNT_TOKEN: OTHER_TOKEN }, /^COUNT_TOKEN equals VIEW_TOKEN/],
  ])("reports %j once", async (secrets, problem) => {
    expect(await listProblems(secrets)).toEqual([expect.stringMatching(problem)]);
  });

  it("accepts the last step of a rotation, in which a token equals its successor", async () => {
    expect(await listProblems({ ADMIN_TOKEN_NEXT: TOKEN, VIEW_TOKEN: OTHER_TOKEN })).toEqual([]);
  });
});
