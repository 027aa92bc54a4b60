/** Inspecting a client reports its exact usage, and never changes how the client is counted. */
import { expect, it } from "vitest";
import { SECOND } from "../support/deployment.ts";
import { deployForEachTest, getDecision, POPS } from "../support/front-ends.ts";

const ip = "203.0.113.7";
const base = { window: "365d", threshold: 4, spread: "off" } as const;
const { at, advance } = deployForEachTest({
  rules: {
    forwarded: { ...base, match: { path: "/forwarded" }, limit: 10, lease: 0, grace: 0 },
    leased: { ...base, match: { path: "/leased" }, limit: 20 },
    shared: { ...base, match: { path: "/shared" }, limit: 20, owners: 2 },
    large: { ...base, match: { path: "/large" }, limit: 48 },
  },
  env: { KEY_DISPLAY: "plain", DEBUG_HEADERS: "true" },
});
const { http } = at("LHR");

async function inspect(rule: string, count: number): Promise<object> {
  await advance(SECOND);
  const [account] = (await http("inspect", { rule, key: `ip=${ip}` })).accounts;
  expect(account).toMatchObject({ count });
  return account;
}

it.each(["forwarded", "leased", "shared"])(
  "a client below the threshold is still counted locally after an inspection, under the rule %s",
  async (rule) => {
    let sent = 0;
    // Under the first rule, the twelve requests exceed the limit. They are allowed just as without inspections.
    for (let round = 0; round < 3; round += 1) {
      for (const pop of POPS) {
        expect(getDecision(await at(pop).fetch(`/${rule}`, { ip }))).toBe("credit");
      }
      sent += POPS.length;
      expect(await inspect(rule, sent)).toMatchObject({
        key: `ip=${ip}`,
        claimed: false,
        claimedBy: "",
        epoch: 0,
        blockedUntil: null,
      });
    }
    expect(await http("claims")).toMatchObject({ claims: [] });

    // ORD reaches the threshold, and then a quarter of the limit.
    for (let more = 0; more < 2; more += 1) {
      await at("ORD").fetch(`/${rule}`, { ip });
    }
    await advance(SECOND);
    expect((await http("inspect", { rule, key: ip })).accounts[0]).toMatchObject({
      claimed: true,
      claimedBy: "ORD",
    });
    expect(await http("claims")).toMatchObject({ claims: [{ key: `ip=${ip}` }] });
  },
);

it("an inspection does not claim a client whose owner knows only a part of its usage", async () => {
  for (let sent = 0; sent < 4; sent += 1) {
    await at("LHR").fetch("/large", { ip });
  }
  await inspect("large", 4);
  for (const pop of ["CDG", "ORD", "NRT"]) {
    for (let sent = 0; sent < 3; sent += 1) {
      await at(pop).fetch("/large", { ip });
    }
  }
  // The total is above the quarter of the limit from which the owner would claim the client.
  await inspect("large", 13);
  expect(await inspect("large", 13)).toMatchObject({ claimedBy: "LHR", sources: 1 });
});
