/** After a new secret, version 0.11.0 copied an account instead of moving it. Both addresses then hold its count and its top-up. */
import { expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { deploy, HOUR, MINUTE } from "../support/deployment.ts";
import { COMMITS, loadRecording } from "./recording.ts";

const api = { match: false, limit: 100, window: "month" } as const;
const [FIRST, SECOND] = ["first", "second"].map((name) => `the ${name} secret of this test`);

/**
 * Each customer has a top-up of 50 and 20 credits, and has used 30 under the first secret.
 * Under the second one, Ann has used 5 more, and Bob has bought 7 more. Eve has not returned.
 */
async function start() {
  const site = await deploy({ rules: { api }, env: { KEY_SECRET: FIRST }, start: "2027-03-10T10:00Z" });
  const rotated = { env: { KEY_SECRET: SECOND, KEY_SECRET_PREVIOUS: FIRST } };
  await loadRecording(site, {
    name: "copied-accounts",
    commit: COMMITS["0.11.0"],
    async write() {
      const before = site.startIsolate().limiter;
      for (const key of ["ann", "bob", "eve"]) {
        await before.topUp("api", key, 50, { idempotencyKey: "top-up" });
        await before.topUp("api", key, 20, { carryOver: true, idempotencyKey: "credits" });
        await before.limit("api", key, { cost: 30 });
      }
      await site.advance(HOUR);

      await site.redeploy(rotated);
      const after = site.startIsolate().limiter;
      await after.limit("api", "ann", { cost: 5 });
      await after.topUp("api", "bob", 7);
      await site.advance(HOUR);
    },
  });
  await site.redeploy(rotated);

  async function expectAccounts(): Promise<void> {
    const { limiter } = site.startIsolate();
    for (const [key, used, remaining] of [
      ["ann", 35, 135],
      ["bob", 30, 147],
      ["eve", 30, 140],
    ] as const) {
      expect(await limiter.peek("api", key), key).toMatchObject({ used, remaining, credits: 20 });
      const repeat = await limiter.topUp("api", key, 50, { idempotencyKey: "top-up" });
      expect(repeat, key).toMatchObject({ duplicate: true, remaining });
    }
    await site.advance(MINUTE);
  }
  return { site, expectAccounts };
}

it("the recording has the notes of a copy", async () => {
  const { site } = await start();
  const rows = site.objects("owner").flatMap(({ storage }) => [...storage.rows.values()]);
  const text = rows.map((row) => (row instanceof Uint8Array ? Buffer.from(row).toString() : "")).join();
  for (const note of ["adopted-count", "adopted-top-up", "adopted-sum"]) {
    expect(text).toContain(note);
  }
});

const EDIT = ["an edit", { rules: { api: { ...api, owners: 2 } } }] as const;
const UNDOS = [
  ["the first secret returns", { env: { KEY_SECRET: FIRST, KEY_SECRET_PREVIOUS: SECOND } }],
  ["a rollback", { source: PREVIOUS }],
] as const;

it.each([EDIT, ...UNDOS])("each count and purchase exists once, before and after %s", async (_, change) => {
  const { site, expectAccounts } = await start();
  await expectAccounts();
  await site.redeploy(change);
  await expectAccounts();
});

it.each(UNDOS)("each exists once if the customers return only after %s", async (_, change) => {
  const { site, expectAccounts } = await start();
  await site.redeploy(change);
  await expectAccounts();
});
