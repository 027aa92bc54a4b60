/** The HTTP API in a new project: the packed package, the plug-in `api` alone, and the operator commands. */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { expect, inject, it, onTestFinished, vi } from "vitest";
import { buildConfig, createProject, run } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const [ADMIN_TOKEN, COUNT_TOKEN] = ["admin-0123456789abcdef", "count-0123456789abcdef"];
const RULES = { mail: { match: false, limit: 2, window: "30d", deadline: "10s" } };

it.each(["onecount/core", "onecount"])(
  "the HTTP API and the unblock command work with %s, without the dashboard",
  async (entry) => {
    const folder = createProject(`http-api-${entry.length}`, {
      "src/index.ts": `
      import { createLimiter } from "${entry}";
      import { api } from "onecount/api";
      export { KeyOwner } from "${entry}";
      export default createLimiter({ plugins: [api] }).protect({ fetch: () => new Response("Hello") });`,
      "wrangler.jsonc": buildConfig("site", {
        vars: { RULES, ADMIN_TOKEN, COUNT_TOKEN, COUNT_TOKEN_RULES: ["mail"] },
      }),
    });
    const worker = await startInWorkerd(folder);
    onTestFinished(() => worker.stop());
    const url = `${worker.url}/_onecount`;
    const headers = { Authorization: `Bearer ${COUNT_TOKEN}` };
    const isAllowed = async (): Promise<boolean> => {
      const response = await fetch(`${url}/v1/limit`, {
        method: "POST",
        headers,
        body: '{"rule":"mail","key":"ann"}',
      });
      return JSON.parse(await response.text()).decision.success;
    };

    expect([await isAllowed(), await isAllowed(), await isAllowed()]).toEqual([true, true, false]);
    expect((await fetch(`${url}/live/`)).status).toBe(404);
    const shipped = readFileSync(
      createRequire(join(folder, "package.json")).resolve("onecount/openapi.json"),
      "utf8",
    );
    expect(await (await fetch(`${url}/v1/openapi.json`, { headers })).json()).toEqual(JSON.parse(shipped));

    const command = [`ONECOUNT_TOKEN=${ADMIN_TOKEN}`, join(inject("projects"), "node_modules/.bin/onecount")];
    const { code, stdout, stderr } = await run(
      folder,
      "env",
      ...command,
      "unblock",
      "mail",
      "ann",
      "--url",
      url,
    );
    expect([code, stderr, stdout]).toEqual([0, "", expect.stringContaining("The client is unblocked")]);
    await vi.waitUntil(isAllowed, { timeout: 60_000, interval: 200 });
  },
);
