/** The sentence that explains a rule's maximum overshoot. */ import { describe, expect, test } from "vitest";
import { explainBound } from "../../../../../shared/rules/bounds/guarantee.ts";
import { parseTestRule } from "../rule-fixtures.ts";

describe("the text of a rule's guarantee", () => {
  const explain = (fields: object): string => explainBound(parseTestRule({ lease: 0, grace: 0, ...fields }));

  test("states the maximum that a sliding window allows in any interval", () => {
    expect(explain({})).toBe(
      "at most 20 in any 1m worldwide, plus 3 for each additional isolate that sees the client (and 3 if an isolate evicts the client from memory); on_failure = local adds up to 20 for each isolate that cannot reach the owner.",
    );
  });

  test("warns that a client can use two fixed windows back to back", () => {
    expect(explain({ algorithm: "fixed-window", on_failure: "closed" })).toBe(
      "at most 20 in every window of 1m worldwide, plus 3 for each additional isolate that sees the client (and 3 if an isolate evicts the client from memory); a client may use up two windows back to back, at the edge between them; on_failure = closed responds with 503 while the owner is unreachable.",
    );
  });

  test("names a single concurrent request in the singular", () => {
    expect(
      explainBound(parseTestRule({ algorithm: "concurrent", limit: 1, window: undefined, hold_max: "1m" })),
    ).toContain("at most 1 concurrent request worldwide");
  });

  test("has no overshoot if every request goes to the owner", () => {
    expect(explain({ threshold: 1, on_failure: "open" })).toBe(
      "at most 20 in any 1m worldwide, regardless of how many isolates see the client; on_failure = open allows all requests while the owner is unreachable.",
    );
  });

  test("states a token bucket's maximum for any time span, and its maximum debt", () => {
    expect(explain({ algorithm: "token-bucket", burst: 50, on_failure: "closed" })).toBe(
      "at most a burst of 50 and then 20 per 1m worldwide, plus 3 for each isolate and each window of 1m (and 3 if an isolate evicts the client from memory); requests that isolates allow locally may leave the bucket at most 20 in debt; on_failure = closed responds with 503 while the owner is unreachable.",
    );
    expect(explain({ algorithm: "token-bucket", threshold: 1, on_failure: "closed" })).toBe(
      "at most a burst of 20 and then 20 per 1m worldwide, regardless of how many isolates see the client; on_failure = closed responds with 503 while the owner is unreachable.",
    );
  });

  test("states that a token bucket's local fallback counts per window", () => {
    expect(explain({ algorithm: "token-bucket" })).toContain(
      "; on_failure = local adds up to 20 in each window of 1m for each isolate that cannot reach the owner.",
    );
  });

  test("states how much leased quota is unavailable after an isolate is evicted", () => {
    expect(explain({ lease: "auto" })).toContain(
      "; isolates lease up to 5 of the limit in advance and return it when others need it; if an isolate is evicted, its unused quota is unavailable for up to 2m; on_failure",
    );
    expect(explain({ lease: "auto", window: "1h" })).toContain(
      "lease up to 1 of the limit in advance and return it when others need it; if an isolate is evicted, its unused quota is unavailable for up to about 1h; on_failure",
    );
    expect(explain({ lease: "auto", window: "1h", limit: 15 })).not.toContain("isolates lease");
  });

  test("states how long a ban lasts", () => {
    expect(explain({ block_for: "10m" })).toContain(
      "; a client that exceeds the limit is banned for 10m; on_failure",
    );
  });

  test("states that a shadow rule rejects no requests", () => {
    expect(explain({ mode: "shadow" })).toMatch(
      /^mode = shadow: rejects no requests; if enforced: at most 20 /,
    );
  });
});
