/** `used`, warning levels, `key_display`, `usage` by day and `forget`, next to version 0.12.0. */
import { describe, expect, it } from "vitest";
import type { QuotaWarning } from "../../../presets/library.ts";
import { PREVIOUS } from "../../previous-release.ts";
import { deploy, MINUTE } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";
import { COMMITS, loadRecording } from "./recording.ts";

const quota = { match: false, limit: 1_000, limits: { pro: 10_000 }, window: "month", usage: true } as const;
const rules = { user: quota, team: { ...quota, warn_at: [0.5, 0.8, 1], key_display: "plain" } } as const;

async function start(workers: string | undefined, objects: string | undefined) {
  const warnings: QuotaWarning[] = [];
  const env = {
    ADMIN_TOKEN,
    WARN_QUEUE: { send: async (warning: QuotaWarning) => void warnings.push(warning) },
  };
  const site = await deploy({ rules, env, source: workers });
  await site.redeployObjects({ source: objects });
  return { site, warnings, ...createFrontEnds(() => site.startIsolate()) };
}

describe.skipIf(PREVIOUS === undefined)("beside 0.12.0", () => {
  it("its objects report `used`, warnings and usage by month", async () => {
    const { site, code, warnings } = await start(undefined, PREVIOUS);
    await code("limit", "team", "42", { cost: 3_400, plan: "pro" });
    const rejected = await code("limit", "team", "42");
    expect([rejected.success, rejected.used]).toEqual([false, 3_400]);
    expect(await code("peek", "team", "42")).toMatchObject({ used: 3_400, limit: 1_000 });

    await site.advance(2 * MINUTE);
    expect(warnings.at(-1)).toMatchObject({ key: "key=42", used: 3_400, level: 1 });
    expect(await code("usage", "team", "42", { by: "month" })).toMatchObject({
      breakdown: [{ allowed: 3_400 }],
    });
  });

  it("its objects erase one rule's customer, and keep credits from an erasure without a rule", async () => {
    const { code, api } = await start(undefined, PREVIOUS);
    await code("topUp", "team", "42", 500, { carryOver: true });
    await code("limit", "user", "42");
    expect(await api("forget", { rule: "*", key: "42" })).toMatchObject({ status: 400 });
    expect(await code("forget", "user", "42")).toMatchObject({ complete: true });
    expect([await code("peek", "user", "42"), await code("peek", "team", "42")]).toMatchObject([
      { used: 0 },
      { credits: 500 },
    ]);
  });

  it("a rollback and another upgrade keep the counter, and repeat no warning", async () => {
    const { site, code, warnings } = await start(undefined, undefined);
    await code("limit", "team", "42", { cost: 600 });

    await site.redeploy({ source: PREVIOUS });
    expect(await code("limit", "team", "42", { cost: 100 })).toMatchObject({ remaining: 300 });
    await site.redeploy({ source: undefined });
    expect(await code("limit", "team", "42", { cost: 100 })).toMatchObject({ used: 800 });

    await site.advance(MINUTE);
    expect(warnings.map(({ level }) => level)).toEqual([0.5, 0.8]);
  });
});

it("a warning that version 0.10.0 has stored without its level is not repeated", async () => {
  const { site, code, warnings } = await start(undefined, undefined);
  await loadRecording(site, {
    name: "warning-without-level",
    commit: COMMITS["0.10.0"],
    async write() {
      await site.redeploy({ rules: { team: { ...quota, warn_at: 0.5 } } });
      await code("limit", "team", "42", { cost: 600 });
      await site.advance(MINUTE);
      expect(warnings).toHaveLength(1);
    },
  });

  await code("limit", "team", "42", { cost: 100 });
  expect(await code("limit", "team", "42", { cost: 100 })).toMatchObject({ used: 800 });
  await site.advance(MINUTE);
  expect(warnings.map(({ level }) => level)).toEqual([0.8]);
});
