/**
 * Helpers that observe a Worker from outside: its responses, its log, its requests to the origin and its hubs'
 * messages.
 */

import { vi } from "vitest";
import { decodeFeed } from "../../shared/protocol/announcements.ts";
import type { FeedFrame } from "../../shared/protocol/messages.ts";

interface Fetchable<Init> {
  fetch(path: string, init?: Init): Promise<Response>;
}

/** Sends `count` requests one after another, and returns their statuses. */
export async function getStatuses<Init>(app: Fetchable<Init>, count: number, init?: Init): Promise<number[]> {
  const statuses: number[] = [];
  while (statuses.length < count) {
    statuses.push((await app.fetch("/", init)).status);
  }
  return statuses;
}

export type LogLine = Readonly<Record<string, unknown>>;

/** Returns an array that receives every line logged at these levels until the test ends. */
export function captureLog(...levels: readonly ("log" | "info" | "warn" | "error")[]): LogLine[] {
  const lines: LogLine[] = [];
  for (const level of levels) {
    vi.spyOn(console, level).mockImplementation((line: string) => void lines.push(JSON.parse(line)));
  }
  return lines;
}

/** Serializes everything that a client can see of a response. */
export const serializeResponse = async (response: Response): Promise<string> =>
  JSON.stringify([response.status, response.statusText, [...response.headers], await response.text()]);

/** Creates an origin that responds with these headers, and records the headers of each request. */
export function createOrigin(headers: HeadersInit = {}) {
  const received: Headers[] = [];
  const fetch = async (request: Request): Promise<Response> => {
    received.push(new Headers(request.headers));
    return new Response("origin", { headers });
  };
  return { ORIGIN: { fetch }, received };
}

/** Connects to a hub, as an isolate or a dashboard does. `next` waits for a message that it has not returned yet. */
export async function connect<Message>(
  hub: { fetch(url: string, init: RequestInit): Promise<Response> },
  path: string,
  read: (data: string | Uint8Array) => Message,
) {
  const { webSocket: socket } = await hub.fetch(`https://hub${path}`, {
    headers: { Upgrade: "websocket" },
  });
  if (socket === null) {
    throw new Error("no socket");
  }
  const messages: Message[] = [];
  let notify = () => {};
  socket.addEventListener("message", ({ data }) => {
    messages.push(read(typeof data === "string" ? data : new Uint8Array(data)));
    notify();
  });
  socket.binaryType = "arraybuffer";
  socket.accept();
  const next = async (matches: (message: Message) => boolean = () => true): Promise<Message> => {
    while (!messages.some(matches)) {
      await new Promise<void>((resolve) => (notify = resolve));
    }
    return messages.splice(messages.findIndex(matches), 1)[0] as Message;
  };
  return { socket, next };
}

/** Decodes a message from a hub to an isolate. */
export function decodeFeedFrame(data: string | Uint8Array): FeedFrame {
  const frame = decodeFeed(data);
  if (!frame.ok) {
    throw new Error("expected a feed frame");
  }
  return frame.value;
}
