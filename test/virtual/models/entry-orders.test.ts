/** Checks the steps by which an account moves, in every order and with a failure at each call. */
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { FOREVER } from "../../../shared/forever.ts";
import { sumLots } from "../../../shared/owner/credits/balance.ts";
import { listHeldCredits } from "../../../shared/owner/credits/holds.ts";
import type { CommandAction } from "../../../shared/protocol/commands.ts";
import type { Place } from "../../../shared/protocol/move.ts";
import { parseRuleTable } from "../../../shared/rules/rule.ts";
import { durationMs, epochMs } from "../../../shared/time.ts";
import { mirrorFrom } from "../../../worker/engine/moves/copy-entries.ts";
import { type Connection, explore, NOW, type Owners, type World } from "./orders/explore.ts";

beforeAll(() => void vi.useFakeTimers({ now: NOW, toFake: ["Date", "setTimeout", "clearTimeout"] }));
afterAll(() => void vi.useRealTimers());

const rules = ["day", "week", "month"].flatMap(
  (window) => parseRuleTable({ api: { limit: 100, window } }).rules,
);
const toPlace = (version: string, digit: number | string): Place => ({
  version,
  owners: 0,
  hash: `${digit}`.repeat(32),
  hashId: `${digit}`,
});
const [A, B, C] = rules.map(({ ruleId }, index) => toPlace(ruleId, index)) as [Place, Place, Place];
/** The rule of A under two other secrets. */
const [A2, A3] = [toPlace(A.version, "a"), toPlace(A.version, "b")];
const addresses = [A, B, C, A2, A3];

const stamp = (at: number) => ({ by: "code", at, hashId: "any", owners: 0 });
const ban = (until: number, at: number) =>
  ({ kind: "block", until: epochMs(until), keepsLonger: true, stamp: stamp(at) }) as const;
const override = (limit: number, at: number) =>
  ({ kind: "override", limit, until: FOREVER, stamp: stamp(at) }) as const;
const buy = (amount: number, at: number) =>
  ({ kind: "adjust", type: "add-credits", amount, stamp: stamp(at) }) as const;
const topUp = (amount: number) =>
  ({ kind: "adjust", type: "top-up", amount, id: `${amount}`.repeat(16) }) as const;
const charge = (amount: number) => ({ kind: "charge", amount }) as const;
const ticket = "7".repeat(16);
const [none, hour] = [durationMs(0), durationMs(3_600_000)];
const reserve = (cost: number) =>
  ({ kind: "acquire", ticket, cost, waitedMs: none, waitMs: none, remainingMs: none, holdMs: hour }) as const;

const follow =
  (from: Place, to: Place, retires = false) =>
  ({ gather }: Connection) =>
    gather(to, [{ ...from, retires }]);

/** A command of the version that uses `own`, and that knows these other addresses. */
const command =
  (own: Place, others: readonly Place[], action: CommandAction, entry?: "ban" | "override") =>
  async ({ gather, call }: Connection) => {
    await gather(own, others, action);
    const open = (address: Pick<Place, "hash">) => {
      const place = addresses.find(({ hash }) => hash === address.hash) as Place;
      return { address: place, rule: rules[0] as never, call: (sent: CommandAction) => call(place, sent) };
    };
    if (entry !== undefined) {
      await mirrorFrom(open(own), entry, [], open);
    }
  };

/** Returns what a version that knows all addresses finds at one of them. */
async function inspect(owners: Owners, place: Place) {
  const others = addresses.filter((other) => other !== place);
  for (const other of others) {
    await owners.connect().gather(place, [other]);
  }
  return owners.run(place, { kind: "peek" }).result;
}

const listStoredBans = ({ read }: Owners) => addresses.map((one) => read(one)?.manualBan?.until);

/** Counts a transfer that is on its way, unless its destination has received it. */
function countCredits({ read }: Owners): number {
  const accounts = addresses.flatMap((one) => read(one) ?? []);
  const received = accounts.flatMap(({ transfers }) => transfers?.received ?? []);
  return accounts.reduce((sum, account) => {
    const { outgoing } = account.transfers ?? {};
    const moving = outgoing && !received.includes(outgoing.id) ? outgoing.lots : [];
    return sum + sumLots([...(account.credits?.lots ?? []), ...listHeldCredits(account), ...moving]);
  }, 0);
}

