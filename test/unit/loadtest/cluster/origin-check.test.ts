/** The local cluster's control API refuses DNS rebinding and cross-site requests. */
import { describe, expect, test } from "vitest";
import { findRefusal } from "../../../../loadtest/cluster/origin-check.ts";

describe("a request to the local cluster's control API", () => {
  const getRefusal = (headers: Record<string, string>, url = "http://127.0.0.1:8787/") =>
    findRefusal({ method: "GET", url, headers: new Headers(headers) });

  test.each(["127.0.0.1", "localhost", "LOCALHOST:1", "[::1]:8787", "127.0.0.1:65535"])(
    "is accepted for the host %s, from programs and from the cluster's own page",
    (host) => {
      for (const headers of [
        {},
        { origin: `http://${host.toLowerCase()}` },
        { "sec-fetch-site": "same-origin" },
        { "sec-fetch-site": "none" },
      ]) {
        expect(getRefusal({ host, ...headers })).toBeUndefined();
      }
    },
  );

  test.each(
    ["evil.example", "127.0.0.1.evil.example", "localhost.evil.example:8787", "127.0.0.2", "0.0.0.0"].concat([
      "evil.example@127.0.0.1",
      "[::2]",
      "x y",
    ]),
  )("is refused for the host %j, with a message that lists the allowed hosts", (host) => {
    expect(getRefusal({ host })).toContain("allowed are 127.0.0.1, localhost and [::1], with any port");
  });

  test.each<readonly [string, Record<string, string>]>([
    ["another site", { origin: "https://evil.example" }],
    ["another port of this machine", { origin: "http://127.0.0.1:1" }],
    ["another name of this machine", { origin: "http://localhost:8787" }],
    ["a page without an origin", { origin: "null" }],
    ["another site that sends no Origin", { "sec-fetch-site": "cross-site" }],
    ["another port that sends no Origin", { "sec-fetch-site": "same-site", "sec-fetch-mode": "no-cors" }],
    ["a frame", { "sec-fetch-site": "cross-site", "sec-fetch-mode": "navigate", "sec-fetch-dest": "iframe" }],
  ])("is refused from %s, with a message that lists the allowed senders", (_sender, headers) => {
    const message = "allowed are the cluster's own page, http://127.0.0.1:8787, and programs";
    expect(getRefusal({ host: "127.0.0.1:8787", ...headers })).toContain(message);
  });

  test("may follow a link from another site to the dashboard, but not to other paths", () => {
    const link = {
      "sec-fetch-site": "cross-site",
      "sec-fetch-mode": "navigate",
      "sec-fetch-dest": "document",
    };
    expect(getRefusal(link)).toBeUndefined();
    expect(getRefusal(link, "http://127.0.0.1:8787/cluster.json")).toContain("another page sent it");
  });
});
