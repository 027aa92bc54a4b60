import { expect, it } from "vitest";
import { createStrictProject, tsc } from "./compile.ts";

// Projects with references, such as React Router's template, emit declarations.
it("a project that emits declarations can export a limiter and the handlers that it wraps", () => {
  const folder = createStrictProject(
    "declarations",
    `import { createLimiter } from "onecount";

const handler = { async fetch(request: Request) { return new Response(request.url); } };
export const limiter = createLimiter({ rules: { api: { limit: 5, window: "1m" } } });
export const wrappedFunction = limiter.protect(handler.fetch);
export default limiter.protect(handler);
`,
    { declaration: true },
  );
  expect(tsc(folder, "-p", "tsconfig.json")).toBe("");
});

it("a wrapped Hono application keeps the types of its methods", () => {
  const folder = createStrictProject(
    "declarations-hono",
    `import { Hono } from "hono";
import { AutoRouter } from "itty-router";
import { createLimiter } from "onecount";

const limiter = createLimiter();
export const app = limiter.protect(new Hono<{ Bindings: { NAME: string } }>().get("/", (c) => c.text("ok")));
export const response: Response = await app.request("/");
export const paths: string[] = app.routes.map(({ path }) => path);
// @ts-expect-error: The result would have no limiter.
app.use(async () => {});
// @ts-expect-error: Hono would copy the routes without the limiter.
new Hono().route("/", app);
// @ts-expect-error: A proxy creates this method, so the wrapper does not have it.
limiter.protect(AutoRouter()).get("/");
export default app satisfies ExportedHandler<{ NAME: string }>;
`,
    { declaration: true },
  );
  expect(tsc(folder, "-p", "tsconfig.json")).toBe("");
});
