/** `onecount check` reports a middleware that no route's requests reach. The routers themselves confirm each case. */
import { Hono } from "hono";
import { AutoRouter } from "itty-router";
import { beforeEach, expect, it } from "vitest";
import { enterProject, type Files } from "../../../temp-project.ts";
import { BINDINGS, check, MIGRATIONS } from "../run-check.ts";

beforeEach(enterProject);

const checkCode = (code: string, match: unknown = false, files: Files = {}) =>
  check(
    {
      "wrangler.json": { main: "index.ts", durable_objects: { bindings: BINDINGS }, migrations: MIGRATIONS },
      "index.ts": `import { createLimiter } from "onecount"; import { rateLimit } from "onecount/hono";
        export { KeyOwner, RegionHub } from "onecount";
        const limiter = createLimiter({ rules: { api: { match: ${JSON.stringify(match)}, limit: 3, window: "1m" } } });
        ${code}; export default app;`,
      ...files,
    },
    "--strict",
  );

const APP = "const app = new Hono();";
const LIMIT = 'rateLimit(limiter, "api")';
const HANDLER = "() => new Response()";
const ROUTE = `app.get("/api/items", ${HANDLER});`;
const USE = `app.use("/api/*", ${LIMIT});`;
const SUB = `const sub = new Hono().get("/items", ${HANDLER});`;

it.each([
  `${APP} ${ROUTE} ${USE}`,
  `${APP} ${USE} ${ROUTE}`,
  `${APP} ${ROUTE} ${USE} app.get("/other", ${HANDLER})`,
  `${APP} const limit = ${LIMIT}; ${ROUTE} app.use(limit)`,
  `${APP} ${ROUTE} ${LIMIT}`,
  `${APP} const limit = ${LIMIT}; ${ROUTE}`,
  `${APP} app.use("/api", ${LIMIT}); ${ROUTE}`,
  `${APP} app.get("/api/:name", ${HANDLER}, ${LIMIT})`,
  `${APP} app.get("/api/:name", ${LIMIT}, ${HANDLER})`,
  `${APP} app.on(["GET"], "/api/items", ${HANDLER}); ${USE}`,
  `${APP} app.get("/api/items", (c, next) => next()); ${USE} ${ROUTE}`,
  `${APP} ${SUB} app.route("/api", sub); ${USE}`,
  `${APP} ${SUB} ${USE} app.route("/api", sub)`,
  `${APP} ${SUB} sub.use(${LIMIT}); app.route("/api", sub)`,
  `${APP} ${SUB} app.mount("/api", sub.fetch); ${USE}`,
  `const app = new Hono().basePath("/api").get("/items", ${HANDLER}).use(${LIMIT})`,
  `const app = new Hono().basePath("/api").use(${LIMIT}).get("/items", ${HANDLER})`,
  `const app = AutoRouter(); ${ROUTE} app.all("*", ${LIMIT})`,
  `const app = AutoRouter(); app.all("*", () => {}).all("*", ${LIMIT}); ${ROUTE}`,
])("agrees with the router about %s", async (code) => {
  const rejectAll = () => () => new Response(null, { status: 429 });
  const app = new Function("Hono", "AutoRouter", "rateLimit", "limiter", `${code}; return app`)(
    Hono,
    AutoRouter,
    rejectAll,
  );
  const isLimited = (await app.fetch(new Request("https://example.com/api/items"))).status === 429;
  const { status, stdout } = checkCode(code);
  expect(stdout).toContain(isLimited ? "  applied by rateLimit" : "  not applied");
  expect(status).toBe(isLimited ? 0 : 1);
});

const EXEMPT = `${APP} app.get("/health", ${HANDLER}); app.use(${LIMIT}); ${ROUTE}`;

it.each([
  [EXEMPT, false, 0, "except on the routes above it (GET /health)"],
  [EXEMPT, { path: "/health" }, 1, "added after the handlers that respond (GET /health)"],
  [`${APP} ${USE} ${ROUTE}`, { path: "/login" }, 1, "runs only for /api/*"],
  [
    `${APP} const sub = new Hono().use("/items", ${LIMIT}); app.route("/api", sub)`,
    { path: "/api/*" },
    0,
    "applied by",
  ],
  [`${APP} app.use("/a", rateLimit(limiter)).use("/b", rateLimit(limiter))`, { path: "/b" }, 0, "applied by"],
  [`${APP} ${ROUTE} ${USE} app.use(cors())`, false, 1, "not applied"],
  [`${APP} ${ROUTE} ${USE} app.use("/api/trpc/*", trpcServer())`, false, 0, "except on"],
  [`${APP} ${ROUTE} ${USE} app.notFound((c) => fetch(c.req.raw))`, false, 0, "except on"],
  [`${APP} addRoutes(app); ${USE}`, false, 0, "unknown where it applies: routes may respond"],
  [`${APP} function add() { ${ROUTE} } ${USE} add()`, false, 0, "unknown where it applies"],
  [`${APP} function add(app) { ${USE} } add(app)`, false, 0, "unknown where it applies"],
  [`${APP} ${ROUTE} limiter.protect(app, "api")`, false, 1, "the result of this call is not used"],
])("describes %s with the match %j", (code, match, expectedStatus, text) => {
  const { status, stdout, stderr } = checkCode(code, match);
  expect(stdout + stderr).toContain(text);
  expect(status).toBe(expectedStatus);
});

it("finds the routes of an imported application", () => {
  const { stdout } = checkCode(`import { app } from "./app.ts"; ${USE}`, false, {
    "app.ts": `export ${APP} ${ROUTE}`,
  });
  expect(stdout).toContain("not applied");
});
