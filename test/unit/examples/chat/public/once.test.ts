/** The chat example's protocol, over a network that loses, duplicates and delays messages. */
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { isNew, Outbox } from "../../../../../examples/chat/public/once.js";
import { cases } from "../../../../length.ts";

/** What can happen to an attempt to send a message. */
const FAULTS = ["arrives", "is lost", "is not acknowledged", "is duplicated late"] as const;
type Fault = (typeof FAULTS)[number];

/**
 * Applies the faults to the first attempts, and then uses a reliable network. Returns the delivered messages in order.
 */
function sendAll(messages: readonly string[], faults: readonly Fault[]): readonly string[] {
  const outbox = new Outbox<string>();
  for (const message of messages) {
    outbox.add(message);
  }
  const delivered: string[] = [];
  const late: { readonly number: number; readonly message: string }[] = [];
  let last: number | undefined;
  const receive = ({ number, message }: (typeof late)[number]): number => {
    if (isNew(number, last)) {
      delivered.push(message);
      last = number;
    }
    return number;
  };
  const remaining = [...faults];
  for (let next = outbox.next; next !== undefined; next = outbox.next) {
    const fault = remaining.shift() ?? "arrives";
    if (fault === "is lost") {
      continue;
    }
    const acknowledged = receive(next);
    if (fault === "is not acknowledged") {
      continue;
    }
    outbox.acknowledge(acknowledged);
    if (fault === "is duplicated late") {
      late.push(next);
    }
    // Delayed duplicates arrive out of order, and so do their acknowledgements.
    else {
      for (const old of late.splice(0).reverse()) {
        outbox.acknowledge(receive(old));
      }
    }
  }
  for (const old of late) {
    receive(old);
  }
  return delivered;
}

it("the chat delivers each message once and in order, despite lost, duplicated and delayed messages", async () => {
  const messages = fc.array(fc.string(), { maxLength: 20 });
  const faults = fc.array(fc.constantFrom(...FAULTS), { maxLength: 100 });
  const property = fc.property(messages, faults, (sent, drawnFaults) => {
    expect(sendAll(sent, drawnFaults)).toEqual(sent);
  });
  await fc.assert(property, { seed: 1, numRuns: cases(2_000) });
});

it("the chat's outbox repeats a message until it is acknowledged, and only then sends the next one", () => {
  const outbox = new Outbox<string>();
  expect(outbox.next).toBeUndefined();
  outbox.add("first");
  outbox.add("second");
  const first = { number: 1, message: "first" };
  expect([outbox.next, outbox.next]).toEqual([first, first]);
  outbox.acknowledge(1);
  expect(outbox.next).toEqual({ number: 2, message: "second" });
  outbox.acknowledge(1);
  expect(outbox.next).toEqual({ number: 2, message: "second" });
  outbox.acknowledge(2);
  expect(outbox.next).toBeUndefined();
});
