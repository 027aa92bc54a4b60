/** A client really disconnects while its Worker waits in the service binding's `acquire`. */
import { EventEmitter, once } from "node:events";
import { request } from "node:http";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { startWorkers } from "./workers.ts";

const LIBRARY = JSON.stringify(join(ROOT, "presets/library.ts"));
const limiter = `
import { KeyOwner as Owner } from ${LIBRARY};
export { RegionHub, RateLimiter } from ${LIBRARY};
export class KeyOwner extends Owner {
  command(...args) {
    console.log("trace: command");
    return super.command(...args);
  }
}
export default { fetch: () => new Response() };`;
const app = `
export default {
  async fetch(request, { LIMITER }) {
    if (request.method === "GET") return new Response();
    request.signal.addEventListener("abort", () => console.log("trace: left"));
    const [method, input] = await request.json();
    return Response.json(await LIMITER[method](input));
  },
};`;
const RULES = { jobs: { match: false, algorithm: "concurrent", limit: 1, hold_max: "10m", deadline: "10s" } };
const variables = { RULES, KEY_SECRET: "the secret of a test" };
const log = new EventEmitter();
let commands = 0;
const { first, second } = await startWorkers(
  {
    running: { code: limiter, variables },
    fresh: { code: limiter, variables, objects: { KeyOwner: "running", RegionHub: "running" } },
    first: { code: app, classes: [], limiter: "running" },
    second: { code: app, classes: [], limiter: "fresh" },
  },
  {
    onOutput(line) {
      if (line.includes("trace: left")) {
        log.emit("left");
      }
      if (line.includes("trace: command") && ++commands === 2) {
        log.emit("queued");
      }
    },
  },
);
const call = async (...args: [method: string, input: object]) =>
  (await fetch(`${first}`, { method: "POST", body: JSON.stringify(args) })).json();

it("the first call of an isolate takes no slot after its caller has left", async () => {
  const job = { rule: "jobs", key: "import", waitMs: 15_000 };
  const { receipt } = (await call("acquire", job)) as { receipt: string };
  const queued = request(`${second}`, { method: "POST", agent: false });
  queued.on("error", () => {}).end(JSON.stringify(["acquire", job]));
  await once(log, "queued");
  // Local workerd does not report an orderly close as a disconnect.
  queued.socket?.resetAndDestroy();
  await once(log, "left");
  await call("settle", { receipt });
  expect(await call("acquire", job)).toMatchObject({ success: true });
});
