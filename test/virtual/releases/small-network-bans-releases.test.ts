/** Bans of a range that is exactly one client: a /64, a /32, or the size of `ipv4_prefix`. */
import { expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { deploy, SECOND } from "../support/deployment.ts";
import { COMMITS, loadRecording } from "./recording.ts";

const rule = { match: false, limit: 100, window: "1m" } as const;
const confirm = { confirm: true };

it.skipIf(PREVIOUS === undefined).each([
  ["a /64", "2001:db8::/64", "2001:db8::1"],
  ["a /32", "203.0.113.9/32", "203.0.113.9"],
])("%s: after a rollback, 0.12.0 lifts the ban by its hash", async (_, range, address) => {
  const site = await deploy({ rules: { login: rule } });
  await site.startIsolate().limiter.block("login", range, "forever", confirm);
  await site.advance(5 * SECOND);
  await site.redeploy({ source: PREVIOUS });

  const { limiter } = site.startIsolate();
  const [ban] = (await limiter.listBlocks()).blocks;
  const { found } = await limiter.unban("login", ban?.hash ?? "", { by: "hash" });
  await site.advance(5 * SECOND);
  const { success } = await limiter.limit("login", address);
  expect({ found, success }).toEqual({ found: true, success: true });
});

it("`unban` lifts the ban of a client under ipv4_prefix", async () => {
  const site = await deploy({ rules: { login: { ...rule, ipv4_prefix: 24 } } });
  const { limiter } = site.startIsolate();
  await limiter.block("login", "203.0.113.0/24", "1h", confirm);
  expect(await limiter.unban("login", "203.0.113.9")).toMatchObject({ success: true });
  await site.advance(5 * SECOND);
  expect(await limiter.limit("login", "203.0.113.9")).toMatchObject({ success: true });
});

it("`unban` removes what 0.4.0 stored for a /32 from the list", async () => {
  const site = await deploy({ rules: { login: rule } });
  await loadRecording(site, {
    name: "single-address-network",
    commit: COMMITS["0.4.0"],
    async write() {
      await site.startIsolate().limiter.block("login", "203.0.113.9/32", "forever", confirm);
      await site.advance(5 * SECOND);
    },
  });
  const { limiter } = site.startIsolate();
  expect((await limiter.listBlocks()).blocks).not.toEqual([]);
  await limiter.unban("login", "203.0.113.9/32", confirm);
  await site.advance(5 * SECOND);
  expect((await limiter.listBlocks()).blocks).toEqual([]);
});
