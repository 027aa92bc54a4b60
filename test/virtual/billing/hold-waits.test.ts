/** How long a request waits for quota that other requests only hold. */
import { describe, expect, it } from "vitest";
import { SETUPS, setUpLimiter } from "../support/attempts.ts";
import { deploy, MINUTE, type Rules, SECOND } from "../support/deployment.ts";

const COST = { by: "response-json:usage.total_tokens", max: 8_000 } as const;
/** The default holds of this many requests fill the limit. */
const RUNNING_MAX = 12;

describe.each(SETUPS)("%s", (setup) => {
  async function start(replyMs: number, { fields = {}, others = {}, tokens = 10, isolateCount = 1 } = {}) {
    const site = await deploy({
      rules: {
        ...others,
        tokens: { match: { path: "/" }, limit: 100_000, window: "day", cost: COST, ...fields },
      } as Rules,
      worker(scope) {
        const limiter = setUpLimiter(setup, scope);
        const reply = () =>
          scope.sleep(replyMs).then(() => Response.json({ usage: { total_tokens: tokens } }));
        return { limiter, fetch: limiter.protect(reply, { key: () => "ann" }).fetch };
      },
    });
    const isolates = site.startIsolates(4);

    async function send(_: unknown, index: number) {
      const sentAt = site.now;
      const response = await (isolates[index % isolateCount] ?? isolates[0]).fetch("/");
      await response.text();
      return { status: response.status, seconds: Math.floor((site.now - sentAt) / SECOND) };
    }
    /** Returns the seconds after which requests were rejected. */
    const listRejections = async (length: number): Promise<number[]> =>
      (await Promise.all(Array.from({ length }, send))).flatMap(({ status, seconds }) =>
        status === 200 ? [] : seconds,
      );
    return { site, limiter: isolates[0].limiter, listRejections };
  }

  it.each([
    [10, 1],
    [25, 1],
    [25, 4],
  ])("twenty cheap requests of %i s at %i isolates are allowed", async (seconds, isolateCount) => {
    const { listRejections } = await start(seconds * SECOND, { isolateCount });
    expect(await listRejections(20)).toEqual([]);
  });

  it("the same holds for credits", async () => {
    const { limiter, listRejections } = await start(25 * SECOND, { fields: { limit: 0 } });
    await limiter.topUp("tokens", "ann", 100_000, { carryOver: true });
    expect(await listRejections(20)).toEqual([]);
  });

  it.each([1, 4])(
    "a wait at %i isolates ends after 30 s, and does not count as an outage",
    async (isolateCount) => {
      const { listRejections } = await start(MINUTE, { isolateCount, fields: { on_failure: "open" } });
      const rejections = await listRejections(20);
      expect(rejections).toHaveLength(20 - RUNNING_MAX);
      expect([Math.min(...rejections) >= 30, Math.max(...rejections) <= 32]).toEqual([true, true]);
    },
  );

  it("expensive requests gain nothing by waiting", async () => {
    const { listRejections } = await start(10 * SECOND, { tokens: 8_000, isolateCount: 4 });
    expect(await listRejections(40)).toHaveLength(40 - RUNNING_MAX - 1);
  });

  it("a request that has waited still counts under its other rule", async () => {
    const others = { requests: { match: { path: "/" }, limit: 15, window: "1h" } };
    const { site, listRejections } = await start(25 * SECOND, { others });
    const first = listRejections(15);
    await site.advance(22 * SECOND);
    const later = await listRejections(15);
    expect([...(await first), ...later]).toHaveLength(15);
  });

  it("a call behind waiting requests is rejected after 5 s", async () => {
    const { site, limiter, listRejections } = await start(25 * SECOND);
    const requests = listRejections(20);
    await site.advance(2 * SECOND);
    const sentAt = site.now;
    expect(await limiter.limit("tokens", "ann", { cost: 8_000 })).toMatchObject({ success: false });
    expect(site.now - sentAt).toBeLessThan(7 * SECOND);
    expect(await requests).toEqual([]);
  });

  it("a rule with count keeps 5 s", async () => {
    const { listRejections } = await start(25 * SECOND, { fields: { count: { status: "2xx" } } });
    expect(Math.max(...(await listRejections(20)))).toBeOneOf([5, 6]);
  });

  it.runIf(setup === "embedded")("only 256 requests of a client wait that long", async () => {
    const { listRejections } = await start(MINUTE);
    expect((await listRejections(300)).filter((seconds) => seconds >= 30).length).toBeLessThanOrEqual(256);
  });
});
