/** Checks the steps by which entries follow a client, in every order and with a failure at each call. */
import { expect, it } from "vitest";
import { FOREVER } from "../../../shared/forever.ts";
import { sumLots } from "../../../shared/owner/credits/balance.ts";
import type { CommandAction } from "../../../shared/protocol/commands.ts";
import type { AccountAddress } from "../../../shared/protocol/entries.ts";
import { parseRuleTable } from "../../../shared/rules/rule.ts";
import { epochMs } from "../../../shared/time.ts";
import { mirrorFrom } from "../../../worker/engine/entries/entry-commands.ts";
import { followClient } from "../../../worker/engine/entries/follow-client.ts";
import { explore, NOW, type Open, type Owners, type World } from "./orders/explore.ts";

const rules = ["day", "week", "month"].flatMap(
  (window) => parseRuleTable({ api: { limit: 100, window } }).rules,
);
const addresses = rules.map(({ version }, index) => ({ version, owners: 0, hash: `${index}`.repeat(32) }));
const [A, B, C] = addresses as [AccountAddress, AccountAddress, AccountAddress];
/** The rule of A under another secret. */
const A2 = { ...A, hash: "a".repeat(32) };

const stamp = (at: number) => ({ by: "code", at, hashId: "any", owners: 0 });
const ban = (until: number, at: number) =>
  ({ kind: "block", until: epochMs(until), keepsLonger: true, stamp: stamp(at) }) as const;
const override = (limit: number, at: number) =>
  ({ kind: "override", limit, until: FOREVER, stamp: stamp(at) }) as const;
const buy = (amount: number, at: number) =>
  ({ kind: "adjust", type: "add-credits", amount, stamp: stamp(at) }) as const;

const follow =
  (from: AccountAddress, to: AccountAddress, retires = false) =>
  async (open: Open) => {
    const target = { ...open(to), group: { hashId: to.hash, owners: 0 } };
    const options = { source: open(from), isBase: true, retires, takesCredits: true, open };
    await (await followClient({ ...options, targets: [target] })).finish();
  };

/** A command of the version that uses `own`. */
const command =
  (own: AccountAddress, other: AccountAddress, entry: "ban" | "override", action: CommandAction) =>
  async (open: Open) => {
    await follow(other, own)(open);
    await open(own).call(action);
    await mirrorFrom(open(own), entry, [other], open);
  };

async function followBothWays({ open }: Owners, one: AccountAddress, other: AccountAddress) {
  for (const step of [follow(other, one), follow(one, other), follow(other, one)]) {
    await step(open);
  }
}

const getBans = ({ read }: Owners, ...accounts: AccountAddress[]) =>
  accounts.map((one) => read(one).entries.ban?.until);

/** Counts a transfer that is on its way, unless its destination has received it. */
function countCredits({ read }: Owners): number {
  const replies = addresses.map(read);
  const received = replies.flatMap(({ transfer }) => transfer.log?.received ?? []);
  return replies.reduce((sum, { result, transfer: { log } }) => {
    const moving = log?.outgoing && !received.includes(log.outgoing.id) ? sumLots(log.outgoing.lots) : 0;
    return sum + (result.credits ?? 0) + moving;
  }, 0);
}

