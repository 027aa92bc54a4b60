/** Clients that hang up while the site works on their requests: the requests' signals say so, as they do on Cloudflare. */
import { expect, it } from "vitest";
import { withRateLimit } from "../../presets/plain.ts";
import { freshSite } from "./fresh-site.ts";
import { ruleOf } from "./fresh-worker.ts";

const TOKENS = { by: "response-header:x-tokens", hold: 1, max: 9 };

it.each([
  ["is free again where successes count", { count: { status: ["2xx"] } }, 1],
  // Or guesses would be free for whoever does not wait.
  ["is charged where failures do", { count: { status: [401] } }, 0],
  ["is charged what it held where the answer says the cost", { cost: TOKENS }, 0],
  ["leaves its place", { algorithm: "concurrent", hold_max: "10m", window: undefined }, 1],
])("a request whose client hangs up %s", async (_, rule, left) => {
  const { window, ...rest } = ruleOf({ limit: 2, threshold: 1, ...rule });
  const isPlaces = "hold_max" in rule;
  const rules = [isPlaces ? { name: "places", limit: 2, ...rule } : { ...rest, window }];
  const answers: (() => void)[] = [];
  let bothWait = (): void => {};
  const both = new Promise<void>((resolve) => {
    bothWait = resolve;
  });
  const slow = (request: Request): Promise<Response> =>
    new Promise((resolve) => {
      const answer = (): void => resolve(new Response("", { headers: { "x-tokens": "0" } }));
      if (!request.url.endsWith("/slow")) answer();
      else if (answers.push(answer) === 2) bothWait();
    });
  const handler = withRateLimit({ fetch: slow }, { rules: rules as never });
  const site = freshSite((request, env, ctx) => handler.fetch(request as never, env, ctx));
  const leaving = new AbortController();
  const gone = [1, 2].map(() => site.fetch("/slow", { signal: leaving.signal }));
  await both;
  leaving.abort();
  const next = await site.fetch("/");
  expect(next.status).toBe(left === 0 ? 429 : 200);
  // What comes of it later changes nothing.
  for (const answer of answers) answer();
  await Promise.all(gone);
  expect(next.headers.get("RateLimit")).toContain(`;r=${left}`);
  expect((await site.fetch("/")).status).toBe(next.status);
});
