/** The size of a ledger, and its invariants. */
import { describe, expect, it } from "vitest";
import { Accounts, getAccountName } from "../../../../shared/owner/accounts.ts";
import { findBrokenInvariant } from "../../../../shared/owner/billing/invariants.ts";
import type { Ledger, Posting } from "../../../../shared/owner/billing/state.ts";
import { encodeRow } from "../../../../shared/owner/row.ts";
import { buildLeaseRequest } from "../../support/lease-request-fixtures.ts";
import { at, MINUTE, TestOwner } from "../../support/test-owner.ts";

const charge = (amount: number) => ({ kind: "charge", amount }) as const;

/** The customer has used up a limit of 10 and spent 5 of 1,000,000 credits. */
function createCustomer(): TestOwner {
  const owner = new TestOwner();
  owner.command({ kind: "adjust", type: "add-credits", amount: 1_000_000 });
  owner.command(charge(15));
  return owner;
}

describe("a row", () => {
  it.each([
    ["one limit", () => 10],
    ["a limit that changes with each request", (seq: number) => 1 + (seq % 10)],
  ])("does not grow with the requests that credits pay for, under %s", (_, getLimit) => {
    const owner = createCustomer();
    const sizes = Array.from({ length: 400 }, (_, index) => {
      const [seq, rule] = [index + 1, { ...owner.rule, limit: getLimit(index) }];
      owner.getReply({ rule, seq, spent: index, credit: index, want: [1], grants: [] }, 20_000 + index);
      return owner.row?.length as number;
    });

    expect(owner.inspect(21_000).credits).toBe(1_000_000 - 405);
    expect(Math.max(...sizes)).toBeLessThanOrEqual(sizes[299] as number);
    expect(owner.account.ledger?.postings.length).toBeLessThanOrEqual(2);
  });

  it("keeps only the last periods, however short they are", () => {
    const owner = createCustomer();
    for (let period = 1; period <= 200; period += 1) {
      owner.command(charge(15), period * MINUTE);
    }
    expect(owner.account.ledger?.postings).toHaveLength(96);
  });

  it("has no ledger once a debt is its only record", () => {
    const owner = new TestOwner({ carries: true });
    owner.getReply({ spent: 25, credit: 25, recent: [{ agoMs: 0 as never, cost: 25 }] });
    expect([owner.account.ledger, owner.inspect(MINUTE).count]).toEqual([undefined, 15]);
  });
});

describe("an invariant", () => {
  const post = (ledger: Ledger, fields: Partial<Posting>): Ledger => ({
    ...ledger,
    postings: [{ ...(ledger.postings[0] as Posting), ...fields }],
  });

  it.each<[string, (ledger: Ledger) => object]>([
    ["amounts", (ledger) => ({ ledger: post(ledger, { amount: -1 }) })],
    ["top-up", (ledger) => ({ ledger: post(ledger, { source: "top-up", until: undefined }) })],
    ["balance", () => ({ credits: { lots: [{ amount: 1, until: at(MINUTE) }], owed: 1 } })],
    ["counter", (ledger) => ({ ledger: post(ledger, { amount: 16 }) })],
    ["debt", () => ({ usage: [15, 1].map((cost, period) => ({ at: at(period * MINUTE), cost })) })],
    ["overage", (ledger) => ({ ledger: post(ledger, { source: "overage", amount: 6 }) })],
  ])("is found broken: %s", (name, damage) => {
    const { account } = createCustomer();
    expect(findBrokenInvariant(account, account.ledger as Ledger, at(0))).toBeUndefined();

    Object.assign(account, damage(account.ledger as Ledger));
    expect(findBrokenInvariant(account, account.ledger as Ledger, at(0))).toBe(name);
  });

  it("throws by default, and otherwise lets the step go on", () => {
    const owner = createCustomer();
    const { account } = owner;
    account.ledger = post(account.ledger as Ledger, { source: "top-up", until: undefined });
    const row = encodeRow(account, at(0));
    expect(() => owner.command(charge(1))).toThrow("broken invariant: top-up under login");

    const reports: string[] = [];
    owner.accounts = new Accounts((invariant) => reports.push(invariant));
    owner.accounts.load(getAccountName({ rule: owner.rule, key: buildLeaseRequest().key }), row);
    expect(owner.result(charge(1))).toMatchObject({ count: 16 });
    expect(reports).toEqual(["top-up"]);
  });
});
