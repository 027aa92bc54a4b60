/** `limiter.attempt` works while only the application or only its limiter runs version 0.12.0. */
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { PREVIOUS } from "../previous-release.ts";
import { sendOnWire } from "./wire.ts";
import { startWorkers, type WorkerSpec } from "./workers.ts";

const FAILURES = { match: false, window: "300d", deadline: "10s", count: { status: [401, 502] } };
const RULES = { ip: { ...FAILURES, limit: 3 }, account: { ...FAILURES, limit: 4 } };

const preset = (root: string, name: string): string => JSON.stringify(join(root, "presets", name));

const describeLimiter = (root: string): WorkerSpec => ({
  code: `import { createLimiter } from ${preset(root, "library.ts")};
    import { serveLimiter } from ${preset(root, "service.ts")};
    export { KeyOwner } from ${preset(root, "library.ts")};
    export const RateLimiter = serveLimiter(createLimiter());
    export default {};`,
  classes: ["KeyOwner"],
  variables: { RULES, KEY_SECRET: "c0ffee12345678900987654321eeff0c5a5b5c5d" },
});

/** Makes `calls` attempts at once, and responds with how many had each outcome. */
const describeApplication = (root: string, limiter: string): WorkerSpec => ({
  code: `import { connectLimiter } from ${preset(root, "service.ts")};
    const limiter = connectLimiter();
    async function logIn(request, { email, password, isList }) {
      const check = async () => {
        if (password === "throw") throw new Error("threw");
        return password === "right" ? "in" : "wrong";
      };
      const keys = { ip: request, account: isList ? [request, email] : email };
      const { value, rejection } = await limiter.attempt(keys, check, { failed: (value) => value !== "in" });
      return value ?? rejection.reason + " of " + rejection.rule;
    }
    export default {
      async fetch(request) {
        const query = Object.fromEntries(new URL(request.url).searchParams);
        const calls = Array.from({ length: query.calls ?? 1 }, () => logIn(request, query).catch((error) => error.message));
        const groups = Object.entries(Object.groupBy(await Promise.all(calls), String));
        return Response.json(Object.fromEntries(groups.map(([name, all]) => [name, all.length])));
      },
    };`,
  classes: [],
  limiter,
});

const urls =
  PREVIOUS === undefined
    ? {}
    : await startWorkers({
        "new-limiter": describeLimiter(ROOT),
        "old-limiter": describeLimiter(PREVIOUS),
        "old-application": describeApplication(PREVIOUS, "new-limiter"),
        "new-application": describeApplication(ROOT, "old-limiter"),
      });

async function send(worker: string, client: number, query: string, isPreflight = false): Promise<unknown> {
  const { body } = await sendOnWire(`${urls[worker]}/?${query}`, {
    method: isPreflight ? "OPTIONS" : "GET",
    headers: { "CF-Connecting-IP": `192.0.2.${client}`, "Access-Control-Request-Method": "POST" },
  });
  return JSON.parse(body.toString());
}

describe.runIf(PREVIOUS)("beside version 0.12.0", { timeout: 60_000 }, () => {
  it.each(["old-application", "new-application"])(
    "in the %s, attempts count by their outcome",
    async (worker) => {
      expect(await send(worker, 1, "email=ann&password=right&calls=8")).toEqual({ in: 8 });
      expect(await send(worker, 1, "email=ann&password=throw")).toEqual({ threw: 1 });
      expect(await send(worker, 1, "email=ann&calls=50", true)).toEqual({ wrong: 2, "limit of ip": 48 });
      expect(await send(worker, 2, "email=ann")).toEqual({ wrong: 1 });
      expect(await send(worker, 3, "email=ann&password=right")).toEqual({ "limit of account": 1 });
      expect(await send(worker, 3, "email=bob&password=right")).toEqual({ in: 1 });
    },
  );

  it.each(["old-application", "new-application"])(
    "in the %s, an attempt takes a key list",
    async (worker) => {
      expect(await send(worker, 4, "email=eve&isList=yes")).toEqual({ wrong: 1 });
    },
  );
});
