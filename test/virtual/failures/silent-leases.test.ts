/** What `peek` shows while a long lease is at an isolate that has sent nothing for a minute. */
import { expect, it } from "vitest";
import { SECOND } from "../support/deployment.ts";
import {
  CLIENT_IP,
  callApi,
  countLeased,
  deployRule,
  getEngine,
  getStatuses,
} from "../support/single-rule.ts";

const LIMIT = 200;
const SPENT = 14;

/** The owner is in London. A steady client holds a lease at `pop`, where other clients keep the isolate connected. */
async function leaveLease(pop: string) {
  const { site, isolate: reader } = await deployRule(
    { match: { path: "/" }, limit: LIMIT, window: "1d", exact: true },
    { rules: { page: { match: { path: "/page" }, limit: 100, window: "1s" } } },
  );
  await reader.fetch("/");
  const holder = site.startIsolate(pop);
  async function keepBusy(seconds: number) {
    for (let second = 0; second < seconds; second++) {
      await Promise.all([holder.fetch("/page"), site.advance(SECOND)]);
    }
  }
  for (let sent = 1; sent < SPENT; sent++) {
    await holder.fetch("/");
    await keepBusy(10);
  }
  await keepBusy(51);
  expect(countLeased(await getEngine(holder), site.now)).toBeGreaterThan(0);
  const peek = async () => (await reader.limiter.peek("api", CLIENT_IP)).remaining;
  const useUp = async () => (await getStatuses(reader, LIMIT)).filter((status) => status === 200).length;
  return { site, reader, holder, peek, useUp };
}

it("after an eviction, `peek` and an inspection show the quota that requests can get", async () => {
  const { reader, holder, peek, useUp } = await leaveLease("CDG");
  holder.evict();
  const remaining = await peek();
  expect(await callApi(reader, "inspect", { rule: "api", key: CLIENT_IP })).toMatchObject({
    decision: { remaining },
  });
  expect(remaining).toBe(await useUp());
});

it.each(["CDG", "NRT"])("the lease of a running isolate in %s does not count as spent", async (pop) => {
  const { peek, useUp } = await leaveLease(pop);
  expect(await peek()).toBe(LIMIT - SPENT);
  expect(await useUp()).toBe(LIMIT - SPENT);
});

it("a `peek` that does not reach the isolate costs the client nothing", async () => {
  const { site, peek, useUp } = await leaveLease("CDG");
  const heal = site.network.fail({ from: "owner", to: "hub" });
  await peek();
  heal();
  expect(await useUp()).toBe(LIMIT - SPENT);
});
