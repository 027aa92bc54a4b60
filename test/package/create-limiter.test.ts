/** A new project that uses `createLimiter` from the packed package. */
import { join } from "node:path";
import { afterAll, expect, inject, it } from "vitest";
import { compile, createStrictProject } from "./compile.ts";
import { buildConfig, createProject, getStatuses, run } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const ADMIN_TOKEN = "a token that nobody guesses, for a test";

const CODE = `
  import { type Context, Hono } from "hono";
  import { createKeyOwner, createLimiter, getLimitResult, type Limiter } from "onecount/core";
  import { dashboard, dashboardObjects } from "onecount/dashboard";
  import { rateLimit } from "onecount/hono";
  import { metrics, metricsObjects } from "onecount/metrics";

  export class KeyOwner extends createKeyOwner([metricsObjects, dashboardObjects]) {}

  const limiter = createLimiter({ rules: { site: { limit: 1_000, window: "1h" } }, plugins: [metrics, dashboard] });
  const other = createLimiter({ rules: { login: { limit: 2, window: "15m", deadline: "10s" } }, plugins: [metrics] });
  export const widened = (): Limiter => other;

  type App = { Variables: { user: { id: string } } };
  const app = new Hono<App>();
  app.use(rateLimit(limiter));
  app.use(async (c, next) => {
    c.set("user", { id: "ann" });
    await next();
  });
  app.get("/login", rateLimit(other, "login", { key: (c) => c.get("user").id }), (c) => c.json(getLimitResult(c)));
  // @ts-expect-error the function gets the app's own variables
  app.use("/typo", rateLimit(other, "login", { key: (c: Context<App>) => c.get("usr") }));
  export default app;
`;

const createWorkerProject = (name: string, code: string): string =>
  createProject(name, { "wrangler.jsonc": buildConfig(name, {}), "src/index.ts": code });

const folder = createWorkerProject("create-limiter", CODE.replace("export const widened", "const widened"));
const worker = await startInWorkerd(folder, { ADMIN_TOKEN, KEY_SECRET: "the secret of a test" });
afterAll(worker.stop);

it("compiles under strict, with the variables of the Hono app", () => {
  const project = createStrictProject("create-limiter-types/app", CODE);
  expect(compile(project, [project])).toBe("");
});

it("enforces the limit, and the dashboard lists the rules of both limiters", async () => {
  expect(await getStatuses(3, `${worker.url}/login`)).toEqual([200, 200, 429]);
  const headers = { Authorization: `Bearer ${ADMIN_TOKEN}` };
  const { body } = await fetch(`${worker.url}/_onecount/v1/live`, { headers });
  let text = "";
  for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += chunk;
    if (text.includes("\n\n")) {
      break;
    }
  }
  expect(text).toMatch(/"kind":"hello".*"name":"site".*"name":"login"/);
});

it("check --url compares the rules in code with the running Worker", async () => {
  const command = [
    join(inject("projects"), "node_modules/.bin/onecount"),
    "check",
    "--url",
    `${worker.url}/_onecount`,
  ];
  const { code, stdout, stderr } = await run(folder, "env", `ONECOUNT_TOKEN=${ADMIN_TOKEN}`, ...command);
  expect([code, stderr]).toEqual([0, ""]);
  expect(stdout).toMatch(/2 rules running[\s\S]*site: [\s\S]*login: /);
});

it("an invalid rule keeps the Worker from starting", async () => {
  const broken = createWorkerProject(
    "create-limiter-broken",
    CODE.replace('window: "15m"', 'window: "15 mn"'),
  );
  await expect(startInWorkerd(broken)).rejects.toThrow(/"login", window/);
});
