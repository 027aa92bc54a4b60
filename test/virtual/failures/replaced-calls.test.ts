/** A second request replaces the lease request of the first, and the replaced call ends late or never. */
import { expect, it, onTestFinished, vi } from "vitest";
import { SECOND } from "../support/deployment.ts";
import { Invocation } from "../support/invocation.ts";
import { deployRule } from "../support/single-rule.ts";

async function sendPair(firstDelayMs: number) {
  const { site, isolate } = await deployRule({ limit: 100, exact: true });
  // Only an isolate that knows its owner to be distant replaces calls.
  site.network.slow({ to: "owner" }, 100);
  await isolate.fetch();
  await isolate.fetch();
  site.network.slow({ to: "owner", times: 1 }, firstDelayMs);
  const since = site.now;
  const responses = await Promise.all([isolate.fetch(), isolate.fetch()]);
  expect(responses.map(({ status }) => status)).toEqual([200, 200]);
  return { site, waitedMs: site.now - since };
}

it("a request does not wait for its replaced call", async () => {
  expect((await sendPair(Number.POSITIVE_INFINITY)).waitedMs).toBeLessThanOrEqual(200);
});

it("the late reply to a replaced call starts no background work", async () => {
  const { site } = await sendPair(5 * SECOND);
  await site.advance(4 * SECOND);
  const waitUntil = vi.spyOn(Invocation.prototype, "waitUntil");
  onTestFinished(() => waitUntil.mockRestore());
  await site.advance(2 * SECOND);
  expect(waitUntil).not.toHaveBeenCalled();
});
