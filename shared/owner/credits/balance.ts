/** A balance of credits: lots that expire at different times, or a debt. Every function returns a new value. */
import { FOREVER } from "../../forever.ts";
import type { Lots } from "../../protocol/credits.ts";
import type { EpochMs } from "../../time.ts";

/** At most one of the two fields is not empty. */
export interface Balance {
  /** Soonest first. */
  readonly lots: Lots;
  /** The credits that were spent or taken back beyond the balance. The next credits that arrive pay for them. */
  readonly owed: number;
}

export const sumLots = (lots: Lots): number => lots.reduce((sum, { amount }) => sum + amount, 0);

/** Keeps the order of the lots, and joins neighbors with the same expiry time. */
export function appendLots(first: Lots, second: Lots): Lots {
  const lots = [...first];
  for (const lot of second) {
    const last = lots.at(-1);
    if (last?.until === lot.until) {
      lots[lots.length - 1] = { ...last, amount: last.amount + lot.amount };
    } else {
      lots.push(lot);
    }
  }
  return lots;
}

/** Sorts the lots by expiry time, and joins those with the same. */
function mergeLots(first: Lots, second: Lots): Lots {
  const amounts = new Map<EpochMs, number>();
  for (const { amount, until } of [...first, ...second]) {
    if (amount > 0) {
      amounts.set(until, amount + (amounts.get(until) ?? 0));
    }
  }
  return Array.from(amounts, ([until, amount]) => ({ amount, until })).sort((a, b) => a.until - b.until);
}

/** Splits lots into their first `amount` credits and the rest. */
export function splitLots(lots: Lots, amount: number): readonly [first: Lots, rest: Lots] {
  const [first, rest]: [Lots[number][], Lots[number][]] = [[], []];
  let missing = amount;
  for (const lot of lots) {
    const taken = Math.min(lot.amount, missing);
    missing -= taken;
    if (taken > 0) {
      first.push({ ...lot, amount: taken });
    }
    if (taken < lot.amount) {
      rest.push(taken > 0 ? { ...lot, amount: lot.amount - taken } : lot);
    }
  }
  return [first, rest];
}

/** Adds the lots that have not expired. */
export function deposit({ lots, owed }: Balance, added: Lots, now: EpochMs): Balance {
  const valid = added.filter(({ until }) => until > now);
  return withdraw({ lots: mergeLots(lots, valid), owed: 0 }, owed);
}

/**
 * Removes credits, starting with those that expire first.
 * @param until the expiry time of a lot that goes before all others
 */
export function withdraw({ lots, owed }: Balance, amount: number, until?: EpochMs): Balance {
  const ordered = [...lots].sort((a, b) => Number(b.until === until) - Number(a.until === until));
  const [taken, rest] = splitLots(ordered, amount);
  return { lots: mergeLots(rest, []), owed: owed + amount - sumLots(taken) };
}

/** Returns the credits that `withdraw` removes. Those that the client will owe never expire. */
export const listWithdrawn = ({ lots }: Balance, amount: number): Lots =>
  splitLots([...lots, { amount, until: FOREVER }], amount)[0];
