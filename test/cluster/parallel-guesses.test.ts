/** An owner keeps a new client's first guess only in memory. What becomes of the limit if that guess never ends? */
import { join } from "node:path";
import { describe, expect, it, vi } from "vitest";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import { startWorkers, type WorkerSpec } from "./workers.ts";

const LIMIT = 5;
const SITES = ["a", "b", "c", "d"];

/** `/guess` responds with 401 as soon as the password check has started. With `stalls`, the check never ends. */
const code = `import { createLimiter, KeyOwner as Base } from ${JSON.stringify(join(ROOT, ENTRIES.index))};
  export { RegionHub } from ${JSON.stringify(join(ROOT, ENTRIES.index))};
  const limiter = createLimiter();

  async function guess({ account, stalls }) {
    const { promise: started, resolve } = Promise.withResolvers();
    const check = () => (resolve(), stalls && scheduler.wait(100_000));
    const attempt = limiter.attempt({ account }, check, { failed: () => true });
    const result = await (stalls ? Promise.race([started, attempt]) : attempt);
    const body = new ReadableStream({
      start: (stream) => (stream.enqueue(new Uint8Array(1)), attempt.then(() => stream.close())),
    });
    return new Response(body, { status: result?.rejection ? 429 : 401 });
  }

  const owners = new Map();
  export class KeyOwner extends Base {
    ask(frame) {
      owners.set(/user-[a-z]+/.exec(new TextDecoder().decode(frame))?.[0], this.ctx.id.toString());
      return super.ask(frame);
    }
    async guess(query) {
      return (await guess(query)).status;
    }
    countRows() {
      return [...this.ctx.storage.kv.list()].length;
    }
    async crash() {
      await this.ctx.storage.sync();
      this.ctx.abort("rows: " + this.countRows());
    }
  }

  const crash = (stub) => stub.crash().catch(({ message }) => Number(/rows: (\\d+)/.exec(message)[1]));

  export default {
    async fetch(request, { KEY_OWNER }) {
      const { pathname, searchParams } = new URL(request.url);
      const query = Object.fromEntries(searchParams);
      if (pathname === "/guess") return guess(query);
      if (pathname === "/guess-and-die") {
        const host = KEY_OWNER.get(KEY_OWNER.newUniqueId());
        const status = await host.guess(query);
        await crash(host);
        return new Response(null, { status });
      }
      const owner = KEY_OWNER.get(KEY_OWNER.idFromString(owners.get(query.account)));
      return Response.json(await (pathname === "/restart" ? crash(owner) : owner.countRows()));
    },
  };`;

const worker: WorkerSpec = {
  code,
  variables: {
    KEY_SECRET: "c0ffee12345678900987654321eeff0c5a5b5c5d",
    // Lease requests then name their account, by which the test finds its owner.
    KEY_DISPLAY: "plain",
    RULES: { account: { match: false, limit: LIMIT, window: "1h", count: "failures", deadline: "10s" } },
  },
  objects: { KeyOwner: "objects", RegionHub: "objects" },
};

const urls = await startWorkers(Object.fromEntries([...SITES, "objects"].map((name) => [name, worker])));

/** Sends the rest of 200 guesses at once, and returns how many of all were checked. */
async function countChecked(first: Response, query: string): Promise<number> {
  const others = Array.from({ length: 199 }, (_, index) =>
    fetch(`${urls[SITES[index % SITES.length] as string]}/guess?${query}`),
  );
  const responses = [first, ...(await Promise.all(others))];
  await Promise.all(responses.map(({ body }) => body?.cancel()));

  expect(responses.filter(({ status }) => status !== 401 && status !== 429)).toEqual([]);
  return responses.filter(({ status }) => status === 401).length;
}

/** Both routes return the number of the owner's rows. */
const callOwner = async (route: "rows" | "restart", account: string): Promise<number> =>
  Number(await (await fetch(`${urls.objects}/${route}?account=${account}`)).text());

/** Once the row is written, not even a restart may lose the guess. */
async function restartAfterWrite(account: string): Promise<void> {
  await vi.waitUntil(() => callOwner("rows", account), { timeout: 30_000, interval: 200 });
  await callOwner("restart", account);
}

describe.concurrent("200 parallel guesses", { timeout: 60_000 }, () => {
  it.each(["account=user-fast", "account=user-slow&stalls=yes"])(
    "stop at the limit with %s",
    async (query) => {
      expect(await countChecked(await fetch(`${urls.a}/guess?${query}`), query)).toBe(LIMIT);
    },
  );

  it("stop at the limit after a disconnect during the first check", async () => {
    const first = await fetch(`${urls.a}/guess?account=user-gone&stalls=yes`);
    await first.body?.cancel();
    await restartAfterWrite("user-gone");
    expect(await countChecked(first, "account=user-gone")).toBe(LIMIT);
  });

  it("stop at the limit if the first check is killed with its limiter", async () => {
    const first = await fetch(`${urls.objects}/guess-and-die?account=user-killed&stalls=yes`);
    await restartAfterWrite("user-killed");
    expect(await countChecked(first, "account=user-killed")).toBe(LIMIT);
  });

  it("stop at one more if the owner restarts before it has written the first", async () => {
    const first = await fetch(`${urls.objects}/guess?account=user-lucky&stalls=yes`);
    // A busy machine can take longer than the owner waits.
    const rows = await callOwner("restart", "user-lucky");
    expect(await countChecked(first, "account=user-lucky")).toBe(rows === 0 ? LIMIT + 1 : LIMIT);
  });
});