const WORLDS: Record<string, Omit<World, "rules" | "addresses">> = {
  "a lifted ban never returns": {
    setUp: ({ run }) => run(A, ban(FOREVER, 1)),
    processes: [command(B, [A], { kind: "unban" }, "ban"), follow(A, B), follow(B, A)],
    async finally(owners, [isLifted]) {
      const ends = [(await inspect(owners, A)).bannedUntil, (await inspect(owners, B)).bannedUntil];
      expect(ends).toEqual(isLifted ? [null, null] : [ends[1], ends[0]]);
    },
  },
  "a lift by a version that knows only the source takes effect": {
    setUp: ({ run }) => run(A, ban(FOREVER, 1)),
    processes: [command(A, [], { kind: "unban" }), follow(A, A2), follow(A, A2)],
    async finally(owners, [isLifted]) {
      expect((await inspect(owners, A2)).bannedUntil).toBe(isLifted ? null : FOREVER);
    },
  },
  "a ban outlasts the retirement of its source": {
    setUp: ({ run }) => run(A, ban(FOREVER, 1)),
    processes: [follow(A, B, true), follow(A, B), follow(B, A)],
    always: (owners) => expect(listStoredBans(owners)).toContain(FOREVER),
    async finally(owners) {
      expect([await inspect(owners, A), await inspect(owners, B)]).toMatchObject(
        Array(2).fill({ bannedUntil: FOREVER }),
      );
    },
  },
  "the longer of two bans reaches three groups": {
    setUp: ({ run }) => [run(A, ban(FOREVER, 1)), run(B, ban(NOW + 60_000, 2))],
    processes: [follow(A, C), follow(B, C), follow(C, B)],
    always: (owners) => expect(listStoredBans(owners)).toContain(FOREVER),
    async finally(owners) {
      for (const place of [C, B, A]) {
        expect((await inspect(owners, place)).bannedUntil).toBe(FOREVER);
      }
    },
  },
  "a new override replaces the earlier one in both groups": {
    setUp: ({ run }) => run(A, override(10, 1)),
    processes: [command(B, [A], override(140, 2), "override"), follow(B, A)],
    async finally(owners, [isSet]) {
      const limits = [(await inspect(owners, A)).limit, (await inspect(owners, B)).limit].join();
      expect(isSet ? ["20,140"] : ["20,140", "10,70"]).toContain(limits);
    },
  },
  "credits exist once, while both versions ask for them": {
    setUp: ({ run }) => [run(A, buy(5, 1)), run(B, buy(7, 2))],
    processes: [follow(A, B), follow(B, A)],
    always: (owners) => expect(countCredits(owners)).toBe(12),
    finally: async (owners) => expect((await inspect(owners, B)).credits).toBe(12),
  },
  "credits exist once, while two isolates move them": {
    setUp: ({ run }) => run(A, buy(5, 1)),
    processes: [follow(A, B), follow(A, B, true)],
    always: (owners) => expect(countCredits(owners)).toBe(5),
    finally: async (owners) => expect((await inspect(owners, B)).credits).toBe(5),
  },
  "credits exist once, while two later versions ask for them": {
    setUp: ({ run }) => run(A, buy(5, 1)),
    processes: [follow(A, B), follow(A, C), follow(B, A)],
    always: (owners) => expect(countCredits(owners)).toBe(5),
    finally: async (owners) => expect((await inspect(owners, C)).credits).toBe(5),
  },
  "a settlement finds its reservation, and returns the credits that it has not used": {
    setUp: ({ run }) => [run(A, buy(50, 1)), run(A, reserve(140))],
    processes: [command(A, [], { kind: "settle", ticket, cost: 110 }), follow(A, B), follow(A, A2)],
    async finally(owners, [isSettled]) {
      expect(countCredits(owners)).toBe(isSettled ? 40 : 50);
      expect((await inspect(owners, B)).credits).toBe(isSettled ? 40 : 10);
    },
  },
  "counts and top-ups add up, while three secrets are in use": {
    setUp: ({ run }) => [run(A, charge(70)), run(A, topUp(5))],
    processes: [command(A2, [A], charge(1)), command(A3, [A], topUp(3)), command(A, [], charge(10))],
    async finally(owners, [first, second, third]) {
      const expected = { count: 70 + Number(first) + 10 * Number(third), topUp: second ? 8 : 5 };
      expect(await inspect(owners, A2)).toMatchObject(expected);
    },
  },
  "nothing counts twice when two accounts move towards each other": {
    setUp: ({ run }) => [run(A, charge(70)), run(A, topUp(5)), run(A2, charge(20)), run(A2, topUp(3))],
    processes: [follow(A, A2), follow(A2, A)],
    async finally(owners) {
      const { count, topUp } = await inspect(owners, A2);
      expect([[70, 90].includes(count), topUp]).toEqual([true, 8]);
    },
  },
};

it.each(Object.entries(WORLDS))("%s", async (_, world) => {
  expect(await explore({ rules, addresses, ...world })).toBeGreaterThan(20);
});
