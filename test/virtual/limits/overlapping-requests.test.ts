/** Requests that overlap in one isolate never count under each other's keys. */
import { expect, it } from "vitest";
import { deploy } from "../support/deployment.ts";

const RULE = { match: { path: "/*" }, limit: 1, window: "month" } as const;
const ok = () => new Response();

it("overlapping requests keep their own keys under an asynchronous key function", async () => {
  const site = await deploy({
    rules: { api: RULE },
    worker: ({ createLimiter, rules, sleep }) =>
      createLimiter({ rules }).protect(ok, { key: ({ url }: Request) => sleep(10).then(() => url) }),
  });
  const { fetch } = site.startIsolate();
  await fetch("/warm");
  const responses = await Promise.all(["/ann", "/bob", "/cy"].map((path) => fetch(path)));
  expect(responses.map(({ status }) => status)).toEqual([200, 200, 200]);
});

it("a request without a key is not charged to the next request of a new isolate", async () => {
  const site = await deploy({ rules: { api: { ...RULE, key: ["query:key"], missing: "skip" } } });
  const { fetch } = site.startIsolate();
  const responses = await Promise.all([fetch("/"), fetch("/?key=ann")]);
  expect(responses.map(({ status }) => status)).toEqual([200, 200]);
});
