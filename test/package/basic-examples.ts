/** Runs the basic examples (plain, itty and hono), and checks their responses. */
import { expect } from "vitest";
import { startInWorkerd } from "./workerd.ts";

const PATHS = { plain: "/hello", itty: "/hello/ann", hono: "/hello/ann" } as const;
const BODIES = { plain: "hello from /hello\n", itty: '{"hello":"ann"}', hono: "hello ann\n" } as const;
export const BASIC_EXAMPLES = Object.keys(PATHS) as (keyof typeof PATHS)[];

interface Reply {
  readonly status: number;
  readonly headers: Headers;
  readonly body: string;
}

const getSecondsLeft = (headers: Headers | undefined): number =>
  Number(/;t=(\d+)/.exec(headers?.get("RateLimit") ?? "")?.[1]);

/** Sends seven requests as one client. Tries new IP addresses until one has more than 10 s left in its window. */
async function sendSevenRequests(send: (ip: string) => Promise<Reply>): Promise<readonly Reply[]> {
  const replies: Reply[] = [];
  let client = "";
  for (let attempt = 1; !(getSecondsLeft(replies[0]?.headers) > 10); attempt += 1) {
    client = `203.0.113.${attempt}`;
    replies.splice(0, 1, await send(client));
  }
  while (replies.length < 7) {
    replies.push(await send(client));
  }
  return replies;
}

/** Runs a copy of an example, and checks that it enforces its limit of five requests per minute. */
export async function expectLimits(name: (typeof BASIC_EXAMPLES)[number], folder: string): Promise<void> {
  const worker = await startInWorkerd(folder);
  const replies = await sendSevenRequests(async (ip) => {
    const response = await fetch(worker.url + PATHS[name], { headers: { "CF-Connecting-IP": ip } });
    return { status: response.status, headers: response.headers, body: await response.text() };
  }).finally(worker.stop);
  expect(worker.printed()).not.toContain("limiter-fault");
  expect(replies.map(({ status }) => status)).toEqual([200, 200, 200, 200, 200, 429, 429]);
  expect(replies[0]?.body).toBe(BODIES[name]);
  for (const { headers } of replies) {
    expect(headers.get("RateLimit-Policy")).toBe('"site";q=5;w=60');
    expect(headers.get("RateLimit")).toMatch(/^"site";r=\d;t=\d+$/);
  }
  const denied = replies[5];
  expect(Number(denied?.headers.get("Retry-After"))).toBeGreaterThan(0);
  const body: unknown = JSON.parse(denied?.body ?? "");
  expect(body).toMatchObject(name === "hono" ? { error: "slow down" } : { title: "Quota exceeded" });
}
