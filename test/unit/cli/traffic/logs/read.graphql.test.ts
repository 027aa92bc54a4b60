/** The responses of Cloudflare's GraphQL Analytics API. */
import { expect, it } from "vitest";
import { readText } from "./read-text.ts";

const REQUEST = {
  datetime: "2026-01-12T07:27:00Z",
  clientIP: "203.0.113.7",
  clientRequestHTTPMethodName: "POST",
  clientRequestHTTPHost: "shop.example.com",
  clientRequestPath: "/login",
  clientRequestQuery: "?next=cart",
  clientCountryName: "NL",
  coloCode: "AMS",
  edgeResponseStatus: 401,
  userAgent: "curl/8.5.0",
};

const wrap = (...zones: readonly object[]) => ({ data: { viewer: { zones } }, errors: null });

// The largest response is longer than a record may be.
it.each([
  [2, undefined],
  [2, 2],
  [5_000, undefined],
])("reads two zones with %i requests each, and the indentation %j", async (count, indentation) => {
  const zone = { httpRequestsAdaptive: Array(count).fill(REQUEST) };
  const { entries, file } = await readText(JSON.stringify(wrap(zone, zone), null, indentation));

  expect(file).toMatchObject({ kind: "Cloudflare GraphQL API", parsed: 2 * count, leftOut: 0 });
  expect(file.warnings).toContainEqual(expect.stringContaining("only a sample"));
  expect(entries[0]).toMatchObject({
    at: Date.parse(REQUEST.datetime),
    client: "203.0.113.7",
    request: { method: "POST", target: "/login?next=cart" },
    host: "shop.example.com",
    country: "NL",
    pop: "AMS",
    status: 401,
    userAgent: "curl/8.5.0",
  });
});

it("refuses a dataset of sums, and names the right one", async () => {
  const zone = { httpRequestsAdaptiveGroups: [{ count: 12, dimensions: REQUEST }] };
  await expect(readText(JSON.stringify(wrap(zone)))).rejects.toThrow("query httpRequestsAdaptive instead");
});

it("counts only the requests of visitors", async () => {
  const httpRequestsAdaptive = ["eyeball", "edgeWorkerFetch"].map((requestSource) => ({
    ...REQUEST,
    requestSource,
  }));
  const { file } = await readText(
    JSON.stringify(wrap({ httpRequestsAdaptive }, { httpRequestsAdaptive: [] })),
  );
  expect(file).toMatchObject({ parsed: 1, leftOut: 1 });
});

it.each([
  [{ data: null, errors: [{ message: "no access to this zone" }] }, 'failed with "no access to this zone"'],
  [{ success: false, errors: [{ code: 10_000, message: "Authentication error" }] }, "Authentication error"],
  [wrap({ httpRequestsAdaptive: [] }), "the query found no requests"],
  [wrap(), "the query found no requests"],
  [wrap({ httpRequestsAdaptive: [{ ...REQUEST, clientRequestPath: undefined }] }), "no path field"],
])("names the cause if %j has no requests", async (response, cause) => {
  for (const indentation of [0, 2]) {
    await expect(readText(JSON.stringify(response, null, indentation))).rejects.toThrow(cause);
  }
});
