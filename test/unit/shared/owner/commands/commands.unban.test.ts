/** The command `unban` lifts a ban and changes nothing else. */

import { describe, expect, it } from "vitest";
import { HubHistory } from "../../../../../plugins/metrics/hub-history.ts";
import { getBannedUntil } from "../../../../../shared/owner/account.ts";
import { Accounts } from "../../../../../shared/owner/accounts.ts";
import { retainAnnouncement } from "../../../../../shared/protocol/announcements.ts";
import type { CommandAction } from "../../../../../shared/protocol/commands.ts";
import { buildPolicy } from "../../../../../shared/rules/policy.ts";
import { getWindowAlignment } from "../../../../../shared/rules/window-alignment.ts";
import { durationMs, NEVER } from "../../../../../shared/time.ts";
import { createCall } from "../../../support/lease-request-fixtures.ts";
import { ManualWorld, ruleWith } from "../../../support/manual-world.ts";
import { at, MINUTE, T0 } from "../../../support/test-owner.ts";

const BAN = { kind: "block", until: at(60 * MINUTE) } as const;
const UNBAN = { kind: "unban" } as const;
const KEY = "0".repeat(32);

function createOwner() {
  const accounts = new Accounts();
  const rule = buildPolicy(ruleWith(), getWindowAlignment(ruleWith(), 0, T0));
  return {
    accounts,
    send: (action: CommandAction) =>
      accounts.executeCommand({ rule, key: KEY, action, call: createCall(T0) }, T0),
  };
}

describe("at the owner", () => {
  it("creates no account", () => {
    const { accounts, send } = createOwner();
    const { reply, rows, announcements } = send(UNBAN);
    expect(reply).toMatchObject({ result: { found: false } });
    expect([accounts.size, rows.size, announcements]).toEqual([0, 0, []]);
  });

  it("keeps the counter, top-ups, the override and reservations", () => {
    const { send } = createOwner();
    const [ticket, zero] = ["1".repeat(16), durationMs(0)];
    send({ kind: "override", limit: 20, until: at(MINUTE) });
    send({ kind: "adjust", type: "top-up", amount: 5 });
    send({ kind: "adjust", type: "set-count", amount: 4 });
    send({
      kind: "acquire",
      ticket,
      cost: 3,
      waitedMs: zero,
      waitMs: zero,
      remainingMs: zero,
      holdMs: durationMs(MINUTE),
    });
    send(BAN);
    const { reply, rows } = send(UNBAN);
    expect(reply).toMatchObject({
      result: { found: true, bannedUntil: null, blockedUntil: null, count: 7, limit: 25, topUp: 5 },
    });
    expect(rows.size).toBe(1);
    expect(send({ kind: "settle", ticket }).reply).toMatchObject({ result: { turn: { state: "settled" } } });
  });

  it("finds no ban for a client that is only over its limit", () => {
    const { send } = createOwner();
    send({ kind: "adjust", type: "set-count", amount: 10 });
    expect(send(UNBAN).reply).toMatchObject({
      result: { found: false, count: 10, blockedUntil: at(MINUTE) },
    });
  });

  it("announces that the ban is gone, also when it is repeated, and never that the counter was reset", () => {
    const { send } = createOwner();
    send(BAN);
    for (const { announcements } of [send(UNBAN), send(UNBAN)]) {
      expect(announcements).toHaveLength(1);
      for (const field of ["released", "barredMs", "manual"]) {
        expect(announcements[0]).not.toHaveProperty(field);
      }
    }
  });

  it("resets the escalation of automatic bans", () => {
    const bans = { blockFor: durationMs(5 * MINUTE), blockAgain: [durationMs(60 * MINUTE)] };
    const world = new ManualWorld({ rules: [ruleWith({ limit: 1, threshold: 1, ...bans })] });
    world.requestAndDeliver(0);
    world.requestAndDeliver(0);
    expect(getBannedUntil(world.account())).toBe(at(5 * MINUTE));
    world.pass(MINUTE);
    world.command(UNBAN);
    world.deliverAll();
    expect(getBannedUntil(world.account())).toBe(NEVER);
    expect(world.requestAndDeliver(0).decision?.admitted).toBe(true);
    expect(world.requestAndDeliver(0).decision).toMatchObject({ admitted: false, retryAt: at(6 * MINUTE) });
  });
});

describe("at an isolate that has cached the ban", () => {
  it("allows the client again, and still knows its usage", () => {
    const world = new ManualWorld({ nodes: 2, rules: [ruleWith({ limit: 100, threshold: 1, lease: 0.5 })] });
    world.requestAndDeliver(0, { cost: 30 });
    world.command(BAN);
    world.deliverAll();
    for (const node of [0, 1]) {
      expect(world.request(node).decision).toMatchObject({ how: "blocked" });
    }
    world.command(UNBAN);
    world.deliverAll();
    expect(world.request(0).decision).toMatchObject({ admitted: true, quotas: [{ remaining: 69 }] });
    expect(world.requestAndDeliver(1).decision?.admitted).toBe(true);
  });

  it.each([1, 5])(
    "rejects a cost of %i only until the window ends if the client is over its limit",
    (cost) => {
      const world = new ManualWorld({ rules: [ruleWith({ threshold: 1 })] });
      world.requestAndDeliver(0, { cost: 10 });
      world.command(BAN);
      // The isolate misses the announcement, and learns of the ban from the reply.
      world.takeMessage("announcement");
      expect(world.requestAndDeliver(0, { cost }).decision).toMatchObject({
        admitted: false,
        retryAt: BAN.until,
      });
      world.command(UNBAN);
      world.deliverAll();
      expect(world.requestAndDeliver(0, { cost }).decision).toMatchObject({
        admitted: false,
        retryAt: at(MINUTE),
      });
    },
  );
});

it.each([
  [0, []],
  [10, [at(MINUTE)]],
])("a hub counts an unbanned client with a count of %i as limited until %j", (amount, ends) => {
  const { send } = createOwner();
  const history = new HubHistory({ kv: new Map() } as never);
  history.limitedClients.recordDenial({ hi: 0, lo: 0 }, BAN.until, T0, () => ({
    hash: KEY,
    id: 0,
    texts: [],
    regular: 0,
  }));
  for (const action of [{ kind: "adjust", type: "set-count", amount } as const, BAN, UNBAN]) {
    for (const announcement of send(action).announcements) {
      history.recordAnnouncement(retainAnnouncement(announcement, T0), T0);
    }
  }
  expect(history.limitedClients.listLimited(T0).map(({ until }) => until)).toEqual(ends);
});
