/** A real disconnect from the queue of `over: "wait"`, and a body that a HEAD request really sends. */
import { EventEmitter, once } from "node:events";
import { request } from "node:http";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { sendOnWire } from "./wire.ts";
import { startWorkers } from "./workers.ts";

const index = JSON.stringify(join(ROOT, "presets", "library.ts"));
const code = `
import { createLimiter } from ${index};
export { KeyOwner, RegionHub } from ${index};
const limited = createLimiter().protect(() => new Response());
export default {
  fetch(request, env, ctx) {
    const response = limited.fetch(request, env, ctx);
    if (request.headers.has("x-trace")) {
      console.log("trace: arrived");
      ctx.waitUntil(response.then(({ ok }) => console.log("trace:", ok ? "served" : "left")));
    }
    return response;
  },
};`;
const RULES = {
  hooks: {
    match: { path: "/hook" },
    limit: 1,
    window: "20s",
    over: "wait",
    wait_max: "1m",
    deadline: "10s",
  },
  uploads: {
    match: { path: "/upload" },
    limit: 1_000,
    window: "1h",
    threshold: 1,
    deadline: "10s",
    cost: { by: "header:content-length", max: 900 },
  },
};
const log = new EventEmitter();
const { site } = await startWorkers(
  {
    site: { code, variables: { RULES, HEADERS: "draft-10" } },
  },
  { onOutput: (line) => line.includes("trace:") && log.emit("trace", line.split(" ").at(-1)) },
);
const headers = { "CF-Connecting-IP": "203.0.113.9" };

it("a request whose client disconnects leaves the queue, and never reaches the handler", async () => {
  expect((await sendOnWire(`${site}/hook`, { headers })).status).toBe(200);
  const queued = request(`${site}/hook`, { headers: { ...headers, "x-trace": "1" }, agent: false });
  queued.on("error", () => {}).end();
  expect(await once(log, "trace")).toEqual(["arrived"]);
  // Local workerd does not report an orderly close as a disconnect.
  queued.socket?.resetAndDestroy();
  expect(await once(log, "trace")).toEqual(["left"]);
});

it("a HEAD request that does send a body is charged for it", async () => {
  const upload = { method: "HEAD", headers: { ...headers, "Content-Length": 300 }, body: "x".repeat(300) };
  expect((await sendOnWire(`${site}/upload`, upload)).headers.ratelimit?.[0]).toContain(";r=700");
});
