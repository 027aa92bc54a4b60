/** What RPC could change: each test has the same expectation for an embedded limiter and for `connectLimiter`. */
import { once } from "node:events";
import { join } from "node:path";
import { build } from "esbuild";
import { describe, expect, it, vi } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { takeViolations } from "./violations.ts";
import { sendOnWire } from "./wire.ts";
import { startWorkers, type WorkerSpec } from "./workers.ts";

const exact = { window: "300d", deadline: "10s", exact: true };
const RULES = {
  login: { match: { path: "/login" }, limit: 1, ...exact },
  search: { match: { path: "/search" }, limit: 2, ...exact },
  captcha: { match: { path: "/form/*" }, limit: 1, action: { kind: "tag", header: "x-suspect" }, ...exact },
  forms: { match: false, limit: 100, ...exact },
  invites: { match: false, limit: 5, ...exact },
  paid: { match: false, limit: 3, limits: { pro: 100 }, ...exact },
  tokens: { match: false, limit: 10_000, ...exact },
  sockets: { match: false, algorithm: "concurrent", limit: 3, hold_max: "1h", deadline: "10s" },
};
const variables = { RULES, KEY_SECRET: "c0ffee12345678900987654321eeff0c5a5b5c5d" };
const PATIENT = { timeout: 10_000 };

const path = (file: string): string => JSON.stringify(join(ROOT, file));
const PROGRAM = `import { createProgram } from ${path("test/fixtures/service-program.js")};`;
const describeEngine = (code: string): WorkerSpec => ({
  code: `import { createLimiter, KeyOwner } from ${path("presets/library.ts")}; export { KeyOwner }; ${code}`,
  classes: ["KeyOwner"],
  variables,
});
const describeLimiter = (methods = ""): WorkerSpec =>
  describeEngine(
    `import { serveLimiter } from ${path("presets/service.ts")};
    export class RateLimiter extends serveLimiter(createLimiter()) { ${methods} }
    export default {};`,
  );
const describeClient = (handler: string, limiter = "limiter"): WorkerSpec => ({
  code: `${PROGRAM} import { connectLimiter } from ${path("presets/service.ts")}; export default ${handler};`,
  classes: [],
  limiter,
});

// In one process, the limiter's timers could not fire while the application computes.
const { limiter = "" } = await startWorkers({ limiter: { ...describeLimiter(), servesRpc: true } });
const lines: string[] = [];
const urls = await startWorkers(
  {
    embedded: describeEngine(`${PROGRAM} export default createProgram(createLimiter);`),
    limiter: describeLimiter(),
    connected: describeClient("createProgram(connectLimiter)"),
    distant: describeClient("createProgram(connectLimiter)", limiter),
    misspelled: describeClient(
      'connectLimiter({ binding: "LIMTER", onFailure: "closed" }).protect(() => new Response())',
    ),
    oversized: describeClient(
      'connectLimiter().protect(() => new Response(), "paid", { plan: () => "p".repeat(5e6) })',
    ),
    "other-protocol": describeLimiter(
      "exchange(version, ...args) { return super.exchange(version + 1, ...args); }",
    ),
    mismatched: describeClient("createProgram(connectLimiter)", "other-protocol"),
  },
  { onOutput: (line) => void lines.push(line) },
);

let lastIp = 0;

/** Returns a function that sends requests from a new IP address. It returns the body, or the status of a rejection. */
function createClient(worker: string) {
  lastIp += 1;
  const ip = `192.0.2.${lastIp}`;
  return async (target: string, headers: object = {}, more: object = {}): Promise<string | number> => {
    const { status, body } = await sendOnWire(urls[worker] + target, {
      ...more,
      headers: { "cf-connecting-ip": ip, ...headers },
    });
    return status === 200 ? body.toString() : status;
  };
}

const expectLogged = (pattern: RegExp): Promise<void> =>
  vi.waitFor(() => expect(lines.join("\n")).toMatch(pattern), PATIENT);

