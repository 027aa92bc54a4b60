/** A rule that tags requests has to copy them. The handler must not notice that, apart from the tag. */
import { createExecutionContext } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { Hono } from "hono";
import { expect, it } from "vitest";
import { rateLimit } from "../../presets/hono.ts";
import { createLimiter } from "../../presets/library.ts";
import { getFetch } from "./fresh-app.ts";
import { createRule } from "./fresh-worker.ts";

const options = {
  rules: { test: createRule({ limit: 1, threshold: 1, action: { kind: "tag", header: "x-over" } }) },
};
type Respond = (request: Request, readBody: () => Promise<string>) => Promise<Response>;

const createHono = (respond: Respond, readsFirst: boolean) =>
  getFetch(
    new Hono()
      .use(async (c, next) => {
        if (readsFirst) {
          await c.req.text();
        }
        await next();
      })
      .use(rateLimit(createLimiter(options)))
      .all("*", (c) => respond(c.req.raw, () => c.req.text())),
  );

it.each([
  [
    "a plain Worker",
    (respond: Respond) =>
      getFetch(createLimiter(options).protect((request) => respond(request, () => request.text()))),
  ],
  ["Hono", (respond: Respond) => createHono(respond, false)],
  ["Hono after the body was read", (respond: Respond) => createHono(respond, true)],
])("a tagged request keeps everything else in %s", async (_name, create) => {
  const seen: Request[] = [];
  const fetch = create(async (request, readBody) => {
    seen.push(request);
    return new Response(await readBody());
  });
  const bindings = { ...env, RULES: undefined, KEY_SECRET: crypto.randomUUID() };
  const client = new AbortController();
  const init = {
    method: "POST",
    body: "form",
    redirect: "manual",
    cf: { country: "DE" },
    signal: client.signal,
  } as const;
  const requests = [1, 2].map(() =>
    Object.assign(new Request("https://site.example/", init), { user: "ann" }),
  );
  for (const request of requests) {
    expect(await (await fetch(request, bindings, createExecutionContext())).text()).toBe("form");
  }
  client.abort();
  const [untagged, tagged] = seen as [Request, Request & { user?: string }];
  expect(untagged === requests[0]).toBe(true);
  const { method, redirect, cf, user, signal, headers } = tagged;
  expect([method, redirect, cf, user, signal.aborted, headers.get("x-over")]).toEqual([
    "POST",
    "manual",
    { country: "DE" },
    "ann",
    true,
    "test",
  ]);
});
