/** `used`, warning levels, `key_display`, `usage` by day and `forget`, next to version 0.10.0. */
import { describe, expect, it } from "vitest";
import type { QuotaWarning } from "../../../presets/library.ts";
import { PREVIOUS } from "../../previous-release.ts";
import { deploy, MINUTE } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";

const quota = { match: false, limit: 1_000, limits: { pro: 10_000 }, window: "month", usage: true } as const;
const oldRules = { user: quota, team: { ...quota, warn_at: 0.5 } };
const rules = { user: quota, team: { ...quota, warn_at: [0.5, 0.8, 1], key_display: "plain" } } as const;

async function start(workers: string | undefined, objects: string | undefined) {
  const warnings: QuotaWarning[] = [];
  const env = {
    ADMIN_TOKEN,
    WARN_QUEUE: { send: async (warning: QuotaWarning) => void warnings.push(warning) },
  };
  const site = await deploy({ rules: workers === undefined ? rules : oldRules, env, source: workers });
  await site.redeployObjects({ source: objects });
  return { site, warnings, ...createFrontEnds(() => site.startIsolate()) };
}

describe.skipIf(PREVIOUS === undefined)("beside 0.10.0", () => {
  it("its objects give a right `used` or none, and the lowest warning level", async () => {
    const { site, code, warnings } = await start(undefined, PREVIOUS);
    await code("limit", "team", "42", { cost: 3_400, plan: "pro" });
    const rejected = await code("limit", "team", "42");
    expect([rejected.success, rejected.used]).toEqual([false, undefined]);
    expect(await code("peek", "team", "42")).toMatchObject({ used: 3_400, limit: 1_000 });

    await site.advance(2 * MINUTE);
    expect(warnings).toMatchObject([{ key: "key=42", used: 3_400 }]);
    expect(await code("usage", "team", "42", { by: "month" })).toMatchObject({
      breakdown: [{ allowed: 3_400 }],
    });
  });

  it("its objects erase one rule's customer, and keep credits from an erasure without a rule", async () => {
    const { code, api } = await start(undefined, PREVIOUS);
    await code("topUp", "team", "42", 500, { carryOver: true });
    await code("limit", "user", "42");
    expect(await api("forget", { key: "42" })).toMatchObject({ status: 400 });
    expect(await code("forget", "user", "42")).toMatchObject({ complete: true });
    expect([await code("peek", "user", "42"), await code("peek", "team", "42")]).toMatchObject([
      { used: 0 },
      { credits: 500 },
    ]);
  });

  it("its Worker refuses to forget under one rule, and to report by day", async () => {
    const { code, client } = await start(PREVIOUS, undefined);
    await code("topUp", "team", "42", 500, { carryOver: true });
    expect(await client.forget("user", "42")).toMatchObject({
      kind: "failed",
      reason: "bad-request",
      message: expect.stringContaining("rule"),
    });
    expect(await code("usage", "team", "42", { by: "day" })).toMatchObject({ code: "invalid-argument" });
    expect(await code("peek", "team", "42")).toMatchObject({ credits: 500 });
  });

  it("a rollback and another upgrade keep the counter, and do not repeat the lowest level", async () => {
    const { site, code, warnings } = await start(undefined, undefined);
    await code("limit", "team", "42", { cost: 600 });

    await site.redeploy({ source: PREVIOUS, rules: oldRules });
    expect(await code("limit", "team", "42", { cost: 100 })).toMatchObject({ remaining: 300 });
    await site.redeploy({ source: undefined, rules });
    expect(await code("limit", "team", "42", { cost: 100 })).toMatchObject({ used: 800 });

    await site.advance(MINUTE);
    expect(warnings.map(({ level }) => level)).toEqual([0.5, 0.8]);
  });
});
