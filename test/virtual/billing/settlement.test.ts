/** What `costAfter` receives and charges, and which responses have to state a cost. */
import { expect, it } from "vitest";
import type { SmallBody } from "../../../worker/http/small-body.ts";
import { MINUTE } from "../support/deployment.ts";
import { CLIENT_IP, deployRule } from "../support/single-rule.ts";

const RULE = { limit: 100, cost: 10 };

async function start(rule: object, respond: () => Response, options: object = {}) {
  const { site, isolate } = await deployRule(rule, {
    worker: ({ createLimiter, rules }) => {
      const limiter = createLimiter({ rules });
      return { limiter, ...limiter.protect(respond, options) };
    },
  });
  const getRemaining = async () => {
    await site.advance(MINUTE);
    return (await isolate.limiter.peek("api", CLIENT_IP)).remaining;
  };
  return { site, isolate, getRemaining };
}

it("costAfter can charge less than the reservation once it has read the whole body", async () => {
  const costAfter = async (_response: Response, _request: Request, { body }: { body: SmallBody }) =>
    Number(await body.text());
  const { isolate, getRemaining } = await start(RULE, () => new Response("3"), { costAfter });
  expect(await (await isolate.fetch()).text()).toBe("3");
  expect(await getRemaining()).toBe(97);
});

it("costAfter cannot consume the client's response", async () => {
  const costAfter = async (response: Response) => 1 + (await response.text()).length;
  const { isolate, getRemaining } = await start(RULE, () => new Response("hello"), { costAfter });
  expect(await (await isolate.fetch()).text()).toBe("hello");
  expect(await getRemaining()).toBe(99);
});

it.each([
  ["GET", 1],
  ["OPTIONS", 0],
])("a response to %s without its cost causes %i warnings", async (method, warnings) => {
  const rule = { limit: 100, cost: { by: "response-header:x-tokens", hold: 10, max: 50 } };
  const { site, isolate } = await start(rule, () => new Response("ok"));
  await (await isolate.fetch("/", { method })).text();
  expect(site.lines.filter(({ level }) => level === "warn")).toHaveLength(warnings);
});

it("an ordinary request without a reservation logs nothing, even if its handler throws", async () => {
  const { site, isolate, getRemaining } = await start({ limit: 1_000 }, () => {
    throw new Error("broken");
  });
  await expect(isolate.fetch()).rejects.toThrow("broken");
  expect(await getRemaining()).toBe(999);
  expect(site.lines.filter(({ level }) => level === "warn" || level === "error")).toEqual([]);
});

it("a handler's error on a path without a rule is no fault of the limiter", async () => {
  const { site, isolate } = await start({ match: { path: "/api" } }, () => {
    throw new Error("broken");
  });
  await expect(isolate.fetch("/other")).rejects.toThrow("broken");
  expect(site.logs("limiter-fault")).toEqual([]);
});
