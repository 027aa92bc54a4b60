/** A report can leave while a handler is running, before a call replaces the decision of its request. */
import { describe, expect, it } from "vitest";
import { deploy, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN } from "../support/front-ends.ts";
import { StatusPage } from "../support/status-page.ts";

describe("a slow handler under an open dashboard", () => {
  async function start(path: `/${string}`) {
    const site = await deploy({
      env: { ADMIN_TOKEN },
      worker: ({ createLimiter, load, sleep }) => {
        const rules = {
          site: { match: { path }, limit: 1_000, window: "1h" },
          quota: { match: false, limit: 50, window: "month", exact: true },
        } as const;
        const limiter = createLimiter({ rules, plugins: [load("dashboard").dashboard] });
        return limiter.protect(async (request: Request) => {
          await sleep(Number(new URL(request.url).searchParams.get("ms")));
          await limiter.limit("quota", "acme", { request });
          return new Response("ok");
        });
      },
    });
    const page = new StatusPage(site);
    await page.connect();
    await site.advance(5 * SECOND);

    const countRequests = (): number =>
      [...page.state.counts.values()]
        .flatMap(({ pops }) =>
          pops.flatMap(({ rules, unlimited }) => [unlimited, ...Object.values(rules).flat()]),
        )
        .reduce((sum, count) => sum + count, 0);
    return { site, isolate: site.startIsolate(), countRequests };
  }

  it.each([
    ["a rule", "/*"],
    ["no rule", "/other"],
  ] as const)("is counted once if it calls the limiter after 1.5 s, and matches %s", async (_, path) => {
    const { site, isolate, countRequests } = await start(path);
    const responses = [];
    for (let sent = 0; sent < 10; sent += 1) {
      responses.push(isolate.fetch("/?ms=1500"));
      await site.advance(250);
    }
    await Promise.all([...responses, site.advance(5 * SECOND)]);
    expect(countRequests()).toBe(10);
  });

  it.each([
    ["after ten seconds", 0, 13],
    ["before the isolate's connection ends", 24, 6],
  ])("is counted %s if it is still running", async (_, startSeconds, waitSeconds) => {
    const { site, isolate, countRequests } = await start("/*");
    await Promise.all([isolate.fetch("/?ms=0"), site.advance(startSeconds * SECOND)]);
    const response = isolate.fetch("/?ms=60000");
    await site.advance(waitSeconds * SECOND);
    expect(countRequests()).toBe(2);
    await response;
  });
});
