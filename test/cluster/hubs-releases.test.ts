/** Banned networks, site-wide bans, queues and the dashboard's stream beside version 0.12.0, with and without plug-ins. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { importFromSource, PREVIOUS } from "../previous-release.ts";
import { until } from "./client.ts";
import { runWorkers, type WorkerSpec, type Workers } from "./workers.ts";

const ADMIN_TOKEN = "0123456789abcdef0123456789abcdef";
const RULES = {
  site: { match: { path: "/" }, limit: 100_000, window: "1m", deadline: "10s" },
  slots: { limit: 1, algorithm: "concurrent", hold_max: "1h", deadline: "10s" },
};

const SOURCES = { old: `${PREVIOUS}`, new: ROOT };
type Build = keyof typeof SOURCES;
const DIRECTIONS = [
  ["old", "new"],
  ["new", "old"],
] as const;

const buildProgram = (entry: string, hasApi: boolean): string => `
  import { createLimiter } from "${entry}";
  ${hasApi ? 'import { api } from "onecount/api";' : ""}
  export { KeyOwner, RegionHub } from "${entry}";

  const limiter = createLimiter({ plugins: [${hasApi ? "api" : ""}] });
  const app = limiter.protect(() => new Response("ok"));
  export default {
    async fetch(request, env, ctx) {
      if (!request.url.endsWith("/call")) return app.fetch(request, env, ctx);
      const [method, ...args] = await request.json();
      return Response.json(await limiter[method](...args));
    },
  };`;

describe.skipIf(PREVIOUS === undefined).each([
  ["onecount", true],
  ["onecount/core", false],
])("%s", async (entry, hasApi) => {
  const storageFolder = await mkdtemp(join(tmpdir(), "onecount-storage-"));
  const bundles = new Map<string, Buffer>();
  const log: string[] = [];
  /** An IP address for each ban that has been set so far. */
  const banned: string[] = [];
  let workers: Workers | undefined;
  afterAll(async () => {
    await workers?.stop();
    await rm(storageFolder, { recursive: true, force: true });
  });

  async function deploy(objects: Build): Promise<void> {
    await workers?.stop();
    const createWorker = (build: Build): WorkerSpec => ({
      code: importFromSource(SOURCES[build], buildProgram(entry, hasApi)),
      variables: { RULES, ADMIN_TOKEN, KEY_SECRET: "the secret of a test", KEY_DISPLAY: "plain" },
      objects: { KeyOwner: "objects", RegionHub: "objects" },
    });
    workers = await runWorkers(
      { objects: createWorker(objects), old: createWorker("old"), new: createWorker("new") },
      { storageFolder, bundles, onOutput: (line) => log.push(line) },
    );
  }

  async function call<Result>(build: Build, ...args: unknown[]): Promise<Result> {
    const response = await fetch(`${workers?.urls[build]}/call`, {
      method: "POST",
      body: JSON.stringify(args),
    });
    return response.json() as Result;
  }

  const visit = async (build: Build, ip: string): Promise<number> =>
    (await fetch(`${workers?.urls[build]}/`, { headers: { "CF-Connecting-IP": ip } })).status;

  describe.each([
    ["before the upgrade of the objects", "old"],
    ["after their upgrade", "new"],
    ["after their rollback", "old"],
  ] as const)("%s", (_, objects) => {
    beforeAll(() => deploy(objects));

    it.each(DIRECTIONS)(
      "the bans from the %s Worker, and all earlier ones, apply in the %s one",
      async (from, to) => {
        for (const rule of ["site", "*"]) {
          const network = `198.51.${banned.length}`;
          await call(from, "block", rule, `${network}.0/24`, "forever", { network: true, reason: "botnet" });
          banned.push(`${network}.7`);
        }

        for (const ip of banned) {
          await until(`the ban of ${ip}`, async () => (await visit(to, ip)) === 429);
        }
        expect(await visit(to, "192.0.2.1")).toBe(200);
        expect(await call(to, "listBlocks")).toMatchObject({
          blocks: banned.map(() => ({ reason: "botnet" })),
        });
      },
    );

    it.each(DIRECTIONS)(
      "a slot that the %s Worker frees goes to a call that waits in the %s one",
      async (from, to) => {
        const { receipt } = await call<{ receipt: string }>(from, "reserve", "slots", "ann");
        expect(await call(to, "reserve", "slots", "ann")).toMatchObject({ reason: "limit" });
        const waiting = call<{ receipt: string }>(to, "reserve", "slots", "ann", { wait: "1m" });
        expect(await call(from, "peek", "slots", "ann")).toMatchObject({ remaining: 0 });

        expect(await call(from, "settle", receipt)).toBe(true);
        expect(await call(to, "settle", (await waiting).receipt)).toBe(true);
        expect(log.filter((line) => /unreadable|limiter-fault|bad-config/.test(line))).toEqual([]);
      },
    );

    if (hasApi) {
      it.each(DIRECTIONS)(
        "a client of the %s Worker appears in the stream of the %s one",
        async (from, to) => {
          const { body } = await fetch(`${workers?.urls[to]}/_onecount/v1/live`, {
            headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
          });
          // Node cancels a body that is not locked when it collects the response.
          const chunks = (body as ReadableStream).pipeThrough(new TextDecoderStream());
          const ip = `203.0.${banned.length}.${from === "old" ? 1 : 2}`;
          await visit(from, ip);

          let text = "";
          for await (const chunk of chunks) {
            text += chunk;
            if (text.includes(`ip=${ip}`)) {
              break;
            }
          }
          expect(text).toContain(`ip=${ip}`);
        },
      );
    }
  });
});
