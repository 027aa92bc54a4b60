/** Type-checks user code against the declarations of the packed package. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { isFull } from "../length.ts";
import { compileWith, generateTypes, tsc } from "./compile.ts";
import { createTestingGuideProject } from "./testing-guide-project.ts";
import { copyExample, createProject, ROOT, replaceInFile, run } from "./tools.ts";

const NODE = { "package.json": '{ "type": "module" }' };
const STRICT = ["--noEmit", "--strict", "--skipLibCheck", "false", "--target", "es2022", "--lib", "es2022"];
const BUNDLED = ["--module", "esnext", "--moduleResolution", "bundler"];
const WORKER = [...BUNDLED, "--types", "@cloudflare/workers-types"];

describe("onecount/client", () => {
  const CLIENT = `
    import { admittedOr, RateLimiterClient } from "onecount/client";
    const limiter = new RateLimiterClient({ url: "http://127.0.0.1:1/_onecount", token: "t", fetch });
    const outcome = await limiter.limit({ rule: "login", key: "ip=203.0.113.9" });
    // @ts-expect-error a failure has no quota, and a denial is no failure
    outcome.remaining;
    console.log(outcome.kind, admittedOr(outcome, "open"));
  `;

  it("runs in Node, and compiles there without the types of Workers", async () => {
    const folder = createProject("client", { ...NODE, "service.mts": CLIENT });
    const options = [...STRICT, "--module", "nodenext", "--types", "node", "service.mts"];
    expect(tsc(folder, ...options)).toBe("");
    expect(await run(folder, process.execPath, "service.mts")).toMatchObject({ stdout: "failed true\n" });
  });
});

const BOUND_CLASSES = `
[exports.RegionHub]
type = "durable-object"
storage = "sqlite"

[[durable_objects.bindings]]
name = "KEY_OWNER"
class_name = "KeyOwner"

[[durable_objects.bindings]]
name = "REGION_HUB"
class_name = "RegionHub"
`;

describe("a Worker's project", () => {
  it("compiles with the output of `wrangler types`, and with its own Env and handlers", async () => {
    const folder = copyExample("plain", "generated-types");
    // RateLimitEnv describes the setup with two classes and two bindings.
    replaceInFile(join(folder, "src/index.ts"), "{ KeyOwner }", "{ KeyOwner, RegionHub }");
    replaceInFile(join(folder, "wrangler.toml"), "[vars]\n", `${BOUND_CLASSES}\n[vars]\n`);
    await generateTypes(folder);
    const options = ["--ignoreConfig", ...STRICT, ...BUNDLED];
    const typed = createProject("generated-types/more", {
      "typed.ts": `
        import { createLimiter, type RateLimitEnv } from "onecount";
        export { default } from "onecount/worker";
        const handler = {
          async fetch(request, env, ctx) {
            ctx.waitUntil(Promise.resolve());
            const read: RateLimitEnv = env;
            return new Response(request.url + read.RULES);
          },
          async queue(batch) { void batch.messages[0]?.body.id; },
        } satisfies ExportedHandler<Env, { id: string }>;
        const limiter = createLimiter();
        export const wrapped = limiter.protect(handler, {
          key: (request, { env }) => request.url + env.RULES,
          onDenied: (request, { rule }) => new Response(rule + request.url, { status: 429 }),
        });
        export const bare = limiter.protect((request: Request, env: Env) => new Response(request.url + env.RULES));
      `,
    });
    const sources = ["src/index.ts", "worker-configuration.d.ts", join(typed, "typed.ts")];
    expect(tsc(folder, ...options, ...sources)).toBe("");
  });

  it("can extend RateLimitEnv, which has the bindings, or Partial<RateLimitEnv>, which makes them optional", () => {
    const folder = createProject("bindings", {
      "env.ts": `
        import type { Anchor, KeyOwner, RateLimitEnv } from "onecount";
        export const anchors: Anchor[] = [new Date(0), 0, "2026-01-31"];
        declare global { namespace Cloudflare { interface Env extends RateLimitEnv { readonly MINE: string } } }
        interface Bound { KEY_OWNER: DurableObjectNamespace<KeyOwner>; REGION_HUB: DurableObjectNamespace }
        export const bound = (env: RateLimitEnv): Bound => env;
        export const idOf = (env: RateLimitEnv) => env.KEY_OWNER.idFromName("a");
        interface Unbound extends Partial<RateLimitEnv> { readonly MINE: string }
        export const unbound = (env: { RULES: string; MINE: string }): Unbound => env;
        export const token = (env: RateLimitEnv): string | undefined => env.ADMIN_TOKEN?.trim();
        export interface Stored extends RateLimitEnv<string | SecretsStoreSecret> { ADMIN_TOKEN: SecretsStoreSecret; KEY_SECRET: string }
      `,
    });
    expect(tsc(folder, ...STRICT, ...WORKER, "env.ts")).toBe("");
  });

  it("compiles with handlers that read the quota", () => {
    const folder = createProject("quota", {
      "site.ts": `
        import { Hono } from "hono";
        import { AutoRouter } from "itty-router";
        import { createLimiter, getLimitResult } from "onecount";
        import { rateLimit } from "onecount/hono";
        import { rateLimit as ittyRateLimit } from "onecount/itty";
        const limiter = createLimiter();
        const app = new Hono<{ Bindings: { readonly GREETING: string }; Variables: { readonly user: string } }>();
        app.use(rateLimit(limiter));
        app.get("/", (c) => c.text(c.env.GREETING + c.get("user") + getLimitResult(c)?.remaining.toFixed()));
        // @ts-expect-error no rule may cover the request
        app.get("/sure", (c) => c.text(getLimitResult(c).remaining.toFixed()));
        const router = AutoRouter({ ...ittyRateLimit(limiter) });
        router.get("/", (request) => getLimitResult(request)?.reset);
        export const site = limiter.protect((request) => new Response(getLimitResult(request)?.rule));
      `,
    });
    expect(tsc(folder, ...STRICT, ...WORKER, "site.ts")).toBe("");
  });

  it.each(["typescript", "typescript-api"] as const)(
    "keeps the types of a wrapped handler under %s",
    (compiler) => {
      const folder = createProject(`preserved-${compiler}`, {
        "tsconfig.json": JSON.stringify({
          compilerOptions: {
            strict: true,
            noEmit: true,
            skipLibCheck: true,
            target: "es2022",
            lib: ["es2022"],
            module: "esnext",
            moduleResolution: "bundler",
            types: ["@cloudflare/workers-types"],
          },
        }),
        "src/site.ts": `
        import { WorkerEntrypoint } from "cloudflare:workers";
        import { Hono } from "hono";
        import { AutoRouter } from "itty-router";
        import { createLimiter } from "onecount";
        const limiter = createLimiter();
        interface Env { readonly NAME: string }
        declare const request: Request;
        declare const incoming: Request<unknown, IncomingRequestCfProperties>;
        declare const env: Env;
        declare const ctx: ExecutionContext;
        declare const controller: ScheduledController;

        const worker = limiter.protect({
          async fetch(request: Request, _env: unknown, _ctx: ExecutionContext) { return new Response(request.url); },
          async scheduled(_controller: ScheduledController) { return; },
          version: () => 7,
        });
        export const response: Promise<Response> = worker.fetch(request, {}, ctx);
        export const scheduled: Promise<void> = worker.scheduled(controller);
        export const version: number = worker.version();
        // @ts-expect-error a string is not a request
        worker.fetch("/", {}, ctx);
        const bare = limiter.protect((request: Request, env: Env) => new Response(request.url + env.NAME));
        export const promised: Promise<Response> = bare.fetch(request, env);
        limiter.protect(new Hono<{ Bindings: Env }>()).fetch(request, env, ctx);
        limiter.protect(AutoRouter()).fetch(request, env, ctx);

        class Api extends WorkerEntrypoint<Env> {
          override async fetch(request: Request) { return new Response(request.url); }
          add(a: number, b: number) { return a + b; }
        }
        const Limited = limiter.protect(Api, { key: (_request, { env }) => env.NAME });
        export const same: typeof Api = Limited;
        export const sum = (service: Service<InstanceType<typeof Limited>>): Promise<number> => service.add(1, 2);
        export class Derived extends limiter.protect(Api) { twice(a: number) { return this.add(a, a); } }

        bare.fetch(incoming, env, ctx);
        export const inferred = limiter.protect({ fetch: (request, _env, ctx) => { ctx.waitUntil(Promise.resolve()); return new Response(request.cf?.colo); } });
        export const contextual: ExportedHandler<Env> = limiter.protect({ fetch: (_request, env) => new Response(env.NAME) });
        export const satisfied = limiter.protect({ fetch: (_request, env) => new Response(env.NAME) }) satisfies ExportedHandler<Env>;
        export const declared = (handler: ExportedHandler<Env>) => limiter.protect(handler).fetch(incoming, env, ctx);
        export const generic = <E>(handler: ExportedHandler<E>): ExportedHandler<E> => limiter.protect(handler);
        // @ts-expect-error fetch must return a response
        limiter.protect({ fetch: () => 7 });
      `,
      });
      expect(compileWith(compiler, folder, [folder])).toBe("");
    },
  );

  it("can call `request()` on a wrapped Hono app in its tests, but cannot add routes to it", () => {
    const folder = createProject("asked", {
      "site.ts": `
        import { Hono } from "hono";
        import { createLimiter } from "onecount";
        const app = new Hono<{ Bindings: { readonly GREETING: string } }>();
        app.get("/", (c) => c.text(c.env.GREETING));
        export const site = createLimiter().protect(app);
      `,
      "site.test.ts": `
        import { site } from "./site";
        const answer: Response = await site.request("/", {}, { GREETING: "hello" });
        console.log(answer.status);
        // @ts-expect-error what that returns has no limiter
        site.get("/more", (c) => c.text("more"));
      `,
    });
    expect(tsc(folder, ...STRICT, ...WORKER, "site.test.ts")).toBe("");
  });
});

describe("the project in docs/guides/testing.md", () => {
  it.runIf(isFull)("compiles with the types that the guide lists", async () => {
    const folder = createTestingGuideProject("testing-types");
    await generateTypes(folder);
    expect(tsc(folder, "-p", "tsconfig.json")).toBe("");
  });
});

it.runIf(isFull)("the examples also compile with the previous TypeScript release", () => {
  const names = readdirSync(join(ROOT, "examples")).filter(
    // `npm run integrations` installs the packages of that example, and compiles it.
    (name) => name !== "integrations" && existsSync(join(ROOT, "examples", name, "tsconfig.json")),
  );
  const folders = names.map((name) => copyExample(name, `${name}-whole`));
  expect(folders.length).toBeGreaterThan(0);
  for (const folder of folders) {
    expect(compileWith("typescript-api", folder, folders)).toBe("");
  }
});
