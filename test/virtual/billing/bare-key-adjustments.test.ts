/** A bare key can stand for several counters. An adjustment has to reach the one that the customer uses. */
import { expect, it } from "vitest";
import { deployTokenShop } from "../support/credit-shop.ts";
import { createOverloadError } from "../support/deployment.ts";

const BEARER = "header:authorization=Bearer k1";

async function startCustomer() {
  const shop = await deployTokenShop({}, { limit: 10, exact: true });
  for (let sent = 0; sent < 3; sent++) {
    await shop.send("Bearer k1");
  }
  return shop;
}

it("a refund does not go to an unused counter because that counter's owner has failed", async () => {
  const { site, code } = await startCustomer();
  // The refund reads three counters. It then stores its idempotency key at the unused ones.
  let sent = 0;
  site.network.inject({ to: "owner", method: "command" }, () =>
    sent++ === 3 ? { error: createOverloadError() } : undefined,
  );
  const refund = () => code("refund", "api", "k1", { cost: 2, idempotencyKey: "order" });
  expect(await refund()).toMatchObject({ code: "unavailable" });
  await refund();
  expect(await code("peek", "api", BEARER)).toMatchObject({ remaining: 9 });
});

it("a purchase goes to the counter that is in use, even if another has credits", async () => {
  const { buy, getBalance } = await startCustomer();
  await buy("header:authorization=k1", 5);
  await buy("k1", 100);
  expect(await getBalance("header:authorization=k1")).toBe(5);
});

it("a purchase warns of two counters only if both have usage", async () => {
  const { site, buy, spend, send, code } = await startCustomer();
  await spend("k1", 1);
  await code("refund", "api", BEARER, { cost: 3 });
  await buy("k1", 100);
  expect(JSON.stringify(site.logs())).not.toContain("two counters");
  await send("Bearer k1");
  await buy("k1", 100);
  expect(JSON.stringify(site.logs())).toContain("two counters");
});

it("a client without credits does not wait for a search because another client has some", async () => {
  const { site, buy, send } = await startCustomer();
  await buy("k1", 100);
  const countCommands = () => site.network.calls({ to: "owner", method: "command" }).length;
  const commands = countCommands();
  expect(await send("Bearer k2")).toBe(true);
  expect(countCommands()).toBe(commands);
});
