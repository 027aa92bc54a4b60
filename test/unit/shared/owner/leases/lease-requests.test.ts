/**
 * Lease requests carry running totals, so an owner's counter matches the isolates' usage under any message
 * schedule.
 */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { getAlgorithm } from "../../../../../shared/owner/quota/algorithms.ts";
import type { LeaseRequest } from "../../../../../shared/protocol/messages.ts";
import type { RulePolicy } from "../../../../../shared/protocol/policy.ts";
import type { Spending } from "../../../../../shared/spending.ts";
import { durationMs } from "../../../../../shared/time.ts";
import { cases } from "../../../../length.ts";
import { A, ago, at, B, C, T0, TestOwner } from "../../../support/test-owner.ts";

/** A minimal model of an isolate, which only spends and reports. */
interface ModelIsolate {
  readonly source: string;
  /** Newest first. */
  readonly history: Spending[];
  spent: number;
  confirmed: number;
  seq: number;
  epochSeen: number;
  /** Whether the latest lease request has had its reply. */
  hasReply: boolean;
}

interface Sent {
  readonly sender: ModelIsolate;
  readonly ms: number;
  readonly leaseRequest: Partial<LeaseRequest>;
}

type Event =
  | { readonly kind: "spend" | "request" | "report"; readonly who: number; readonly cost: number }
  | { readonly kind: "arrive"; readonly which: number }
  | { readonly kind: "pass"; readonly ms: number }
  | { readonly kind: "restart" };

const event: fc.Arbitrary<Event> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constantFrom("spend", "spend", "request", "request", "report"),
      who: fc.nat(2),
      cost: fc.integer({ min: 1, max: 4 }),
    }),
  },
  { weight: 6, arbitrary: fc.record({ kind: fc.constant("arrive" as const), which: fc.nat(30) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("pass" as const), ms: fc.nat(1_500) }) },
  { weight: 1, arbitrary: fc.constant({ kind: "restart" as const }) },
);

function spend(sender: ModelIsolate, cost: number, ms: number): void {
  sender.spent += cost;
  sender.history.unshift({ at: at(ms), cost });
}

function buildLeaseRequest(
  sender: ModelIsolate,
  want: readonly number[],
  { grid }: RulePolicy,
  ms: number,
): Sent {
  sender.seq += 1;
  sender.hasReply = false;
  const { source, seq, epochSeen, spent, confirmed } = sender;
  const recent = sender.history.filter((entry) => entry.at > at(ms - grid.lengthMs));
  return {
    sender,
    ms,
    leaseRequest: {
      source,
      seq,
      epochSeen,
      spent,
      confirmed,
      credit: spent,
      want,
      recent: recent.map((entry) => ago(at(ms) - entry.at, entry.cost)),
    },
  };
}

/** Runs events against one owner. Every message may arrive at any time, and any number of times. */
function play(events: readonly Event[], rule: Partial<RulePolicy>): void {
  const owner = new TestOwner(rule);
  const isolates = [A, B, C].map(
    (source): ModelIsolate => ({
      source,
      history: [],
      spent: 0,
      confirmed: 0,
      seq: 0,
      epochSeen: 0,
      hasReply: true,
    }),
  );
  const sent: Sent[] = [];
  let ms = 0;
  let slowest = 0;
  const arrive = ({ sender, leaseRequest, ms: sentMs }: Sent): void => {
    const outcome = owner.receive(leaseRequest, ms);
    if (outcome === "stale") {
      owner.restart();
      return;
    }
    slowest = Math.max(slowest, ms - sentMs);
    const { reply } = outcome;
    if (reply?.kind !== "granted" || reply.seq !== sender.seq || sender.hasReply) {
      return;
    }
    sender.hasReply = true;
    sender.epochSeen = reply.epoch;
    sender.confirmed = leaseRequest.spent ?? 0;
    const paid = reply.credit - sender.confirmed;
    if (paid > 0) {
      spend(sender, paid, ms);
    }
  };
  for (const next of events) {
    if (next.kind === "pass") {
      ms += next.ms;
    } else if (next.kind === "restart") {
      owner.restart();
    } else if (next.kind === "arrive") {
      const message = sent[sent.length - 1 - (next.which % Math.max(1, sent.length))];
      if (message !== undefined) {
        arrive(message);
      }
    } else {
      const isolate = isolates[next.who] as ModelIsolate;
      if (next.kind === "spend") {
        spend(isolate, next.cost, ms);
      } else {
        sent.push(buildLeaseRequest(isolate, next.kind === "request" ? [next.cost] : [], owner.rule, ms));
      }
    }
  }
  // The network recovers, and each isolate reports twice, because a stale owner restarts on the first report.
  for (const isolate of [...isolates, ...isolates]) {
    arrive(buildLeaseRequest(isolate, [], owner.rule, ms));
  }
  const history = isolates.flatMap((isolate) => isolate.history);
  const { count: counted } = getAlgorithm(owner.rule);
  const [min, max] = [ms, ms - slowest].map((then) => counted([], history, owner.rule, at(then)));
  // Everything that the owner has confirmed survives a restart.
  const { count } = owner.restart().inspect(ms);
  // No usage expires early. Usage in a delayed message may count for longer by that delay.
  if (count < (min ?? 0) || count > (max ?? 0)) {
    expect([min, count, max]).toEqual([]);
  }
}

const grid = (lengthMs: number) => ({
  lengthMs: durationMs(lengthMs),
  offsetMs: durationMs(T0 % lengthMs),
});

describe("an owner's counter", () => {
  it("equals the isolates' usage despite lost, duplicated, reordered and late messages, and restarts", async () => {
    await fc.assert(
      fc.property(fc.array(event, { maxLength: 30 }), fc.integer({ min: 1, max: 31 }), (events, limit) => {
        play(events, { limit, grid: grid(1_000_000) });
      }),
      { numRuns: cases(1_000) },
    );
  });

  it.each(["fixed-window", "sliding-window"] as const)(
    "includes only the usage of the last window: %s",
    async (algorithm) => {
      await fc.assert(
        fc.property(fc.array(event, { maxLength: 30 }), fc.integer({ min: 1, max: 31 }), (events, limit) => {
          play(events, { algorithm, limit, grid: grid(1_000) });
        }),
        { numRuns: cases(1_000) },
      );
    },
  );
});
