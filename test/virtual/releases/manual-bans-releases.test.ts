/** A client's manual and automatic bans through an upgrade and a rollback. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { DAY, deploy, HOUR, MINUTE, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";
import { COMMITS, loadRecording } from "./recording.ts";

const rules = { login: { match: false, limit: 3, window: "15m", block_for: "1d" } } as const;

async function start() {
  const site = await deploy({ rules, env: { ADMIN_TOKEN } });
  const { code, countAllowed } = createFrontEnds(() => site.startIsolate());

  /** Bans the client automatically, and then manually. */
  async function banTwice(duration: string, options: object = {}): Promise<void> {
    expect(await countAllowed("login", "ann", 4)).toBe(3);
    await code("block", "login", "ann", duration, options);
  }

  const isAllowedAfter = async (ms: number, options: object = {}) => {
    await site.advance(ms);
    return (await code("limit", "login", "ann", options)).success;
  };
  return { site, code, banTwice, isAllowedAfter };
}

it.skipIf(PREVIOUS === undefined)(
  "a rollback keeps a client with both kinds of ban banned until the later end",
  async () => {
    const { site, banTwice, isAllowedAfter } = await start();
    await banTwice("12h");
    await site.redeploy({ source: PREVIOUS });
    expect([await isAllowedAfter(23 * HOUR), await isAllowedAfter(2 * HOUR)]).toEqual([false, true]);
  },
);

describe.skipIf(PREVIOUS === undefined)("entries of more than 90 days", () => {
  it("last until their end after a rollback, also under another id", async () => {
    const { site, code } = await start();
    await code("block", "login", "ann", "400d");
    await code("block", "login", "198.51.100.0/24", "400d", { network: true });
    await code("override", "login", "bob", 50, "400d");
    await site.advance(MINUTE);
    await site.redeploy({ source: PREVIOUS, rules: { login: { ...rules.login, owners: 4 } } });

    for (const [days, success, limit] of [
      [399, false, 50],
      [2, true, 3],
    ] as const) {
      await site.advance(days * DAY);
      expect(await code("limit", "login", "ann")).toMatchObject({ success });
      expect(await code("limit", "login", "198.51.100.7")).toMatchObject({ success });
      expect(await code("limit", "login", "bob")).toMatchObject({ limit });
    }
  });
});

describe.skipIf(PREVIOUS === undefined)("bans under a rule with a local allowance", () => {
  async function startBans(source: string | undefined) {
    const rules = { api: { match: { path: "/" }, limit: 100, window: "1m" } } as const;
    const site = await deploy({ rules, env: { ADMIN_TOKEN }, source });

    async function ban(ip: string): Promise<void> {
      await site.startIsolate().limiter.block("api", ip, "1d");
      await site.advance(MINUTE);
    }

    /** Expects that exactly these clients are listed, and that a new isolate in another region rejects them. */
    async function expectBanned(ips: readonly string[]): Promise<void> {
      const isolate = site.startIsolate("NRT");
      await isolate.fetch("/", { ip: "192.0.2.1" });
      expect((await isolate.limiter.listBlocks()).blocks).toHaveLength(ips.length);
      await site.advance(SECOND);
      for (const ip of [ANN, BOB, EVE]) {
        expect((await isolate.fetch("/", { ip })).status, ip).toBe(ips.includes(ip) ? 429 : 200);
      }
      await site.advance(MINUTE);
    }

    async function countClaims(): Promise<number> {
      const headers = { Authorization: `Bearer ${ADMIN_TOKEN}` };
      const response = await site.startIsolate().fetch("/_onecount/v1/claims", { headers });
      return (await response.json<{ claims: unknown[] }>()).claims.length;
    }

    return { site, ban, expectBanned, countClaims };
  }
  const [ANN, BOB, EVE] = ["198.51.100.1", "198.51.100.2", "198.51.100.3"] as const;

  it("outlast an upgrade, a rollback and another upgrade", async () => {
    const { site, ban, expectBanned, countClaims } = await startBans(PREVIOUS);
    await ban(ANN);
    await site.redeploy({ source: undefined });
    await ban(BOB);
    expect(await countClaims()).toBe(2);

    await site.redeploy({ source: PREVIOUS });
    await expectBanned([ANN, BOB]);
    await site.startIsolate().limiter.unban("api", ANN);
    await ban(EVE);

    await site.redeploy({ source: undefined });
    await expectBanned([BOB, EVE]);
    expect(await countClaims()).toBe(2);
    const names = site.objects("hub").flatMap(({ storage }) => [...storage.rows.keys()]);
    expect(names.filter((name) => name.startsWith("blocked:"))).toEqual([]);
  });

  it.each([
    ["Workers", PREVIOUS, undefined],
    ["objects", undefined, PREVIOUS],
  ])("apply beside %s of version 0.12.0", async (_, workers, objects) => {
    const { site, ban, expectBanned, countClaims } = await startBans(workers);
    await site.redeployObjects({ source: objects });
    await ban(ANN);
    expect(await countClaims()).toBe(1);
    await expectBanned([ANN]);
  });
});

describe("in a row of version 0.10.0, which has one end for both kinds of ban", () => {
  const commit = COMMITS["0.10.0"];

  it("an automatic ban that was replaced does not return", async () => {
    const { site, banTwice, isAllowedAfter } = await start();
    await loadRecording(site, {
      name: "replaced-automatic-ban",
      commit,
      write: () => banTwice("1h", { replace: true }),
    });
    expect([await isAllowedAfter(30 * MINUTE), await isAllowedAfter(HOUR)]).toEqual([false, true]);
  });

  it("a manual ban outlasts a reset and a larger plan", async () => {
    const { site, code, banTwice, isAllowedAfter } = await start();
    await loadRecording(site, { name: "extended-automatic-ban", commit, write: () => banTwice("2d") });
    await code("reset", "login", "ann");
    expect(await isAllowedAfter(47 * HOUR, { limit: 100 })).toBe(false);
    expect(await isAllowedAfter(2 * HOUR)).toBe(true);
  });
});
