import { createExecutionContext, waitOnExecutionContext } from "cloudflare:test";
import { expect, it } from "vitest";
import { BackgroundCalls } from "../../worker/engine/hub/background-calls.ts";
import { countCall } from "../../worker/engine/owners/call-budget.ts";

function setUp() {
  const sent: { client: unknown; ctx: unknown }[] = [];
  const owners = { flush: (client: unknown, ctx: unknown) => sent.push({ client, ctx }) };
  const background = new BackgroundCalls(owners as never);
  const [connected, other] = [createExecutionContext(), createExecutionContext()];
  const countSent = () => [connected, other].map((one) => sent.filter(({ ctx }) => ctx === one).length);
  const clients = Array.from({ length: 1_200 }, (_, index) => ({ index, sender: { isNeeded: () => true } }));
  return { sent, background, connected, other, countSent, clients };
}

it("a request offers its excess calls to another one, and makes those that are left", async () => {
  const { sent, background, connected, other, countSent, clients } = setUp();
  await countCall(connected, async () => {});
  background.flush(clients as never, connected);
  background.onRequest({ kind: "maybe-request", waitUntil() {} });
  // The second call is from another middleware of the same request.
  const request = new Request("https://site.example/");
  background.onRequest(Object.assign(other, { request }));
  background.onRequest({ request, waitUntil() {} });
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
  background.onRequest(other);
  expect(countSent()).toEqual([500, 100]);
});
