import { describe, expect, test } from "vitest";
import { getBucketBound, getWindowBound } from "../../../shared/rules/bound.ts";
import { explainBound } from "../../../shared/rules/guarantee.ts";
import { ruleOf } from "./rule-with.ts";

describe("the bound on what is admitted in any interval of one window", () => {
  test.each([
    { limit: 10, threshold: 4, sources: 1, most: 10 },
    { limit: 10, threshold: 4, sources: 4, most: 19 },
    { limit: 10, threshold: 1, sources: 300, most: 10 },
    { limit: 2, threshold: 2, sources: 3, most: 4 },
    { limit: 10, threshold: 4, grace: 2, sources: 4, most: 25 },
    { limit: 10, threshold: 4, sources: 0, most: 0 },
  ])("is $most for limit $limit, threshold $threshold and $sources sources", ({ most, ...rule }) => {
    expect(getWindowBound(rule)).toBe(most);
  });
});

describe("the bound on what a token bucket admits in a span of time", () => {
  const bucket = { limit: 10, burst: 30, threshold: 1, sources: 4, windows: 1 };
  test.each([
    { windows: 0, most: 30 },
    { windows: 0.5, most: 35 },
    { windows: 1, most: 40 },
    { windows: 6, most: 90 },
    { threshold: 4, sources: 1, windows: 0, most: 30 + 3 },
    { threshold: 4, sources: 1, windows: 1, most: 40 + 2 * 3 },
    { threshold: 4, windows: 1, most: 40 + 4 * 2 * 3 },
    { threshold: 4, windows: 0.01, most: 30.1 + 4 * 2 * 3 },
    { threshold: 4, windows: 1.5, most: 45 + 4 * 3 * 3 },
    { sources: 0, most: 0 },
  ])("is $most with %j", ({ most, ...rule }) => {
    expect(getBucketBound({ ...bucket, ...rule })).toBe(most);
  });
});

describe("the guarantee in words", () => {
  const explain = (fields: object): string => explainBound(ruleOf({ lease: 0, grace: 0, ...fields }));

  test("says what a sliding window admits at most in any interval", () => {
    expect(explain({})).toBe(
      "at most 20 in any 1m worldwide, plus 3 for each additional isolate that sees the client (and 3 if an isolate evicts the client from memory); on_failure = local adds up to 20 for each isolate that cannot reach the owner.",
    );
  });

  test("says that two fixed windows may be used back to back", () => {
    expect(explain({ algorithm: "fixed-window", on_failure: "closed" })).toBe(
      "at most 20 in every window of 1m worldwide, plus 3 for each additional isolate that sees the client (and 3 if an isolate evicts the client from memory); a client may use up two windows back to back, at the edge between them; on_failure = closed responds with 503 while the owner is unreachable.",
    );
  });

  test("is the limit alone when every request asks the owner", () => {
    expect(explain({ threshold: 1, on_failure: "open" })).toBe(
      "at most 20 in any 1m worldwide, regardless of how many isolates see the client; on_failure = open allows all requests while the owner is unreachable.",
    );
  });

  test("of a token bucket says what it admits in any time, and how far it goes into debt", () => {
    expect(explain({ algorithm: "token-bucket", burst: 50, on_failure: "closed" })).toBe(
      "in any time τ at most 50 + 20·τ/1m worldwide, plus 3 for each isolate and each window of 1m that τ touches (and 3 if an isolate evicts the client from memory); requests that isolates allow locally may leave the bucket at most 20 in debt; on_failure = closed responds with 503 while the owner is unreachable.",
    );
    expect(explain({ algorithm: "token-bucket", threshold: 1, on_failure: "closed" })).toBe(
      "in any time τ at most 20 + 20·τ/1m worldwide, regardless of how many isolates see the client; on_failure = closed responds with 503 while the owner is unreachable.",
    );
  });

  test("of a token bucket says that local counting goes by windows", () => {
    expect(explain({ algorithm: "token-bucket" })).toContain(
      "; on_failure = local adds up to 20 in each window of 1m for each isolate that cannot reach the owner.",
    );
  });

  test("of a rule that lends says what an isolate that ends takes along", () => {
    expect(explain({ lease: "auto" })).toContain(
      "; isolates lease up to 5 of the limit in advance and return it when others need it; if an isolate is evicted, its unused quota is unavailable for up to 2m; on_failure",
    );
    expect(explain({ lease: "auto", window: "1h" })).toContain(
      "lease up to 1 of the limit in advance and return it when others need it; if an isolate is evicted, its unused quota is unavailable for up to about 1h; on_failure",
    );
    expect(explain({ lease: "auto", window: "1h", limit: 15 })).not.toContain("lent");
  });

  test("says how long a block lasts", () => {
    expect(explain({ block_for: "10m" })).toContain(
      "; a client that exceeds the limit is banned for 10m; on_failure",
    );
  });

  test("of a shadow rule says that it denies nothing", () => {
    expect(explain({ mode: "shadow" })).toMatch(
      /^mode = shadow: rejects no requests; if enforced: at most 20 /,
    );
  });
});
