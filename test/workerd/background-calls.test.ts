import { createExecutionContext, waitOnExecutionContext } from "cloudflare:test";
import { expect, it } from "vitest";
import { BRIEF_WATCH } from "../../shared/isolate/hub/watch-schedule.ts";
import { epochMs, NEVER } from "../../shared/time.ts";
import { BackgroundCalls } from "../../worker/engine/hub/background-calls.ts";
import { countCall } from "../../worker/engine/owners/call-budget.ts";

function setUp() {
  const sent: { client: unknown; ctx: unknown }[] = [];
  const owners = {
    flush: (client: unknown, ctx: unknown) => sent.push({ client, ctx }),
  };
  const background = new BackgroundCalls(
    { recordCount: 1_200, records: () => clients } as never,
    owners as never,
  );
  const [connected, other] = [createExecutionContext(), createExecutionContext()];
  const countSent = () => [connected, other].map((one) => sent.filter(({ ctx }) => ctx === one).length);
  const clients = Array.from({ length: 1_200 }, (_, index) => ({
    index,
    sender: { isNeeded: () => true },
    lease: { getLeased: () => 1, scheduleReturn() {} },
  }));
  return { sent, background, connected, other, countSent, clients };
}

it("a request offers its excess calls to another one, and makes those that are left", async () => {
  const { sent, background, connected, other, countSent, clients } = setUp();
  await countCall(connected, async () => {});
  background.flush(clients as never, connected);
  background.onRequest(NEVER, { kind: "other", waitUntil() {} });
  // The second call is from another middleware of the same request.
  const request = new Request("https://site.example/");
  background.onRequest(NEVER, Object.assign(other, { request }));
  background.onRequest(NEVER, { request, waitUntil() {} });
  expect(countSent()).toEqual([499, 100]);
  await waitOnExecutionContext(connected);
  expect(countSent()).toEqual([1_100, 100]);
  expect(sent.map(({ client }) => client)).toEqual(clients);
});

it("calls that are only offered stay with later requests", async () => {
  const { background, connected, other, countSent, clients } = setUp();
  background.offer(clients as never, connected);
  await waitOnExecutionContext(connected);
  expect(countSent()).toEqual([500, 0]);
  background.onRequest(NEVER, other);
  expect(countSent()).toEqual([500, 100]);
});

it("a call that passes its request stays, and takes the excess of the connected request", async () => {
  const { background, connected, other, countSent, clients } = setUp();
  const now = epochMs(Date.now());
  background.onConnecting(connected);
  Object.assign(other, { kind: "maybe-request", request: new Request("https://site.example/") });
  expect(background.onRequest(now, other)).toBe(true);
  const helped = background.help(BRIEF_WATCH, now, other);
  background.offer(clients as never, connected);
  await helped;
  expect(countSent()).toEqual([500, 500]);
});
