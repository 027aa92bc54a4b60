/** A ban also rejects the requests that are waiting when it begins. */
import { describe, expect, it } from "vitest";
import { deploy, MINUTE, SECOND } from "../support/deployment.ts";

const [BANNED, BYSTANDER] = ["198.51.100.7", "203.0.113.7"];

async function start() {
  const site = await deploy({
    worker({ createLimiter, sleep }) {
      const limiter = createLimiter({
        rules: {
          queue: { match: { path: "/queue" }, limit: 1, window: "5s", over: "wait", wait_max: "1m" },
          slots: { match: { path: "/slots" }, algorithm: "concurrent", limit: 1, hold_max: "1h" },
        },
      });
      return {
        limiter,
        fetch: limiter.protect(() => sleep(4 * SECOND).then(() => new Response(null))).fetch,
      };
    },
  });
  return { site, isolate: site.startIsolate() };
}

describe.each([
  ["a rule's ban", undefined, BANNED],
  ["a network's ban", undefined, "198.51.100.0/24"],
  ["a site-wide ban", "*", BANNED],
] as const)("%s", (_, scope, key) => {
  it.each([
    ["queue", 7],
    ["slots", 1],
  ] as const)("rejects the requests that wait under %s, but no bystander", async (rule, count) => {
    const { site, isolate } = await start();
    const send = (ip: string) =>
      Promise.all(
        Array.from({ length: 1 + count }, async () => (await isolate.fetch(`/${rule}`, { ip })).status),
      );
    const [banned, bystander] = [send(BANNED), send(BYSTANDER)];
    await site.advance(2 * SECOND);
    await isolate.limiter.block(scope ?? rule, key, "1d", { confirm: true });
    expect((await banned).sort()).toEqual([200, ...Array(count).fill(429)]);
    expect(await bystander).toEqual(Array(1 + count).fill(200));
  });

  it("rejects a waiting reservation, which then holds no slot", async () => {
    const {
      site,
      isolate: { limiter },
    } = await start();
    const { receipt } = await limiter.reserve("slots", BANNED);
    const waiting = limiter.reserve("slots", BANNED, { wait: "20s" });
    await site.advance(SECOND);
    await limiter.block(scope ?? "slots", key, "1m", { confirm: true });
    await limiter.settle(receipt as string);
    expect(await waiting).toMatchObject({ success: false, reason: "blocked" });
    await site.advance(2 * MINUTE);
    expect(await limiter.peek("slots", BANNED)).toMatchObject({ remaining: 1 });
  });
});
