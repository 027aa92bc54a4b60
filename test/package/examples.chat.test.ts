/** Runs examples/chat under `wrangler dev`, which also serves the page as static assets. */
import { once } from "node:events";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { bin, copyExample, type DevServer, replaceInFile, startDevServer } from "./tools.ts";

let worker: DevServer;
beforeAll(async () => {
  const folder = copyExample("chat", "chat-dev");
  // With a long window, no counter expires on a slow machine.
  replaceInFile(join(folder, "wrangler.toml"), 'window = "10s"', 'window = "1h"');
  worker = await startDevServer(folder, bin("wrangler"), "dev");
});
afterAll(() => worker?.stop());

const post = (path: string, body: object, headers: Record<string, string> = {}): Promise<Response> =>
  fetch(worker.url + path, { method: "POST", headers, body: JSON.stringify(body) });

/** Signs up a user, and returns the session cookie. */
async function signUp(name: string): Promise<string> {
  const response = await post("/enter", { name, password: `${name} has a secret` }, { Origin: worker.url });
  expect([response.status, await response.json()]).toEqual([201, { name }]);
  return response.headers.get("Set-Cookie")?.split(";")[0] ?? "";
}

it("serves the chat page with a strict Content-Security-Policy", async () => {
  const page = await fetch(worker.url);
  expect(page.headers.get("Content-Security-Policy")).toMatch(/^default-src 'none'; script-src 'self';/);
  expect(await page.text()).toContain('src="/chat.js"');
  expect((await fetch(`${worker.url}/once.js`)).headers.get("Content-Type")).toContain("javascript");
});

it("delivers a duplicated message once, and rejects a sender's eleventh request", async () => {
  const Cookie = await signUp("ann");
  const inbox = `${worker.url.replace("http", "ws")}/bob/inbox`;
  const socket = new WebSocket(inbox, { headers: { Cookie: await signUp("bob") } } as unknown as string[]);
  await once(socket, "open");
  const frames: string[] = [];
  const last = new Promise<void>((resolve) => {
    socket.onmessage = ({ data }) => {
      frames.push(...JSON.parse(data).map(({ text }: { text: string }) => text));
      if (frames.at(-1) === "9") {
        resolve();
      }
    };
  });
  const statuses: number[] = [];
  for (const number of [1, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10]) {
    const response = await post("/ann/to/bob", { window: "w", number, text: String(number) }, { Cookie });
    statuses.push(response.status);
  }
  expect(statuses).toEqual([...Array(10).fill(200), 429]);
  await last;
  expect(frames).toEqual(["1", "2", "3", "4", "5", "6", "7", "8", "9"]);
  socket.close();
});

it("counts WebSocket messages and HTTP requests together, and rejects messages without a session", async () => {
  const Cookie = await signUp("sam");
  const sendFrames = async (headers: object, frames: readonly unknown[]): Promise<number[]> => {
    const socket = new WebSocket(`${worker.url.replace("http", "ws")}/sam/outbox`, { headers } as never);
    await once(socket, "open");
    const statuses: number[] = [];
    for (const frame of frames) {
      socket.send(JSON.stringify(frame));
      statuses.push(JSON.parse((await once(socket, "message"))[0].data).status);
    }
    socket.close();
    return statuses;
  };
  const messages = [1, 2, 3, 4, 5, 6, 7, 8].map((number) => ({
    addressee: "sam",
    window: "w",
    number,
    text: "hi",
  }));
  expect(await sendFrames({}, messages.slice(0, 1))).toEqual([401]);
  expect((await post("/sam/to/sam", { window: "v", number: 1, text: "hi" }, { Cookie })).status).toBe(200);
  const frames = [null, "x".repeat(10_000), ...messages];
  expect(await sendFrames({ Cookie }, frames)).toEqual([404, 413, ...Array(7).fill(200), 429]);
});

it("accepts at most ten messages from one sender, even with varied cookie formats and IP addresses", async () => {
  const key = await signUp("mal");
  const cookieFormats = [
    (at: number) => key + "-".repeat(at),
    (at: number) => `${key}; key=${at}`,
    (at: number) => `key=${at}; ${key}`,
    (at: number) => `${key}, key=${at}`,
    (at: number) => `"${key}${at}"`,
    () => key.toUpperCase().replace("KEY", "key"),
    () => key,
  ];
  const statuses: number[] = [];
  for (let number = 1; number <= 84; number += 1) {
    const Cookie = cookieFormats[number % cookieFormats.length]?.(number) ?? "";
    const headers = { Cookie, "CF-Connecting-IP": `203.0.113.${number}` };
    statuses.push((await post("/mal/to/mal", { window: "w", number, text: "hello" }, headers)).status);
  }
  expect(statuses.filter((status) => status === 200).length).toBe(10);
  // The example refuses a second cookie itself, so only the twelve plain requests reach the sender's limit.
  expect(new Set(statuses)).toEqual(new Set([200, 401, 429]));
});

it("allows ten sign-ups from one IP address, and rejects further ones", async () => {
  const headers = { "CF-Connecting-IP": "198.51.100.1" };
  const signUpAs = async (name: string) =>
    (await post("/enter", { name, password: "one for all of them" }, headers)).status;
  const statuses: number[] = [];
  for (let name = 1; name <= 12; name += 1) {
    statuses.push(await signUpAs(`many-${name}`));
  }
  expect(statuses).toEqual([...Array(10).fill(201), 429, 429]);
});

it("clears the session cookie on logout", async () => {
  const Cookie = await signUp("lea");
  const response = await post("/lea/leave", {}, { Cookie });
  expect([response.status, response.headers.get("Set-Cookie")]).toEqual([
    204,
    expect.stringContaining("key=; Path=/lea; Max-Age=0"),
  ]);
});

it("rejects invalid input, cross-origin requests and messages sent in another user's name", async () => {
  const Cookie = await signUp("cho");
  const message = { window: "w", number: 1, text: "hello" };
  const getError = async (path: string, headers: Record<string, string>): Promise<unknown> =>
    (await post(path, message, headers)).json();
  expect(await getError("/ann/to/cho", { Cookie })).toEqual({
    status: 401,
    error: "Please log in again.",
  });
  const crossOrigin = { Cookie, Origin: "https://example.com" };
  expect(await getError("/cho/to/cho", crossOrigin)).toEqual({
    status: 403,
    error: "Cross-origin requests are not allowed.",
  });
  const invalidFields = [
    { text: "" },
    { text: "x".repeat(2_001) },
    { text: 1 },
    { number: 0 },
    { number: "1" },
    { window: 5 },
  ];
  for (const fields of invalidFields) {
    expect((await post("/cho/to/cho", { ...message, ...fields }, { Cookie })).status).toBe(400);
  }
  expect((await post("/enter", { name: "no spaces", password: "12345678" })).status).toBe(400);
  expect((await post("/enter", { name: "ann", password: "not that one" })).status).toBe(403);
  expect((await fetch(`${worker.url}/enter`, { method: "POST", body: "{" })).status).toBe(400);
  expect((await post("/enter", { name: "x".repeat(10_000) })).status).toBe(413);
});
