/** The package in Node, and in Workers that are bundled or configured unusually. Only Node may count in memory. */
import { build } from "esbuild";
import { describe, expect, inject, it } from "vitest";
import { runWorkers, type WorkerSpec } from "../cluster/workers.ts";
import { createProject, run } from "./tools.ts";

const LIMITER = `
  import { createLimiter } from "onecount";
  export { KeyOwner } from "onecount";
  const rules = { api: { limit: 2, window: "1h", deadline: "10s" } };
  const limiter = createLimiter({ rules });`;

describe("in Node", () => {
  const runScript = (name: string, script: string) =>
    run(createProject(`runtimes-${name}`, { "main.mjs": script }), process.execPath, "main.mjs");

  it("every entry point loads", async () => {
    const script = `
      import manifest from "onecount/package.json" with { type: "json" };
      for (const [name, target] of Object.entries(manifest.exports))
        if (typeof target === "object") await import("onecount" + name.slice(1));`;
    expect(await runScript("entries", script)).toEqual({ code: 0, stdout: "", stderr: "" });
  });

  it("a limiter counts in memory, warns once, and leaves one timer that keeps the process running", async () => {
    const script = `${LIMITER}
      const results = [];
      for (let call = 0; call < 3; call += 1) results.push((await limiter.limit("api", "ann")).success);
      await limiter.reset("api", "ann");
      results.push((await limiter.limit("api", "ann")).success);
      console.log(...results, process.getActiveResourcesInfo().filter((kind) => kind === "Timeout").length);`;
    const { code, stdout, stderr } = await runScript("memory", script);
    expect([code, stdout]).toEqual([0, expect.stringContaining("true true false true 1\n")]);
    expect(stderr.match(/the counters are in the memory of this process/g)).toHaveLength(1);
  });

  /** SvelteKit 3 resolves packages as for workerd, and replaces the platform's module with one like this. */
  const runAsSvelteKit = (mode: string, script: string) =>
    run(
      createProject(`runtimes-sveltekit-${mode}`, {
        "main.mjs": script,
        "workers.mjs": `export const env = {}, waitUntil = () => {};
          export const exports = new Proxy({}, { get() { throw new Error("not available"); } });`,
        "hooks.mjs": `import { registerHooks } from "node:module";
          const url = import.meta.resolve("./workers.mjs");
          registerHooks({ resolve: (name, context, next) => next(name === "cloudflare:workers" ? url : name, context) });`,
      }),
      process.execPath,
      ...["--import=./hooks.mjs", "--conditions=workerd", `--conditions=${mode}`, "main.mjs"],
    );

  it("the package loads during a build of SvelteKit 3", async () => {
    expect(await runAsSvelteKit("production", LIMITER)).toEqual({ code: 0, stdout: "", stderr: "" });
  });

  it("a limiter counts in the development server of SvelteKit 3", async () => {
    const script = `${LIMITER}
      const limit = async () => (await limiter.limit("api", "ann")).success;
      console.log(await limit(), await limit(), await limit());`;
    expect(await runAsSvelteKit("development", script)).toMatchObject({
      stdout: expect.stringContaining("true true false"),
    });
  });
});

