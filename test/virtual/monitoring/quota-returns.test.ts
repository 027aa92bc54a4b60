/** A client stops being listed as limited when it has quota again, for each way in which quota can return. */
import { describe, expect, it } from "vitest";
import { DAY, HOUR, MINUTE, SECOND } from "../support/deployment.ts";
import { ANN, BYSTANDER, RULES, useShop } from "../support/limited-shop.ts";

const { at, advance, getSite, send, exhaust, openDashboard } = useShop();
const { cli, code, http } = at("LHR");

interface Way {
  readonly regain: () => Promise<unknown>;
  /** Prepares the client, before it uses up its quota. */
  readonly prepare?: () => Promise<unknown>;
  readonly rule?: keyof typeof RULES;
  /** The headers of the client's later requests. */
  readonly headers?: Readonly<Record<string, string>>;
  /** True if the bystander gets quota too. */
  readonly isForAll?: boolean;
  readonly isDeployment?: boolean;
  readonly isUnenforced?: boolean;
}

const withLimit = (limit: number) => ({ rules: { ...RULES, api: { ...RULES.api, limit } } });
let receipt = "";

const WAYS: Readonly<Record<string, Way>> = {
  "a top-up": { regain: () => code("topUp", "api", ANN, 500) },
  "bought credits": { regain: () => code("topUp", "api", ANN, 500, { carryOver: true }) },
  "a set count": { regain: () => code("setCount", "api", ANN, 0) },
  "a refund": { regain: () => code("refund", "api", ANN, { cost: 5 }) },
  "a reset from code": { regain: () => code("reset", "api", ANN) },
  "an operator's reset": { regain: () => cli("reset", "api", ANN) },
  "an override": { regain: () => code("override", "api", ANN, 500, "30d") },
  "an imported override": {
    regain: () => http("import", { overrides: [{ rule: "api", key: ANN, limit: 500, until: "forever" }] }),
  },
  "the removal of a low override": {
    prepare: () => code("override", "api", ANN, 2, "30d"),
    regain: () => code("removeOverride", "api", ANN),
  },
  "a lifted ban": {
    prepare: () => code("block", "api", ANN, "20d"),
    regain: () => code("unban", "api", ANN),
  },
  "a shortened ban": {
    prepare: () => code("block", "api", ANN, "20d"),
    regain: () => code("block", "api", ANN, "5s", { replace: true }),
  },
  "a higher plan": { regain: () => send(ANN, "api", { "x-plan": "pro" }), headers: { "x-plan": "pro" } },
  "a higher limit from code": {
    regain: () => send(ANN, "api", { "x-limit": "500" }),
    headers: { "x-limit": "500" },
  },
  "a top-up that lifts an automatic ban": { rule: "strict", regain: () => code("topUp", "strict", ANN, 500) },
  "a reservation that is settled late": {
    async prepare() {
      const { decision } = await http("limit", { rule: "api", key: ANN, cost: 5, holdMs: 1_000 });
      receipt = decision.receipt;
      await advance(5 * SECOND);
    },
    regain: () => http("settle", { receipt, cost: 1 }),
  },
  "a temporary higher limit": {
    regain: () => cli("change", "api", "--limit=500", "--for=1d"),
    isForAll: true,
  },
  "the end of a temporary lower limit": {
    prepare: () => cli("change", "api", "--limit=3", "--for=20d"),
    regain: () => cli("change", "api", "--end"),
    isForAll: true,
  },
  "temporary shadow mode": {
    regain: () => cli("change", "api", "--mode=shadow", "--for=1d"),
    isUnenforced: true,
    isForAll: true,
  },
  "a deployment with a higher limit": {
    regain: () => getSite().redeployWorkers(withLimit(500)),
    isDeployment: true,
    isForAll: true,
  },
  "a deployment with ENFORCE = false": {
    regain: () => getSite().redeployWorkers({ env: { ENFORCE: "false" } }),
    isDeployment: true,
    isUnenforced: true,
    isForAll: true,
  },
};

