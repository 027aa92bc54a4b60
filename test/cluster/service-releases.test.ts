/** An application and its limiter are deployed in any order, so each must limit correctly beside the previous release. */
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { PREVIOUS } from "../previous-release.ts";
import { sendOnWire } from "./wire.ts";
import { startWorkers, type WorkerSpec } from "./workers.ts";

const TWO = { match: false, limit: 2, window: "300d", deadline: "10s" };
const RULES = { login: TWO, users: TWO, batch: TWO, auth: TWO };
const PREFLIGHT = { "Access-Control-Request-Method": "POST", "X-Edge-Node": "fra7" };

const preset = (root: string, name: string): string => JSON.stringify(join(root, "presets", name));

const describeLimiter = (root: string): WorkerSpec => ({
  code: `import { createLimiter } from ${preset(root, "library.ts")};
    import { serveLimiter } from ${preset(root, "service.ts")};
    export { KeyOwner } from ${preset(root, "library.ts")};
    export const RateLimiter = serveLimiter(createLimiter());
    export default {};`,
  classes: ["KeyOwner"],
  variables: { RULES, KEY_SECRET: "c0ffee12345678900987654321eeff0c5a5b5c5d", TRUSTED_PROXIES: "10.0.0.1" },
});

const describeApplication = (root: string, limiter: string): WorkerSpec => ({
  code: `import { createBetterAuthStorage } from ${preset(root, "adapters.ts")};
    import { connectLimiter } from ${preset(root, "service.ts")};
    const limiter = connectLimiter();
    const getQuery = (request, name) => new URL(request.url).searchParams.get(name);
    function key(request) {
      request.runs = (request.runs ?? 0) + 1;
      return request.headers.get("X-Customer") ?? getQuery(request, "key") ?? "guest";
    }
    const routes = {
      "/login": limiter.protect(() => new Response("ok"), "login").fetch,
      "/users": limiter.protect((request) => new Response(request.runs + " run"), "users", { key }).fetch,
      "/ban": async (request) => Response.json(await limiter.block("users", getQuery(request, "key"), "1h")),
      "/forget": () => limiter.forget("users", "ann").then(() => new Response("erased"), ({ message }) => new Response(message)),
      async "/batch"(request) {
        const calls = Array.from({ length: getQuery(request, "calls") }, () => limiter.limit("batch", request));
        const reasons = (await Promise.all(calls)).map(({ reason = "allowed" }) => reason);
        return new Response(Object.entries(Object.groupBy(reasons, String)).sort().map(([name, all]) => all.length + " " + name).join(", "));
      },
      async "/auth"(request) {
        const storage = createBetterAuthStorage(limiter, "auth", { request });
        return Response.json((await storage.consume("10.0.0.1|/sign-in", { window: 86_400, max: 1 })).allowed);
      },
    };
    export default { fetch: (request, ...rest) => routes[new URL(request.url).pathname](request, ...rest) };`,
  classes: [],
  limiter,
});

const urls =
  PREVIOUS === undefined
    ? {}
    : await startWorkers({
        "new-limiter": describeLimiter(ROOT),
        "old-limiter": describeLimiter(PREVIOUS),
        "new-application": describeApplication(ROOT, "old-limiter"),
        "old-application": describeApplication(PREVIOUS, "new-limiter"),
      });

/** Returns the body, or the status of a rejection. */
async function send(worker: string, target: string, headers = {}, method = "GET"): Promise<string | number> {
  const { status, body } = await sendOnWire(urls[worker] + target, {
    method,
    headers: { "CF-Connecting-IP": "192.0.2.1", ...headers },
  });
  return status === 200 ? body.toString() : status;
}

describe.runIf(PREVIOUS)("beside version 0.12.0", { timeout: 60_000 }, () => {
  describe.each(["new-application", "old-application"])("the %s", (worker) => {
    it("limits requests and batches", async () => {
      for (const result of ["ok", "ok", 429]) {
        expect(await send(worker, "/login")).toBe(result);
      }
      expect(await send(worker, "/batch?calls=100")).toBe("2 allowed, 98 limit");
    });

    it("counts an imitated preflight but no real one, and runs the key function once", async () => {
      for (const result of ["1 run", "1 run", 429]) {
        expect(await send(worker, "/users", { ...PREFLIGHT, "X-Customer": "ann" }, "OPTIONS")).toBe(result);
        for (const target of ["/users", "/users?key=bob"]) {
          expect(await send(worker, target, PREFLIGHT, "OPTIONS")).toBe("1 run");
        }
      }
    });

    it("rejects a preflight with a banned key in its URL", async () => {
      await send(worker, "/ban?key=eve");
      expect(await send(worker, "/users?key=eve", PREFLIGHT, "OPTIONS")).toBe(429);
    });
  });

  it("the old limiter erases a key for the new application", async () => {
    expect(await send("new-application", "/forget")).toBe("erased");
  });

  it("the new application bounds a batch with large headers", async () => {
    const client = { "CF-Connecting-IP": "192.0.2.2" };
    const padding = Object.fromEntries(
      Array.from({ length: 8 }, (_, index) => [`x-${index}`, "a".repeat(12_000)]),
    );
    expect(await send("new-application", "/batch?calls=2", client)).toBe("2 allowed");
    expect(await send("new-application", "/batch?calls=1400", { ...client, ...padding })).toBe(
      "63 limit, 1337 unavailable",
    );
  });

  it("the new limiter counts each visitor of Better Auth behind a proxy", async () => {
    for (const result of ["true", "false"]) {
      for (const visitor of ["198.51.100.1", "198.51.100.2"]) {
        expect(
          await send("old-application", "/auth", {
            "CF-Connecting-IP": "10.0.0.1",
            "X-Forwarded-For": visitor,
          }),
        ).toBe(result);
      }
    }
  });
});