describe("in workerd", () => {
  const WORKER = `${LIMITER}
    export default {
      async fetch(request, env) {
        const used = request.url.endsWith("/env") ? createLimiter({ rules, env }) : limiter;
        const { success, source } = await used.limit("api", "ann");
        const { message } = source === "fallback" ? await used.peek("api", "ann").catch((error) => error) : {};
        return new Response(success + (source === "fallback" ? " by fallback: " + message : ""));
      },
    };`;

  async function bundle(contents: string, platform: "node" | "browser"): Promise<string> {
    const { outputFiles } = await build({
      stdin: { contents, resolveDir: inject("projects") },
      external: ["cloudflare:workers"],
      bundle: true,
      format: "esm",
      write: false,
      platform,
      logLevel: "silent",
    });
    return outputFiles[0]?.text ?? "";
  }

  /** Returns the bodies of three responses. */
  async function callWorker(spec: WorkerSpec, path = "/"): Promise<string[]> {
    const defaults: Partial<WorkerSpec> = {
      compatibilityDate: "2026-01-01",
      classes: ["KeyOwner"],
      isBound: false,
    };
    const { urls, stop } = await runWorkers({ site: { ...defaults, ...spec } });
    try {
      const bodies: string[] = [];
      while (bodies.length < 3) {
        bodies.push(await (await fetch(urls.site + path)).text());
      }
      return bodies;
    } finally {
      await stop();
    }
  }

  it("a bundle for Node uses the real Durable Object, and counts locally if the class is not declared", async () => {
    const spec = { code: await bundle(WORKER, "node"), compatibilityFlags: ["nodejs_compat"] };
    expect(spec.code).toContain("the counters are in the memory of this process");
    expect(await callWorker(spec)).toEqual(["true", "true", "false"]);
    const [first, , third] = await callWorker({ ...spec, classes: [] });
    expect(first).toMatch(/^true by fallback: .*the class KeyOwner is not declared/);
    expect(third).toMatch(/^false/);
  });

  it("under nodejs_compat, the limiter does not load Buffer, and the application can still use it", async () => {
    const source = `${LIMITER}
      export default {
        async fetch() {
          const { success, source } = await limiter.limit("api", "äö€😀".repeat(20));
          return Response.json([success, source === "fallback", bufferReads.splice(0).length, Buffer.from("a").toString("hex"), bufferReads.pop()]);
        },
      };`;
    const spy = `globalThis.bufferReads = [];
      { const original = Buffer; Object.defineProperty(globalThis, "Buffer", { get: () => (bufferReads.push("read"), original) }); }`;
    const code = spy + (await bundle(source, "browser"));
    expect(await callWorker({ code, compatibilityFlags: ["nodejs_compat"] })).toEqual(
      [true, true, false].map((success) => JSON.stringify([success, false, 0, "61", "read"])),
    );
  });

  it("calls accept an incoming request after OpenNext replaces the class Request", async () => {
    const source = `${LIMITER}
      globalThis.Request = class extends Request {};
      const calls = [
        (request) => limiter.limit("api", request),
        (request) => limiter.limitAll({ api: request }),
        (request) => limiter.limit("api", request, { request }),
      ];
      export default { fetch: async (request) => Response.json((await calls.shift()(request)).success) };`;
    expect(await callWorker({ code: await bundle(source, "browser") })).toEqual(["true", "true", "false"]);
  });

  const CAPTURE_EVENTS = "const events = []; console.warn = (line) => events.push(JSON.parse(line).event);";

  it("a call logs once that the site's own request has no IP address", async () => {
    const source = `${LIMITER} ${CAPTURE_EVENTS}
      const headers = [{ "CF-Connecting-IP": "192.0.2.1" }, {}, {}];
      export default {
        async fetch(request) {
          await limiter.limit("api", new Request(request.url, { headers: headers.shift() }));
          return Response.json(events.filter((event) => event === "hidden-address").length);
        },
      };`;
    expect(await callWorker({ code: await bundle(source, "browser") })).toEqual(["0", "1", "1"]);
  });

  it.each([
    ["limiter.protect(site)", "false"],
    ["site", "true"],
  ])("a route's copy of the package knows whether %s applies the path rules", async (handler, isWarned) => {
    const limiter = `import { createLimiter } from "onecount";
      const rule = { limit: 9, window: "1h" };
      const limiter = createLimiter({ rules: { api: { ...rule, match: { path: "/api" } }, login: { ...rule, match: false } } });`;
    const route = `${limiter} ${CAPTURE_EVENTS}
      export default limiter.protect(() => Response.json(events.includes("misplaced-limiter")), "login");`;
    const folder = createProject("runtimes-copies", { "site.js": await bundle(route, "browser") });
    const wrapper = `${limiter} import site from ${JSON.stringify(`${folder}/site.js`)};
      export { KeyOwner } from "onecount";
      export default ${handler};`;
    expect(await callWorker({ code: await bundle(wrapper, "browser") })).toEqual(Array(3).fill(isWarned));
  });

  it("a bundle for Node throws an explanatory error if it cannot import cloudflare:workers", async () => {
    const [body] = await callWorker({ code: await bundle(WORKER, "node"), compatibilityFlags: [] });
    expect(body).toContain("the Worker was bundled for Node");
  });

  it("the error under disallow_importable_env names the flag, and its advice works", async () => {
    const spec = { code: await bundle(WORKER, "browser"), compatibilityFlags: ["disallow_importable_env"] };
    const [body] = await callWorker(spec);
    expect(body).toContain("the compatibility flag disallow_importable_env hides");
    expect(await callWorker({ ...spec, isBound: true }, "/env")).toEqual(["true", "true", "false"]);
  });

  it("a Worker that imports onecount/testing does not start", async () => {
    const code = await bundle(`${WORKER} export { resetLimiters } from "onecount/testing";`, "browser");
    await expect(callWorker({ code })).rejects.toThrow('The Worker imports "onecount/testing"');
  });
});
