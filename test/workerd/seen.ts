/** What can be seen of a Worker from outside: its answers, its log, and what its site gets. */

import { vi } from "vitest";
import { decodeFeed } from "../../shared/protocol/announcements.ts";
import type { FeedFrame } from "../../shared/protocol/messages.ts";

interface Asked<Init> {
  fetch(path: string, init?: Init): Promise<Response>;
}

/** The statuses of so many requests, each sent after the answer to the one before. */
export async function statusesOf<Init>(site: Asked<Init>, count: number, init?: Init): Promise<number[]> {
  const statuses: number[] = [];
  while (statuses.length < count) statuses.push((await site.fetch("/", init)).status);
  return statuses;
}

export type Line = Readonly<Record<string, unknown>>;

/** A list that gets each line which is logged at these levels, until the test ends. */
export function logged(...levels: readonly ("log" | "info" | "warn" | "error")[]): Line[] {
  const lines: Line[] = [];
  for (const level of levels)
    vi.spyOn(console, level).mockImplementation((line: string) => void lines.push(JSON.parse(line)));
  return lines;
}

/** All that a client can see of an answer. */
export const wholeOf = async (response: Response): Promise<string> =>
  JSON.stringify([response.status, response.statusText, [...response.headers], await response.text()]);

/** A site behind the Worker that answers with these headers, and the headers of each request that it got. */
export function origin(headers: HeadersInit = {}) {
  const got: Headers[] = [];
  const fetch = async (request: Request): Promise<Response> => {
    got.push(new Headers(request.headers));
    return new Response("origin", { headers });
  };
  return { ORIGIN: { fetch }, got };
}

/** Connects to a hub, as an isolate or a live page does. `next` waits for a message that it has not returned yet. */
export async function connect<Message>(
  hub: { fetch(url: string, init: RequestInit): Promise<Response> },
  path: string,
  read: (data: string | Uint8Array) => Message,
) {
  const { headers, webSocket: socket } = await hub.fetch(`https://hub${path}`, {
    headers: { Upgrade: "websocket" },
  });
  if (socket === null) throw new Error("no socket");
  const messages: Message[] = [];
  let arrived = () => {};
  socket.addEventListener("message", ({ data }) => {
    messages.push(read(typeof data === "string" ? data : new Uint8Array(data)));
    arrived();
  });
  socket.binaryType = "arraybuffer";
  socket.accept();
  const next = async (isWanted: (message: Message) => boolean = () => true): Promise<Message> => {
    while (!messages.some(isWanted)) await new Promise<void>((resolve) => (arrived = resolve));
    return messages.splice(messages.findIndex(isWanted), 1)[0] as Message;
  };
  return { socket, headers, next };
}

/** What a hub sends an isolate. */
export function feedFrame(data: string | Uint8Array): FeedFrame {
  const frame = decodeFeed(data);
  if (!frame.ok) throw new Error("it is no frame of a feed");
  return frame.value;
}
