/** A shared owner keeps only some accounts in memory. It may evict one while a command for that client waits for the isolates' reports. */
import { join } from "node:path";
import { expect, it } from "vitest";
import { overrideConstants } from "../../loadtest/cluster/bundle.ts";
import { ROOT } from "../../scripts/entries.ts";
import { startWorkers } from "./workers.ts";

const LIBRARY = JSON.stringify(join(ROOT, "presets/core.ts"));
const code = `
  import { createLimiter } from ${LIBRARY};
  export { KeyOwner, RegionHub } from ${LIBRARY};
  const limiter = createLimiter({
    rules: { api: { limit: 10, window: "366d", algorithm: "fixed-window", owners: 1, deadline: "10s" } },
  });
  export default {
    async fetch(request) {
      const [method, ...args] = await request.json();
      return Response.json(await limiter[method]("api", ...args));
    },
  };`;

const replaced = new Set<string>();
const { site = "" } = await startWorkers(
  { site: { code, variables: { KEY_SECRET: "of a test" } } },
  { plugins: [overrideConstants({ ACCOUNTS_MAX: 1 }, replaced)] },
);

const call = async (...args: unknown[]): Promise<unknown> =>
  (await fetch(site, { method: "POST", body: JSON.stringify(args) })).json();

let newClients = 0;

/** Sends requests of new clients until the call has returned. Each of them evicts the previous account. */
async function callAmidNewClients(...args: unknown[]): Promise<unknown> {
  let isPending = true;
  const result = call(...args).finally(() => {
    isPending = false;
  });
  while (isPending) {
    await call("limit", `client-${newClients++}`);
  }
  return result;
}

it("a command keeps the counter, the override and the idempotency keys of an evicted account", async () => {
  expect([...replaced]).toEqual(["ACCOUNTS_MAX"]);
  await call("override", "ann", 100, "forever");
  await call("setCount", "ann", 40);
  for (const duplicate of [false, true]) {
    expect(await callAmidNewClients("topUp", "ann", 5, { idempotencyKey: "payment" })).toMatchObject({
      duplicate,
      limit: 105,
      remaining: 65,
    });
  }
  expect(await callAmidNewClients("peek", "ann")).toMatchObject({ limit: 105, remaining: 65 });
});
