import { createExecutionContext, waitOnExecutionContext } from "cloudflare:test";
import { expect, it } from "vitest";
import { BackgroundCalls } from "../../worker/engine/hub/background-calls.ts";
import { countCall } from "../../worker/engine/owners/call-budget.ts";

it("a request offers its excess calls to another one, and makes those that are left", async () => {
  const sent: { client: unknown; ctx: unknown }[] = [];
  const owners = { flush: (client: unknown, ctx: unknown) => sent.push({ client, ctx }) };
  const background = new BackgroundCalls(owners as never);
  const [connected, other] = [createExecutionContext(), createExecutionContext()];
  const countSent = () => [connected, other].map((one) => sent.filter(({ ctx }) => ctx === one).length);
  const clients = Array.from({ length: 1_200 }, (_, index) => index);
  await countCall(connected, async () => {});
  background.flush(clients as never, connected);
  background.takeOver(other);
  expect(countSent()).toEqual([499, 500]);
  await waitOnExecutionContext(connected);
  expect(countSent()).toEqual([700, 500]);
  expect(sent.map(({ client }) => client)).toEqual(clients);
});
