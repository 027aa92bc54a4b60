/** The proxy Worker and the middlewares send a client the same responses. */
import { describe, expect, it } from "vitest";
import { FRAMEWORKS, freshApp } from "./fresh-app.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const BROWSER = { headers: { Origin: "https://app.example" } };

/** Each case has bindings, and requests that are sent in sequence. */
const CASES: Readonly<Record<string, [Record<string, unknown>, RequestInit[]]>> = {
  "up to the limit and above it": [
    { RULES: { test: createRule({ limit: 2, threshold: 1 }) } },
    [{}, {}, {}, BROWSER],
  ],
  "with both header styles": [
    { RULES: { test: createRule({ limit: 1, threshold: 1 }) }, HEADERS: "both" },
    [{}, {}],
  ],
  "for a client on a deny list": [
    { RULES: { test: createRule({ deny: ["203.0.113.0/24"] }) } },
    [{}, BROWSER],
  ],
  "for a request that no rule matches": [
    { RULES: { test: createRule({ match: { path: "/other" } }) } },
    [{}],
  ],
  "under the only rule, which has no match": [
    { RULES: { test: { limit: 2, window: "1h" } } },
    [{}, {}, {}, BROWSER],
  ],
  "with an invalid configuration that fails closed": [
    { RULES: "none", FAIL_CLOSED_ON_BAD_CONFIG: "true" },
    [{}, BROWSER],
  ],
  "with an invalid configuration that fails open": [{ RULES: "none" }, [{}]],
};

/** Returns the parts of a response that the limiter controls. The body of an allowed request is not one of them. */
async function normalize(response: Response): Promise<unknown> {
  const headers = Object.fromEntries(response.headers);
  const body = await response.text();
  if (response.ok) {
    delete headers["content-type"];
  }
  // The end of a window depends on each Worker's secret. In a response without a window, the times must be equal.
  const hasWindow = "ratelimit-policy" in headers;
  if (hasWindow) {
    delete headers["x-should-retry"];
  }
  for (const [name, value] of Object.entries(headers)) {
    const isEnd = hasWindow && /retry-after|reset/.test(name);
    headers[name] = isEnd
      ? value.replace(/^\d+$/, "seconds")
      : value.replace(/(t=|dur=)[\d.]+|, X-Should-Retry/g, "$1");
  }
  const masked = hasWindow ? body.replace(/Try again in \d+ \w+/, "Try again") : body;
  return { status: response.status, headers, ...(!response.ok && { body: masked }) };
}

describe.each(Object.entries(CASES))("the responses %s", (_, [bindings, requests]) => {
  it.each(Object.entries(FRAMEWORKS))(
    "are the same from %s as from the proxy Worker",
    async (_, createFetch) => {
      const all = { SERVER_TIMING: "true", ...bindings };
      const frontEnds = [await freshWorker(all), freshApp(createFetch({}), all)];
      for (const request of requests) {
        const [worker, middleware] = await Promise.all(
          frontEnds.map(async (frontEnd) => normalize(await frontEnd.fetch("/", request as never))),
        );
        expect(middleware).toEqual(worker);
      }
    },
  );
});
