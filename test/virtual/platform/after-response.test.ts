/** Cloudflare cancels background work 30 s after the response, even if the limiter began that work much later. */
import { expect, it } from "vitest";
import { deploy, MINUTE, type Scope, SECOND } from "../support/deployment.ts";

function worker({ createLimiter, load, sleep }: Scope) {
  const quota = { match: false, limit: 100_000, window: "month", usage: true } as const;
  const limiter = createLimiter({ rules: { calls: quota, priced: quota }, plugins: [load("api").api] });
  const routes = {
    calls: limiter.protect((request: Request, _env: unknown, ctx: ExecutionContext) => {
      ctx.waitUntil(sleep(10 * SECOND).then(() => limiter.limit("calls", "ann", { request })));
      return new Response(null, { status: 202 });
    }),
    priced: limiter.protect(() => new Response("ok"), "priced", {
      key: () => "ann",
      costAfter: () => sleep(20 * SECOND).then(() => 1),
    }),
    stream: limiter.protect((request: Request) => {
      async function start(controller: ReadableStreamDefaultController): Promise<void> {
        for (let event = 0; event < 180; event++) {
          await sleep(SECOND).then(() => limiter.limit("calls", "ann", { request }));
        }
        controller.close();
      }
      return new Response(new ReadableStream({ start }));
    }),
  };
  const fetch = (request: Request, env: never, ctx: ExecutionContext) =>
    routes[new URL(request.url).pathname.slice(1) as keyof typeof routes].fetch(request, env, ctx);
  return { limiter, fetch };
}

it.each([
  ["calls under waitUntil", "calls"],
  ["costs from a slow costAfter", "priced"],
] as const)("%s are counted and billed exactly", async (_, rule) => {
  const site = await deploy({ worker });
  let cancelled = 0;
  for (const requests of [12, 20, 35, 50, 70]) {
    const isolate = site.startIsolate();
    for (let sent = 0; sent < requests; sent++) {
      await Promise.all([isolate.fetch(`/${rule}`), site.advance(SECOND)]);
    }
    await site.advance(2 * MINUTE);
    cancelled += isolate.cancelledInvocations;
  }
  await site.advance(30 * MINUTE);
  const { limiter } = site.startIsolate();
  const counted = 100_000 - (await limiter.peek(rule, "ann")).remaining;
  const billed = (await limiter.usage(rule, "ann")).allowed;
  expect({ cancelled, counted, billed }).toEqual({ cancelled: 0, counted: 187, billed: 187 });
});

it("the calls of a long stream share long hub connections", async () => {
  const site = await deploy({ worker });
  await (await site.startIsolate().fetch("/stream")).text();
  expect(site.platform.takeMeter().hub.connections).toBeLessThan(20);
});

it.each([1, 14, 22, 26])(
  "usage from second %i of the background work is billed in time if the hub never replies",
  async (second) => {
    const site = await deploy({
      rules: {
        api: { match: { path: "/**" }, key: ["header:x-user"], limit: 100, window: "1m", usage: true },
      },
    });
    site.network.cut({ to: "hub" });
    const isolate = site.startIsolate();
    const send = () => isolate.fetch("/", { headers: { "x-user": "ann" } });
    await Promise.all([send(), site.advance(second * SECOND)]);
    await send();
    await site.advance(2 * MINUTE);
    const cancelled = isolate.cancelledInvocations;
    isolate.evict();
    site.network.heal();
    await site.advance(30 * MINUTE);
    const billed = (await site.startIsolate().limiter.usage("api", "ann")).allowed;
    expect({ cancelled, billed }).toEqual({ cancelled: 0, billed: 2 });
  },
);
