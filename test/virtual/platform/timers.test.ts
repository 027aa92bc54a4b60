/** Three long-lived uses of the limiter. None of them may set timers without end. */
import { expect, it, vi } from "vitest";
import { deployChat } from "../support/chat-room.ts";
import { type Deployment, deploy, HOUR, type Scope, SECOND } from "../support/deployment.ts";

const SECONDS = 90;
const rules = { site: { match: { path: "/**" }, limit: 100, window: "1h" } } as const;

/** The limiter sets one timer a second while it is connected to its hub, which is for 28 s after a request, and a few to close. */
const TIMERS_PER_CONNECTION = 40;

/** Returns a function that counts the timers that isolates and objects have set since. */
function watchTimers({ platform }: Deployment<unknown>): () => number {
  const { mock } = vi.spyOn(platform.clock, "setTimeout");
  return () => mock.calls.length;
}

it("an idle isolate stops setting timers, and ends its work before it is cancelled", async () => {
  const site = await deploy({ rules });
  const countTimers = watchTimers(site);
  const isolate = site.startIsolate();
  expect((await isolate.fetch()).status).toBe(200);
  await site.advance(45 * SECOND);
  const timers = countTimers();
  expect(timers).toBeGreaterThan(0);
  expect(timers).toBeLessThan(TIMERS_PER_CONNECTION);
  await site.advance(HOUR);
  expect([countTimers(), isolate.cancelledInvocations]).toEqual([timers, 0]);
});

it("a host's event stream delivers every event", async () => {
  const events = Array.from({ length: SECONDS }, (_, index) => `data: ${index + 1}\n\n`);
  const worker = ({ createLimiter, sleep }: Scope) => {
    async function start(controller: ReadableStreamDefaultController): Promise<void> {
      for (const event of events) {
        await sleep(SECOND);
        controller.enqueue(new TextEncoder().encode(event));
      }
      controller.close();
    }
    const headers = { "Content-Type": "text/event-stream" };
    return createLimiter({ rules }).protect(() => new Response(new ReadableStream({ start }), { headers }));
  };
  const site = await deploy({ worker });
  const countTimers = watchTimers(site);
  expect(await (await site.startIsolate().fetch()).text()).toBe(events.join(""));
  expect(countTimers()).toBeLessThan(SECONDS + TIMERS_PER_CONNECTION);
});

it("a limiter in a Durable Object decides every message", async () => {
  const site = await deployChat({ messages: { limit: 10_000, window: "1h", threshold: 1 } });
  const countTimers = watchTimers(site);
  const isolate = site.startIsolate();
  // A busy start, a pause in which the connection to the hub ends by itself, and a steady rest.
  const pauses = [...Array(10).fill(1), 35, ...Array(SECONDS - 45).fill(1)];
  for (const seconds of pauses) {
    expect(await isolate.run(({ inObject }) => inObject("messages"))).toMatchObject({
      success: true,
      source: expect.stringMatching(/local|owner/),
    });
    await site.advance(seconds * SECOND);
  }
  // A message that waits for its owner polls about 15 times during the round trip.
  expect(countTimers()).toBeLessThan(4 * TIMERS_PER_CONNECTION + 15 * pauses.length);
  await site.advance(45 * SECOND);
  expect(site.objects().filter(({ isAwake }) => isAwake)).toHaveLength(0);
});

it("a request does not poll for the reply to its own call", async () => {
  const site = await deploy({ rules: { site: { ...rules.site, exact: true } } });
  const isolate = site.startIsolate();
  await isolate.fetch();
  site.network.slow({ to: "owner" }, 150);
  const countTimers = watchTimers(site);
  await isolate.fetch();
  expect(countTimers()).toBeLessThan(10);
});
