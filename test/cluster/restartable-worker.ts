/** Deploys a Worker repeatedly onto one storage folder. Its clock starts on the 10th of a month, and can skip months. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { importFromSource } from "../previous-release.ts";
import { runCli } from "./cli.ts";
import { useTestClock } from "./test-clock.ts";
import { runWorkers, type WorkerSpec, type Workers } from "./workers.ts";

const ADMIN_TOKEN = "the admin token of this test, which is long";

const RULES = { api: { window: "month", deadline: "10s", limit: 10 } };

const buildProgram = (source: string): string =>
  importFromSource(
    source,
    `import { createLimiter } from "onecount";
    import { api } from "onecount/api";
    export { KeyOwner, RateLimiter, RegionHub } from "onecount";

    const limiter = createLimiter({ rules: ${JSON.stringify(RULES)}, plugins: [api] });
    const app = limiter.protect(() => new Response("ok"), "api");
    export default {
      async fetch(request, env, ctx) {
        const { pathname } = new URL(request.url);
        if (pathname === "/clock") return Response.json(setTestClock(await request.json()) ?? null);
        const target = { "/code": limiter, "/binding": ctx.exports.RateLimiter }[pathname];
        if (target === undefined) return app.fetch(request, env, ctx);
        const [method, ...args] = JSON.parse(await request.text(), (name, value) => (name === "anchor" ? new Date(value) : value));
        return Response.json(await target[method](...args).catch(({ message }) => ({ error: message })));
      },
    };`,
  );

// biome-ignore lint/suspicious/noExplicitAny: the tests compare these values with expected ones
type Json = any;

interface DeployOptions {
  /** The source folder of the Workers. */
  readonly source?: string;
  /** The source folder of the Durable Objects. The default is that of the Workers. */
  readonly objects?: string;
}

const bundles = new Map<string, Buffer>();

export async function createDeployment() {
  const storage = await mkdtemp(join(tmpdir(), "onecount-storage-"));
  const log: string[] = [];
  let workers: Workers | undefined;
  let month = 0;
  const year = new Date().getUTCFullYear() + 1;
  const startedAt = Date.now();
  const getOffset = (): number => Date.UTC(year, month, 10) - startedAt;
  afterAll(async () => {
    await workers?.stop();
    await rm(storage, { recursive: true, force: true });
  });

  async function send(worker: string, path: string, body?: unknown): Promise<Json> {
    const init = { headers: { Authorization: `Bearer ${ADMIN_TOKEN}` } };
    const post = body !== undefined && { method: "POST", body: JSON.stringify(body) };
    return (await fetch(`${workers?.urls[worker]}${path}`, { ...init, ...post })).json();
  }

  /** @param next the number of months since the start */
  async function setMonth(next: number): Promise<void> {
    month = next;
    for (const name of Object.keys(workers?.urls ?? {})) {
      await send(name, "/clock", getOffset());
    }
  }

  /** Restarts all isolates and Durable Objects. Only their storage is kept. */
  async function deploy({ source = ROOT, objects = source }: DeployOptions = {}): Promise<void> {
    await workers?.stop();
    const createWorker = (folder: string): WorkerSpec => ({
      code: buildProgram(folder),
      variables: { ADMIN_TOKEN, KEY_SECRET: "the secret of a test", KEY_DISPLAY: "plain" },
      objects: { KeyOwner: "site", RegionHub: "site" },
    });
    workers = await runWorkers(
      { site: createWorker(objects), admin: createWorker(source) },
      {
        storageFolder: storage,
        bundles,
        plugins: [useTestClock({ firesTimers: false })],
        onOutput: (line) => log.push(line),
      },
    );
    await setMonth(month);
  }

  const getApiUrl = (): string => `${workers?.urls.admin}/_onecount`;
  return {
    deploy,
    setMonth,
    log,
    /** Returns the path of a temporary file with this text. */
    async writeFile(text: string): Promise<string> {
      const path = join(storage, "entries.json");
      await writeFile(path, text);
      return path;
    },
    now: (): number => Date.now() + getOffset(),
    code: (...call: unknown[]) => send("admin", "/code", call),
    binding: (...call: unknown[]) => send("admin", "/binding", call),
    http: (route: string, body?: object) => send("admin", `/_onecount/v1/${route}`, body),
    async cli(...args: string[]) {
      const { code, stdout, stderr } = await runCli(args, {
        ONECOUNT_URL: getApiUrl(),
        ONECOUNT_TOKEN: ADMIN_TOKEN,
      });
      return { code, output: stdout + stderr };
    },
  };
}
