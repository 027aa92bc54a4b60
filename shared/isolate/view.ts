/** What people are shown of the clients that one isolate knows: all of them, the busiest ones, and what waits. */

import { hex32 } from "../keys/hash.ts";
import { gridOf } from "../rules/grid.ts";
import { type EpochMs, NEVER, windowAt } from "../time.ts";
import type { Allowance } from "./allowance.ts";
import type { Clients } from "./clients.ts";

export interface KnownClient {
  /** The rule's name. */
  readonly rule: string;
  readonly window: number;
  /** Cost admitted here in the last window. */
  readonly used: number;
  /** The same, and what may be admitted without asking. */
  readonly credit: number;
  /** The part of that which its owner has counted. */
  readonly ahead: number;
  readonly threshold: number;
  readonly claimed: boolean;
  readonly blockedUntil: EpochMs | null;
}

/** Clients of which something is known now, by their entries. */
export function* clientStates(
  clients: Clients,
  now: EpochMs,
): IterableIterator<readonly [slot: number, KnownClient]> {
  for (const slot of clients.table.slots()) {
    if (isOver(clients, slot, now)) continue;
    const ruleIndex = clients.table.ruleOf(slot);
    const credit = clients.at(slot)?.credit;
    const used = usedAt(clients, slot, now);
    const until = credit?.blocks.until(now) ?? NEVER;
    yield [
      slot,
      {
        rule: ruleAt(clients, slot).name,
        window: windowNow(clients, slot, now),
        used,
        credit: used + creditAt(clients, slot, now),
        ahead: credit?.lent(now) ?? 0,
        threshold: clients.thresholdAt(ruleIndex, now),
        claimed: (credit?.claimedUntil ?? NEVER) > now,
        blockedUntil: until > now ? until : null,
      },
    ];
  }
}

/** What the client that stands there may be admitted without asking its owner. */
export function creditAt(clients: Clients, slot: number, now: EpochMs): number {
  const floor = clients.table.floor(slot, now);
  const client = clients.at(slot);
  if (client !== undefined) return client.credit.free(floor, now);
  const { silent } = clients.allowances[clients.table.ruleOf(slot)] as Allowance;
  return Math.max(0, silent - floor - clients.table.used(slot, now));
}

/** Whether nothing of the client that stands there is known any more. */
export function isOver(clients: Clients, slot: number, now: EpochMs): boolean {
  const credit = clients.at(slot)?.credit;
  return credit === undefined ? clients.table.used(slot, now) === 0 : credit.knownUntil(now) <= now;
}

/** Whether the client that stands there has nothing left for one more request, as far as is known here. */
export function isSpent(clients: Clients, slot: number, now: EpochMs): boolean {
  const { rule, capacity } = clients.allowances[clients.table.ruleOf(slot)] as Allowance;
  const credit = clients.at(slot)?.credit;
  const left =
    credit === undefined
      ? capacity - clients.table.used(slot, now)
      : credit.remaining(credit.blocks.getLimit(now).capacity, now);
  return left < rule.cost;
}

export const tagAt = ({ table }: Clients, slot: number): string => {
  const { hi, lo } = table.tagOf(slot);
  return hex32(hi) + hex32(lo);
};

export const ruleAt = (clients: Clients, slot: number) =>
  clients.rules[clients.table.ruleOf(slot)] as Clients["rules"][number];

export const usedAt = (clients: Clients, slot: number, now: EpochMs): number =>
  clients.at(slot)?.credit.usedOrKept(now) ?? clients.table.used(slot, now);

export const windowNow = (clients: Clients, slot: number, now: EpochMs): number =>
  windowAt(gridOf(ruleAt(clients, slot), clients.table.tagOf(slot).lo, now), now);

export interface Backlog {
  /** Requests that wait for owners. */
  readonly waiting: number;
  /** Asks that are out and not given up. */
  readonly out: number;
}

/** What waits in this isolate: nothing once nobody sends any more, or something was left behind. */
export function backlogOf(clients: Clients, now: EpochMs): Backlog {
  let waiting = 0;
  let out = 0;
  for (const { sender } of clients.records()) {
    waiting += sender.waiting;
    if (sender.isOut(now)) out += 1;
  }
  return { waiting, out };
}