describe.each(Object.entries(WAYS))(
  "after %s",
  (_, { prepare, regain, rule = "api", headers, isForAll, isDeployment, isUnenforced }) => {
    const remaining = isForAll ? [] : [BYSTANDER];

    async function rejectBoth(): Promise<void> {
      await prepare?.();
      await advance(SECOND);
      await exhaust(ANN, rule);
      await exhaust(BYSTANDER, rule);
    }

    it("an open dashboard no longer lists the client", async () => {
      await rejectBoth();
      const dashboard = await openDashboard();
      expect(dashboard.listLimited()).toEqual([ANN, BYSTANDER]);

      await regain();
      if (isDeployment) {
        getSite().evictIsolates("ORD");
        await dashboard.reconnect();
      }
      await advance(MINUTE);
      expect(dashboard.listLimited()).toEqual(remaining);
      // A rule that is not enforced keeps counting, so the client stays at its limit.
      if (!isUnenforced) {
        expect(await dashboard.search(ANN, rule)).toMatch(/^(allowed|not limited)/);
        expect(dashboard.getStatus(ANN)).not.toBe("at-limit");
      }
      expect(await send(ANN, rule, headers)).toBe(200);
    });

    it("days later, a dashboard does not list the client after a restart either", async () => {
      await rejectBoth();
      await advance(2 * DAY);
      getSite().evictIsolates();

      await regain();
      await advance(MINUTE);
      await getSite().redeploy();
      expect((await openDashboard()).listLimited()).toEqual(remaining);
    });
  },
);

it("lists the client again when it has used up a top-up", async () => {
  await exhaust(ANN);
  const dashboard = await openDashboard();
  await code("topUp", "api", ANN, 1);
  await advance(3 * SECOND);
  expect(dashboard.listLimited()).toEqual([]);

  await exhaust(ANN);
  await advance(5 * MINUTE);
  expect(dashboard.listLimited()).toEqual([ANN]);
  await getSite().redeploy();
  expect((await openDashboard()).listLimited()).toEqual([ANN]);
});

it("does not tell isolates that a top-up is a full quota", async () => {
  await exhaust(ANN);
  await code("topUp", "api", ANN, 3);
  const statuses = [];
  for (let sent = 0; sent < 5; sent += 1) {
    statuses.push(await send(ANN));
  }
  expect(statuses).toEqual([200, 200, 200, 429, 429]);
});

it.each([
  ["an inspection", () => cli("inspect", "api", ANN)],
  ["a higher limit of another plan", () => cli("change", "api", "--plan=pro", "--limit=5000", "--for=1d")],
  ["a set count at the limit", () => code("setCount", "api", ANN, 10)],
  ["a temporary higher limit that has ended", () => cli("change", "api", "--limit=500", "--for=2m")],
  [
    "a top-up and a higher limit during a ban",
    async () => {
      await code("block", "api", ANN, "1d");
      await code("topUp", "api", ANN, 500);
      await cli("change", "api", "--limit=500", "--for=1d");
    },
  ],
])("still lists the client after %s", async (_, act) => {
  await exhaust(ANN);
  const dashboard = await openDashboard();
  await act();
  await advance(3 * MINUTE);
  expect(dashboard.listLimited()).toEqual([ANN]);
  expect(await send(ANN)).toBe(429);
});

it("still lists a client with an override after the rule's limit has risen", async () => {
  await code("override", "api", ANN, 2, "30d");
  await exhaust(ANN);
  await cli("change", "api", "--limit=500", "--for=1d");
  await advance(3 * MINUTE);
  expect((await openDashboard()).listLimited()).toEqual([ANN]);
});

it("ignores the late report of an isolate that has missed the top-up", async () => {
  await send("visitor");
  await advance(MINUTE);
  const reconnect = getSite().network.cut({ from: "ORD", to: "hub" });
  await exhaust(ANN);
  await exhaust(BYSTANDER);
  await advance(2 * MINUTE);
  await code("topUp", "api", ANN, 500);
  await advance(HOUR);
  expect((await openDashboard()).listLimited()).toEqual([]);

  reconnect();
  await send("visitor");
  await advance(MINUTE);
  // So late a report has only the hashes.
  const dashboard = await openDashboard();
  expect(dashboard.listLimited()).toEqual([
    (await http("find", { rule: "api", key: BYSTANDER })).found[0].hash,
  ]);
});

it("lists a client that only a large cost has limited until it buys more", async () => {
  await code("limit", "api", ANN, { cost: 8 });
  expect(await code("limit", "api", ANN, { cost: 8 })).toMatchObject({ success: false });
  await advance(5 * MINUTE);
  const dashboard = await openDashboard();
  expect(dashboard.listLimited()).toEqual([ANN]);

  await at("CDG").code("topUp", "api", ANN, 500);
  await advance(3 * SECOND);
  expect(dashboard.listLimited()).toEqual([]);
});

it("lists a client that the local fallback has rejected only for a minute", async () => {
  const restore = getSite().network.fail({ to: "owner" });
  await exhaust(ANN);
  restore();
  const dashboard = await openDashboard();
  expect(dashboard.listLimited()).toEqual([ANN]);
  await advance(MINUTE);
  expect(dashboard.listLimited()).toEqual([]);
});
