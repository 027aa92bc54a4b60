/** Site-wide bans from code, next to version 0.12.0. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { HOUR, SECOND } from "../support/deployment.ts";
import { deployTrap, getAddress, importBans, range, visit } from "../support/trap.ts";

const source = PREVIOUS;
const constants = { NETWORK_BANS_MAX: 5, BANS_PER_ROW: 3 };

describe.skipIf(source === undefined)("beside version 0.12.0", () => {
  it("isolates of both versions apply each other's changes, with hubs of either version", async () => {
    const site = await deployTrap({ source, constants });
    const old = site.startIsolate();
    await visit(old, "/trap", 99);
    await site.redeployWorkers({ source: undefined });
    const current = site.startIsolate();
    for (const objects of [undefined, source, undefined]) {
      await site.redeployObjects({ source: objects });
      for (const [one, other] of [
        [old, current],
        [current, old],
      ] as const) {
        await site.advance(5 * SECOND);
        expect(await visit(other, "/api/items", 0, 99)).toEqual([200, 429]);
        await visit(one, "/trap", 0);
        await site.advance(SECOND);
        expect(await visit(other, "/api/items", 0, 99)).toEqual([429, 429]);
        await one.limiter.unban("*", getAddress(0));
      }
    }
  });

  it("a rollback keeps the bans from code and the imported ones", async () => {
    const site = await deployTrap({ constants });
    await visit(site.startIsolate(), "/trap", ...range(0, 7));
    await importBans(site.startIsolate(), range(7, 5));
    const expectBannedFrom = async (first: number): Promise<void> => {
      await site.advance(HOUR);
      for (const pop of site.startIsolates(4)) {
        expect(await visit(pop, "/api/items", ...range(0, 12))).toEqual(
          range(0, 12).map((client) => (client < first ? 200 : 429)),
        );
        expect((await pop.limiter.listBlocks()).blocks).toHaveLength(12 - first);
      }
    };
    await site.redeploy({ source });
    await expectBannedFrom(2);
    const { limiter } = site.startIsolate();
    await limiter.unban("*", getAddress(2));
    await expectBannedFrom(3);
    await site.redeploy({ source: undefined });
    await site.startIsolate().limiter.unban("*", getAddress(3));
    await expectBannedFrom(4);
  });
});