describe.each(["embedded", "connected"])("%s", { timeout: 60_000 }, (setup) => {
  const expectRemaining = (target: string, remaining: number, worker = setup): Promise<void> => {
    const send = createClient(worker);
    return vi.waitFor(async () => expect(await send(`/remaining/${target}`)).toBe(`${remaining}`), PATIENT);
  };

  it.each([
    ["short", Object.fromEntries(Array.from({ length: 1_030 }, (_, index) => [`x-${index}`, "1"]))],
    ["repeated", { "x-same": Array(1_030).fill("1") }],
  ])("decides a request with 1,030 %s headers", async (_, headers) => {
    const send = createClient(setup);
    const post = () => send("/form/limited", headers, { method: "POST", body: "a" });
    expect([await send("/login", headers), await send("/login", headers)]).toEqual(["ok", 429]);
    expect([await send("/invite", headers), await send("/invite", headers)]).toEqual(["true", "false"]);
    expect([await post(), await post()]).toEqual(["ok", "captcha"]);
  });

  it.each(["parallel", "loop", "request"])(
    "allows 5 of 100 operations within Cloudflare's limit on calls: %s",
    async (batch) => {
      expect(await createClient(setup)(`/batch/${batch}`)).toBe("5");
      expect(await takeViolations()).toEqual([]);
    },
  );

  it("rejects the calls that Cloudflare refuses", async () => {
    expect(await createClient(setup)("/batch/unrelated")).toBe("5");
    if (setup === "connected") {
      await expectLogged(/service-call-limit/);
    }
    await takeViolations();
  });

  it("frees the slot of a closed WebSocket", async () => {
    const socket = new WebSocket(`${urls[setup]?.replace("http", "ws")}/socket`);
    await once(socket as never, "open");
    await expectRemaining("sockets/ann", 2);
    socket.close(1000);
    await expectRemaining("sockets/ann", 3);
  });

  it("finishes a call that is not awaited", async () => {
    await createClient(setup)("/unawaited");
    await expectRemaining("invites/unawaited", 0);
  });

  it("runs functions with the request's AsyncLocalStorage", async () => {
    expect(await createClient(setup)("/paid")).toBe("ok");
    await expectRemaining("paid/ann?plan=pro", 95);
  });

  it.each(["limited", "other"])("keeps a tag behind a second middleware: %s", async (form) => {
    const send = createClient(setup);
    const post = () =>
      send(`/form/${form}`, { "transfer-encoding": "chunked" }, { method: "POST", body: "a" });
    expect([await post(), await post()]).toEqual(["ok", "captcha"]);
  });

  it("counts a request once under two limiter objects", async () => {
    const send = createClient(setup);
    expect([await send("/search"), await send("/search"), await send("/search")]).toEqual(["ok", "ok", 429]);
  });

  it("applies timeoutMs to a function that waits, but not to one that computes", async () => {
    const worker = setup === "connected" ? "distant" : setup;
    const send = createClient(worker);
    expect([await send("/stuck"), await send("/tokens")]).toEqual(["ok", "ok"]);
    await expectRemaining("tokens/ann", 5_000, worker);
    await expectRemaining("tokens/bob", 9_999, worker);
  });

  it("counts a huge key from a function across IP addresses", async () => {
    expect([await createClient(setup)("/huge-key"), await createClient(setup)("/huge-key")]).toEqual([
      "ok",
      429,
    ]);
  });
});

describe("connectLimiter", { timeout: 60_000 }, () => {
  it("rejects a request whose function returns more than it can send", async () => {
    expect(await createClient("oversized")("/")).toBe(413);
  });

  it("applies onFailure to a wrong setup, and logs what to correct", async () => {
    expect(await createClient("misspelled")("/")).toBe(503);
    await expectLogged(/"fix":"Add the service binding LIMTER/);
  });

  it("the Better Auth adapter adds no engine code", async () => {
    const { outputFiles } = await build({
      entryPoints: [join(ROOT, "worker/adapters/better-auth.ts")],
      bundle: true,
      minify: true,
      write: false,
      external: ["cloudflare:workers"],
      format: "esm",
    });
    expect(outputFiles[0]?.contents.length).toBeLessThan(8_000);
  });

  it("says why it cannot use a limiter with another protocol version", async () => {
    expect(await createClient("mismatched")("/login")).toBe("ok");
    await expectLogged(/service-unreachable.*Deploy both with the same version/);
  });
});
