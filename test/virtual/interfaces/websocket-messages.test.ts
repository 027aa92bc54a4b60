/** Limits on the messages of open WebSockets. test/cluster/websocket-messages.test.ts uses real sockets. */
import { expect, it } from "vitest";
import { deployChat, type Reply, type SendMessage } from "../support/chat-room.ts";

const RULES = {
  busy: { limit: 10_000, window: "1h", threshold: 1 },
  small: { limit: 40, window: "1h", threshold: 1, lease: 0 },
} as const;

async function sendInSequence(send: SendMessage, rule: string, count: number): Promise<Reply[]> {
  const replies: Reply[] = [];
  while (replies.length < count) {
    replies.push(await send(rule));
  }
  return replies;
}

it.each([
  ["a Worker", "inWorker"],
  ["a Durable Object", "inObject"],
] as const)("in %s, over 90 percent of the messages are decided locally", async (_, host) => {
  const site = await deployChat(RULES);
  const replies = await site.startIsolate("NRT").run((worker) => sendInSequence(worker[host], "busy", 300));
  expect(replies.filter(({ success }) => success)).toHaveLength(300);
  expect(replies.filter(({ source }) => source === "local").length).toBeGreaterThan(270);
});

it("connections at four POPs share one limit exactly, whether or not they wait for each reply", async () => {
  const site = await deployChat(RULES);
  const replies = site
    .startIsolates(4)
    .map((isolate, index) =>
      isolate.run(({ inWorker }) =>
        index % 2 === 0
          ? Promise.all(Array.from({ length: 30 }, () => inWorker("small")))
          : sendInSequence(inWorker, "small", 30),
      ),
    );
  expect((await Promise.all(replies)).flat().filter(({ success }) => success)).toHaveLength(40);
});