const WORLDS: Record<string, Omit<World, "rules" | "addresses">> = {
  "a lifted ban never returns": {
    setUp: (owners) => owners.execute(A, ban(FOREVER, 1)),
    processes: [command(B, A, "ban", { kind: "unban" }), follow(A, B), follow(B, A)],
    always: (owners, [isLifted]) => isLifted && expect(getBans(owners, B)).toEqual([undefined]),
    async finally(owners, [isLifted]) {
      await followBothWays(owners, B, A);
      const [inA, inB] = getBans(owners, A, B);
      expect([inA, inB]).toEqual(isLifted ? [undefined, undefined] : [inB, inA]);
    },
  },
  "a lift that reaches only the source takes effect": {
    setUp: (owners) => owners.execute(A, ban(FOREVER, 1)),
    processes: [(open) => open(A).call({ kind: "unban" }), follow(A, B), follow(A, B)],
    async finally(owners, [isLifted]) {
      await follow(A, B)(owners.open);
      expect(getBans(owners, B)).toEqual(isLifted ? [undefined] : getBans(owners, A));
    },
  },
  "a ban outlasts the retirement of its source": {
    setUp: (owners) => owners.execute(A, ban(FOREVER, 1)),
    processes: [follow(A, B, true), follow(A, B), follow(B, A)],
    always: (owners) => expect(getBans(owners, A, B)).toContain(FOREVER),
    async finally(owners) {
      await followBothWays(owners, B, A);
      expect(getBans(owners, A, B)).toEqual([FOREVER, FOREVER]);
    },
  },
  "the longer of two bans reaches three groups": {
    setUp: (owners) => [owners.execute(A, ban(FOREVER, 1)), owners.execute(B, ban(NOW + 60_000, 2))],
    processes: [follow(A, C), follow(B, C), follow(C, B)],
    always: (owners) => expect(getBans(owners, A)).toEqual([FOREVER]),
    async finally(owners) {
      await followBothWays(owners, C, A);
      await followBothWays(owners, C, B);
      expect(getBans(owners, A, B, C)).toEqual([FOREVER, FOREVER, FOREVER]);
    },
  },
  "a new override replaces the earlier one in both groups": {
    setUp: (owners) => owners.execute(A, override(10, 1)),
    processes: [command(B, A, "override", override(140, 2)), follow(A, B), follow(B, A)],
    async finally(owners, [isSet]) {
      await followBothWays(owners, B, A);
      const limits = [A, B].map((one) => owners.read(one).result.limit).join();
      expect(isSet ? ["20,140"] : ["20,140", "10,70"]).toContain(limits);
    },
  },
  "credits exist once, while both versions ask for them": {
    setUp: (owners) => [owners.execute(A, buy(5, 1)), owners.execute(B, buy(7, 2))],
    processes: [follow(A, B), follow(B, A)],
    always: (owners) => expect(countCredits(owners)).toBe(12),
    async finally(owners) {
      await follow(A, B)(owners.open);
      expect(owners.read(B).result.credits).toBe(12);
    },
  },
  "credits exist once, while two isolates move them": {
    setUp: (owners) => owners.execute(A, buy(5, 1)),
    processes: [follow(A, B), follow(A, B, true)],
    always: (owners) => expect(countCredits(owners)).toBe(5),
    async finally(owners) {
      await follow(A, B)(owners.open);
      expect(owners.read(B).result.credits).toBe(5);
    },
  },
  "credits exist once, while two later versions ask for them": {
    setUp: (owners) => owners.execute(A, buy(5, 1)),
    processes: [follow(A, B), follow(A, C)],
    always: (owners) => expect(countCredits(owners)).toBe(5),
    async finally(owners) {
      await follow(A, C)(owners.open);
      await follow(B, C)(owners.open);
      expect(owners.read(C).result.credits).toBe(5);
    },
  },
  "a count and a top-up are adopted once": {
    setUp: (owners) => [
      owners.execute(A, { kind: "adjust", type: "set-count", amount: 70 }),
      owners.execute(A, { kind: "adjust", type: "top-up", amount: 5, id: "1".repeat(16) }),
      owners.execute(A2, { kind: "adjust", type: "top-up", amount: 3, id: "2".repeat(16) }),
    ],
    processes: [follow(A, A2), follow(A, A2), follow(A2, A)],
    async finally(owners) {
      await followBothWays(owners, A2, A);
      expect([A, A2].map((one) => owners.read(one).result)).toMatchObject(
        Array(2).fill({ count: 70, topUp: 8 }),
      );
    },
  },
};

it.each(Object.entries(WORLDS))("%s", async (_, world) => {
  const states = await explore({ rules, addresses: [...addresses, A2], ...world });
  expect(states).toBeGreaterThan(20);
});
