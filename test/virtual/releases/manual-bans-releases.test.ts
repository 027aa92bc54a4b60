/** A client's manual and automatic bans through an upgrade and a rollback. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { deploy, HOUR, MINUTE } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";

const rules = { login: { match: false, limit: 3, window: "15m", block_for: "1d" } } as const;

async function startWithAutomaticBan(source: string | undefined) {
  const site = await deploy({ rules, source, env: { ADMIN_TOKEN } });
  const { code, countAllowed } = createFrontEnds(() => site.startIsolate());
  expect(await countAllowed("login", "ann", 4)).toBe(3);

  const isAllowedAfter = async (ms: number, options: object = {}) => {
    await site.advance(ms);
    return (await code("limit", "login", "ann", options)).success;
  };
  return { site, code, isAllowedAfter };
}

describe.skipIf(PREVIOUS === undefined)("beside version 0.11.0", () => {
  it("a rollback keeps a client with both kinds of ban banned until the later end", async () => {
    const { site, code, isAllowedAfter } = await startWithAutomaticBan(undefined);
    await code("block", "login", "ann", "12h");
    await site.redeploy({ source: PREVIOUS });
    expect([await isAllowedAfter(23 * HOUR), await isAllowedAfter(2 * HOUR)]).toEqual([false, true]);
  });

  it("an automatic ban that was replaced there does not return with the upgrade", async () => {
    const { site, code, isAllowedAfter } = await startWithAutomaticBan(PREVIOUS);
    await code("block", "login", "ann", "1h", { replace: true });
    await site.redeploy({ source: undefined });
    expect([await isAllowedAfter(30 * MINUTE), await isAllowedAfter(HOUR)]).toEqual([false, true]);
  });

  it("a manual ban that was stored there outlasts a reset and a larger plan", async () => {
    const { site, code, isAllowedAfter } = await startWithAutomaticBan(PREVIOUS);
    await code("block", "login", "ann", "2d");
    await site.redeployObjects({ source: undefined });
    await code("reset", "login", "ann");
    expect(await isAllowedAfter(47 * HOUR, { limit: 100 })).toBe(false);
    expect(await isAllowedAfter(2 * HOUR)).toBe(true);
  });
});
