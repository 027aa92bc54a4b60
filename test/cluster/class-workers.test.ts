/** Workers that are classes, called by the runtime itself. */
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { startWorkers } from "./workers.ts";

const from = (...path: string[]): string => JSON.stringify(join(ROOT, ...path));

/** `/call` reaches the other members of the class from outside, as a service binding does. */
const CODE = `
import { env, exports, WorkerEntrypoint } from "cloudflare:workers";
import { createLimiter, getLimitResult } from ${from("presets", "library.ts")};
import { wrapLikeSentry } from ${from("test", "fixtures", "like-sentry.js")};
export { KeyOwner, RegionHub } from ${from("presets", "library.ts")};

const limiter = createLimiter();
const events = [];
class Api extends WorkerEntrypoint {
  #base = 40;
  get base() { return this.#base; }
  add(amount) { return this.#base + amount; }
  scheduled({ cron }) { events.push(cron + this.#base); }
  queue({ messages }) { events.push(messages[0].body + this.#base); }
  async fetch(request) {
    const { pathname } = new URL(request.url);
    if (pathname === "/limited/rewritten") {
      await scheduler.wait(1);
      return this.fetch(new Request("http://example.com/limited/page", request));
    }
    if (pathname !== "/call") return new Response(this.#base + this.env.VARIANT + getLimitResult(request)?.limit);
    const api = exports.default;
    // Only an experimental flag lets a Worker send these events, so the class is constructed as the runtime does it.
    await new Exported(this.ctx, this.env).scheduled({ cron: "cron" });
    await new Exported(this.ctx, this.env).queue({ messages: [{ body: "job" }] });
    return Response.json({ sums: [await api.add(1), await api.add(2), await api.add(3)], base: await api.base, events });
  }
}

const VARIANTS = {
  plain: () => limiter.protect(Api),
  inherited: () => limiter.protect(class extends Api {}),
  field: () => limiter.protect(class extends Api { fetch = (request) => super.fetch(request); }),
  extended: () => class extends limiter.protect(Api) { #zero = 0; add(amount) { return super.add(amount) + this.#zero; } },
  "sentry-inside": () => limiter.protect(wrapLikeSentry(Api)),
  "sentry-outside": () => wrapLikeSentry(limiter.protect(Api)),
};
const Exported = VARIANTS[env.VARIANT]();
export default Exported;
`;

const VARIANTS = ["plain", "inherited", "field", "extended", "sentry-inside", "sentry-outside"];
const RULES = {
  pages: { match: { path: "/limited/*" }, limit: 2, window: "1h", threshold: 1, deadline: "10s" },
};
const urls = await startWorkers(
  Object.fromEntries(VARIANTS.map((VARIANT) => [VARIANT, { code: CODE, variables: { RULES, VARIANT } }])),
);

describe.each(VARIANTS)("a class Worker (%s)", (variant) => {
  const get = (path: string, ip: string): Promise<Response> =>
    fetch(urls[variant] + path, { headers: { "CF-Connecting-IP": ip } });

  async function getStatuses(path: string, ip: string): Promise<number[]> {
    return [(await get(path, ip)).status, (await get(path, ip)).status, (await get(path, ip)).status];
  }

  it("is limited", async () => {
    expect(await getStatuses("/limited/page", "203.0.113.1")).toEqual([200, 200, 429]);
  });

  it("has its private fields, its bindings and the quota", async () => {
    expect(await (await get("/limited/page", "203.0.113.2")).text()).toBe(`40${variant}2`);
  });

  it("counts a request once if fetch calls this.fetch", async () => {
    expect(await getStatuses("/limited/rewritten", "203.0.113.3")).toEqual([200, 200, 429]);
  });

  it("keeps its RPC methods, getters and event handlers", async () => {
    const expected = { sums: [41, 42, 43], base: 40, events: ["cron40", "job40"] };
    expect(await (await get("/call", "203.0.113.4")).json()).toEqual(expected);
  });
});
