import * as fc from "fast-check";
import { parseList } from "structured-headers";
import { describe, expect, it } from "vitest";
import { joinHeaders, parseListMembers } from "../../../../../shared/isolate/response/joined-headers.ts";
import { epochMs } from "../../../../../shared/time.ts";
import { cases } from "../../../../length.ts";

const NOW = epochMs(1_700_000_000_000);
const LIMITER_HEADERS = { "RateLimit-Policy": '"site";q=300;w=60', RateLimit: '"site";r=20;t=37' };

/** Returns the response's headers after the limiter's headers have been merged into the origin's. */
function merge(
  limiter: Record<string, string>,
  origin: Record<string, string>,
): Record<string, string | null> {
  const headers = new Headers(origin);
  for (const [name, value] of Object.entries(joinHeaders(limiter, headers, NOW))) {
    headers.set(name, value);
  }
  return Object.fromEntries(headers);
}

describe("merging RateLimit and RateLimit-Policy with the origin's headers", () => {
  it("lists the quotas of both", () => {
    expect(
      merge(LIMITER_HEADERS, {
        "RateLimit-Policy": 'burst;q=100;w=60,"daily";q=1000',
        RateLimit: "burst;r=9;t=3",
      }),
    ).toEqual({
      "ratelimit-policy": 'burst;q=100;w=60, "daily";q=1000, "site";q=300;w=60',
      ratelimit: 'burst;r=9;t=3, "site";r=20;t=37',
    });
    expect(merge(LIMITER_HEADERS, {})).toEqual({
      "ratelimit-policy": LIMITER_HEADERS["RateLimit-Policy"],
      ratelimit: LIMITER_HEADERS.RateLimit,
    });
  });

  it("keeps the stricter of two quotas with the same name", () => {
    const policy = { "RateLimit-Policy": "Site;q=10;w=1" };
    expect(merge(LIMITER_HEADERS, { ...policy, RateLimit: "Site;a=19;w=1" })).toEqual({
      "ratelimit-policy": "Site;q=10;w=1",
      ratelimit: "Site;a=19;w=1",
    });
    for (const RateLimit of ["Site;a=20;w=1", "Site;a=21;w=1", "Site"]) {
      expect(merge(LIMITER_HEADERS, { ...policy, RateLimit })).toEqual({
        "ratelimit-policy": LIMITER_HEADERS["RateLimit-Policy"],
        ratelimit: LIMITER_HEADERS.RateLimit,
      });
    }
  });

  it("leaves the origin's header unchanged if it is not a valid list", () => {
    const broken = { RateLimit: ":=aGVsbG8=:" };
    expect(merge(LIMITER_HEADERS, broken)).toMatchObject({ ratelimit: broken.RateLimit });
    const older = { RateLimit: "limit=100, remaining=50, reset=5", "RateLimit-Policy": "100;w=60" };
    expect(merge(LIMITER_HEADERS, older)).toEqual({
      ratelimit: older.RateLimit,
      "ratelimit-policy": '100;w=60, "site";q=300;w=60',
    });
  });
});

describe("merging the legacy X-RateLimit headers", () => {
  const limiter = {
    "X-RateLimit-Limit": "50",
    "X-RateLimit-Remaining": "5",
    "X-RateLimit-Reset": "1700000030",
  };
  const buildHeaders = (values: readonly (string | null)[]): Record<string, string> => {
    const names = ["limit", "remaining", "reset"].map((name) => `x-ratelimit-${name}`);
    return Object.fromEntries(names.flatMap((name, at) => (values[at] ? [[name, values[at]]] : [])));
  };

  it.each([
    ["less remaining quota", ["9", "4", "1700000001"]],
    ["the same remaining quota and a later reset", ["9", "5", "1700000031"]],
    ["the same remaining quota and a later reset, given in seconds", ["9", "5", "31"]],
    ["only a limit, which is below the limiter's remaining quota", ["4", null, null]],
  ] as const)("keeps the origin's if they have %s", (_, origin) => {
    expect(merge(limiter, buildHeaders(origin))).toEqual(buildHeaders(origin));
  });

  it.each([
    ["more remaining quota", ["9", "6", "1700000099"]],
    ["the same remaining quota and an earlier reset", ["9", "5", "29"]],
    ["no valid number", ["many", null, null]],
  ] as const)("keeps the limiter's if the origin's have %s", (_, origin) => {
    expect(merge(limiter, buildHeaders(origin))).toEqual(buildHeaders(["50", "5", "1700000030"]));
  });
});

it("parseListMembers accepts exactly the lists that an RFC 9651 parser accepts", async () => {
  const piece = fc.constantFrom(
    ...[
      '"a b"',
      '"\\""',
      '"',
      "\\",
      "a",
      "B",
      "*",
      "1",
      "-1.5",
      ".",
      ";",
      "; ",
      "=",
      ",",
      ", ",
      " ",
      "r=3",
      "?1",
    ],
    ...[":=YQ:", ":YWI:", ":YQ==:", ":YQ=:", ":YQ===:", ":YWJj:", ":Y:"],
    ...[";q=5", ";w=60", ";pk=:YWI=:", ';qu="x,y"', "/", "(", ")", "\t"],
  );
  await fc.assert(
    fc.property(fc.array(piece, { maxLength: 7 }), (pieces) => {
      const field = pieces.join("").trim();
      // An inner list does not name a quota.
      fc.pre(!field.includes("("));
      let expected: string[] | undefined;
      try {
        expected = parseList(field).map(([item]) => String(item));
      } catch {
        expected = undefined;
      }
      expect(parseListMembers(field)?.length).toBe(expected?.length);
    }),
    { numRuns: cases(10_000) },
  );
});
