/** A client's manual and automatic bans through an upgrade and a rollback. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { deploy, HOUR, MINUTE } from "../support/deployment.ts";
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
