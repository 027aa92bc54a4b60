/** The chat example's inbox for an offline user, while other users try to fill it. */
import { afterAll, expect, it } from "vitest";
import { startChat } from "../../loadtest/chat/chat.ts";
import { isFull } from "../length.ts";

/** These equal the constants in the example's `src/person.ts`. */
const [WAITING_MAX, WAITING_OF_ONE_MAX] = [1_000, 200];

// No rate limit gets in the way of the senders.
const rules = { sending: { match: { path: "/nothing" }, limit: 1, window: "1s" } };
const chat = await startChat({ distance: 0, rules });
afterAll(() => chat.stop());

const url = chat.pops[0]?.url ?? "";
const post = (path: string, body: object, Cookie = ""): Promise<Response> =>
  fetch(url + path, { method: "POST", headers: { Cookie }, body: JSON.stringify(body) });

async function enter(name: string): Promise<string> {
  const entered = await post("/enter", { name, password: `${name} has a secret` });
  return entered.headers.get("Set-Cookie")?.split(";")[0] ?? "";
}

/** Sends messages until the inbox refuses one. Returns how many it accepted. */
async function fill(from: string, to: string, max: number): Promise<number> {
  const cookie = await enter(from);
  for (let number = 1; number <= max; number += 1) {
    // A sender can open any number of windows, so each message comes from a new one.
    const message = { window: `${number}`, number: 1, text: "x" };
    const { status } = await post(`/${from}/to/${to}`, message, cookie);
    if (status !== 200) {
      return number - 1;
    }
  }
  return max;
}

/**
 * Opens an inbox in a new window, and returns the number of its messages. `getAck` returns the id to acknowledge,
 * given the last id.
 */
async function read(name: string, cookie: string, getAck?: (last: number) => number): Promise<number> {
  const socket = new WebSocket(`${url.replace("http", "ws")}/${name}/inbox`, {
    headers: { Cookie: cookie },
  } as unknown as string[]);
  const messages = await new Promise<{ id: number }[]>((resolve, reject) => {
    socket.onmessage = ({ data }) => resolve(JSON.parse(data));
    socket.onerror = reject;
  });
  if (getAck !== undefined) {
    socket.send(String(getAck(messages.at(-1)?.id ?? 0)));
    socket.send("ping");
    await new Promise((resolve) => {
      socket.onmessage = resolve;
    });
  }
  socket.close();
  return messages.length;
}

it.runIf(isFull)("one sender cannot fill an inbox, and strangers cannot crowd out a friend", async () => {
  const bob = await enter("bob");
  await enter("friend");
  expect((await post("/bob/to/friend", { window: "w", number: 1, text: "hello" }, bob)).status).toBe(200);

  expect(await fill("one", "bob", 2 * WAITING_OF_ONE_MAX)).toBe(WAITING_OF_ONE_MAX);
  const strangers = ["two", "three", "four", "five", "six"];
  const accepted = await Promise.all(strangers.map((name) => fill(name, "bob", 2 * WAITING_OF_ONE_MAX)));
  // Bob's own message is in his inbox too.
  expect(accepted.reduce((sum, count) => sum + count, WAITING_OF_ONE_MAX + 1)).toBe(WAITING_MAX);
  expect(await fill("friend", "bob", 10)).toBe(10);

  expect(await read("bob", bob, (last) => last)).toBe(WAITING_MAX + 10);
  expect(await fill("seven", "bob", 1)).toBe(1);
});

it("an acknowledgement with an invalid or future id does not discard later messages", async () => {
  const eve = await enter("eve");
  await fill("eight", "eve", 1);
  for (const getAck of [1e300, Number.POSITIVE_INFINITY, Number.NaN, -1]) {
    await read("eve", eve, () => getAck);
  }
  expect(await fill("nine", "eve", 2 * WAITING_OF_ONE_MAX)).toBe(WAITING_OF_ONE_MAX);
  expect(await read("eve", eve)).toBe(1 + WAITING_OF_ONE_MAX);
});
