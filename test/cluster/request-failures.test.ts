/** Requests whose content could make the limiter fail, with an embedded limiter and behind a service binding. */

import { once } from "node:events";
import { connect } from "node:net";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import { startWorkers } from "./workers.ts";

const rule = { limit: 1, window: "1h", exact: true, deadline: "10s" };
const RULES = {
  items: { ...rule, match: { path: "/items" }, limit: 1_500, on_failure: "closed" },
  login: { ...rule, match: { path: "/login" } },
  header: {
    ...rule,
    match: { path: "/header", not: { headers: { "x-key": { like: "own-*" } } } },
    key: ["header:x-key"],
    warn_at: 0.5,
  },
};
const APPLICATION = `
const handler = () => new Response("served");
const routes = {
  "/items": limiter.protect(handler, { cost: async (_, { body }) => (await body.json()).count ?? scheduler.wait(5_000) }),
  "/login": limiter.protect(handler, { key: (request) => request.text() }),
  "/header": limiter.protect(handler),
};
export default { fetch: (request, ...rest) => routes[new URL(request.url).pathname].fetch(request, ...rest) };`;
const LIMITER = `import { createLimiter } from "onecount"; export { KeyOwner, RegionHub } from "onecount";
const limiter = createLimiter();`;

const output: string[] = [];
const urls = await startWorkers(
  {
    embedded: { code: LIMITER + APPLICATION, variables: { RULES } },
    limiter: {
      code: `${LIMITER} import { serveLimiter } from "onecount/service";
        export const RateLimiter = serveLimiter(limiter); export default { fetch: () => new Response() };`,
      variables: { RULES },
    },
    service: {
      code: `import { connectLimiter } from "onecount/service"; const limiter = connectLimiter(); ${APPLICATION}`,
      limiter: "limiter",
      classes: [],
      isBound: false,
    },
  },
  {
    alias: { "onecount/service": join(ROOT, ENTRIES.service), onecount: join(ROOT, ENTRIES.index) },
    onOutput: (line) => output.push(line),
  },
);

describe.each(["embedded", "service"] as const)("%s", (setup) => {
  const post = async (path: string, body: string): Promise<number> =>
    (await fetch(urls[setup] + path, { method: "POST", body })).status;

  /** `fetch` would refuse some of these values, and a response that repeats them. */
  async function sendHeaders(value: string): Promise<number> {
    const socket = connect(Number(new URL(`${urls[setup]}`).port), "127.0.0.1");
    const lines = [
      "Host: example.com",
      "Sec-Fetch-Site: same-site",
      `Origin: ${value.slice(0, 100)}`,
      `X-Key: ${value}`,
    ];
    socket.write(`GET /header HTTP/1.1\r\n${lines.join("\r\n")}\r\n\r\n`, "latin1");
    const [chunk] = await once(socket, "data");
    socket.destroy();
    return Number(String(chunk).split(" ")[1]);
  }

  it("charges a cost that is a string, and fails closed if the cost is late", async () => {
    expect(await post("/items", "{}")).toBe(503);
    expect(await post("/items", '{"count":"1000"}')).toBe(200);
    expect(await post("/items", '{"count":"1000"}')).toBe(429);
  });

  it("counts each account name of 3.9 million characters separately", async () => {
    const name = "%".repeat(3_900_000);
    expect(await post("/login", `${name}a`)).toBe(200);
    expect(await post("/login", `${name}a`)).toBe(429);
    expect(await post("/login", `${name}b`)).toBe(200);
  });

  it.each([
    ["invalid UTF-8", "a\xff\xc0"],
    ["an encoded surrogate", "b\xed\xa0\x80"],
    ["an emoji", "c\xf0\x9f\x98\x80"],
    ["control characters", "d\x01\x7f\x0b"],
    ["120,000 invalid bytes", "\xff".repeat(120_000)],
    ["30,000 equal values", `${"e, ".repeat(30_000)}e`],
  ])("limits a header with %s", async (_, value) => {
    expect([await sendHeaders(value), await sendHeaders(value)]).toEqual([200, 429]);
    expect(output.filter((line) => /limiter-fault|service-unreachable/.test(line))).toEqual([]);
  });
});
