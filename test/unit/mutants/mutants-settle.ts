/**
 * Mutants of the code that settles reservations and queue slots, where a settlement may be missing, repeated or late.
 * Also mutants of the code that collects usage records.
 */
import { edit, type Mutant } from "./mutant.ts";

const caughtBy = ["settled"];

export const SETTLE_MUTANTS: readonly Mutant[] = [
  {
    name: "a reservation that expires without a response is not charged",
    seed: 10,
    edits: [
      edit(
        "isolate/leases/lease-balance.ts",
        "} else {\n        this.#usage.add(reservation.cost, reservation.until);\n      }",
        "}\n",
      ),
    ],
    caughtBy,
  },
  {
    name: "a response that is settled twice is charged twice",
    seed: 10,
    edits: [
      edit(
        "isolate/leases/lease-state.ts",
        "reservation.cost : 0)\n        : 0;",
        "reservation.cost : 0) : cost;",
      ),
    ],
    caughtBy,
  },
  {
    name: "the extra cost of a late response is not charged",
    seed: 10,
    edits: [edit("isolate/leases/lease-state.ts", "return extra > 0 &&", "return now < 0 &&")],
    caughtBy,
  },
  {
    name: "a slot that is never settled is not charged",
    seed: 130,
    edits: [
      edit(
        "owner/queue/slot-queue.ts",
        "expired\n      .filter(({ isNotified }) => isNotified)",
        "expired.filter(({ isNotified }) => !isNotified)",
      ),
    ],
    caughtBy,
  },
  {
    name: "a slot that is settled twice is charged twice",
    seed: 35,
    edits: [
      edit(
        "owner/queue/slot-queue.ts",
        "this.all = this.all.filter((other) => other !== slot);",
        "this.all = [...this.all];",
      ),
    ],
    caughtBy,
  },
  {
    name: "a slot that is settled after it expired is charged again",
    seed: 10,
    edits: [
      edit(
        "owner/queue/queue-commands.ts",
        "const isHeld = slot !== undefined && slot.heldAt !== NEVER;",
        "const isHeld = slot === undefined || slot.heldAt !== NEVER;",
      ),
      edit(
        "owner/queue/queue-commands.ts",
        "if (isHeld) {\n    confirmSlot(account, slot, now);",
        "if (isHeld && slot) {\n    confirmSlot(account, slot, now);",
      ),
      edit(
        "owner/queue/queue-commands.ts",
        "if (isHeld) {\n    chargeSlots(account, [{ slot, at: getChargeTime(slot, now), cost: held }], now);",
        "if (isHeld && slot) {\n    chargeSlots(account, [{ slot, at: getChargeTime(slot, now), cost: held }], now);",
      ),
      edit("owner/queue/queue-commands.ts", "(isHeld && spent <", "(isHeld && slot && spent <"),
      edit("owner/queue/queue-commands.ts", "(cost ?? slot.cost)", "(cost ?? 0)"),
    ],
    caughtBy,
  },
  {
    name: "a slot is charged at the time of its grant instead of its settlement",
    seed: 10,
    edits: [edit("owner/queue/queue-commands.ts", "getChargeTime(slot, now)", "slot.heldAt")],
    caughtBy: ["queue-slots"],
  },
  {
    name: "a restarted owner loses its queue slots",
    seed: 25,
    edits: [edit("owner/row.ts", "turns.map(decodeQueueSlot)", "[]")],
    caughtBy: ["queue-slots", "settled"],
  },
  {
    name: "usage that is delivered twice is counted twice",
    seed: 35,
    edits: [
      edit(
        "../plugins/usage/logic/ledger.ts",
        "part.seq !== this.getAckedSeq(part.source) + 1",
        "part.seq > this.getAckedSeq(part.source) + 1",
      ),
    ],
    caughtBy: ["usage"],
  },
  {
    name: "usage is lost if a later part arrives first",
    seed: 130,
    edits: [
      edit(
        "../plugins/usage/logic/ledger.ts",
        "part.seq !== this.getAckedSeq(part.source) + 1",
        "part.seq <= this.getAckedSeq(part.source)",
      ),
    ],
    caughtBy: ["usage"],
  },
  {
    name: "a collector drops usage that is not replicated yet",
    seed: 35,
    edits: [
      {
        file: "plugins/usage/collector.ts",
        find: "Math.min(this.#lastReplicated, this.#lastFlushed)",
        replace: "this.#lastFlushed",
      },
    ],
    caughtBy: ["usage"],
  },
  {
    name: "an unused grant stays in the usage records",
    seed: 35,
    edits: [
      edit(
        "../plugins/usage/handover.ts",
        "offer.spent !== offer.recorded",
        "offer.spent < (offer.recorded ?? 0)",
      ),
    ],
    caughtBy: ["usage"],
  },
  {
    name: "a collector counts a repeated snapshot twice",
    seed: 10,
    edits: [
      edit(
        "../plugins/usage/usage-holders.ts",
        "subtractEntries(isRepeat ? [] : entries, earlier)",
        "subtractEntries(entries, isRepeat ? [] : earlier)",
      ),
    ],
    caughtBy: ["usage"],
  },
  {
    name: "an owner drops usage that came during a delivery",
    seed: 15,
    edits: [
      edit(
        "../plugins/usage/logic/book.ts",
        "!delivered.has(String(entry))",
        "!sent.entries.some(([id]) => id === entry[0]) && entry[2] !== 0",
      ),
    ],
    caughtBy: ["usage"],
  },
];
