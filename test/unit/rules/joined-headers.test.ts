import fc from "fast-check";
import { parseList } from "structured-headers";
import { describe, expect, it } from "vitest";
import { joinHeaders, parseListMembers } from "../../../shared/joined-headers.ts";
import { epochMs } from "../../../shared/time.ts";
import { cases } from "../../length.ts";

const NOW = epochMs(1_700_000_000_000);
const OURS = { "RateLimit-Policy": '"site";q=300;w=60', RateLimit: '"site";r=20;t=37' };

/** What an answer has in the end. */
function told(ours: Record<string, string>, theirs: Record<string, string>): Record<string, string | null> {
  const headers = new Headers(theirs);
  for (const [name, value] of Object.entries(joinHeaders(ours, headers, NOW))) headers.set(name, value);
  return Object.fromEntries(headers);
}

describe("the draft's fields", () => {
  it("of both are told", () => {
    expect(
      told(OURS, { "RateLimit-Policy": 'burst;q=100;w=60,"daily";q=1000', RateLimit: "burst;r=9;t=3" }),
    ).toEqual({
      "ratelimit-policy": 'burst;q=100;w=60, "daily";q=1000, "site";q=300;w=60',
      ratelimit: 'burst;r=9;t=3, "site";r=20;t=37',
    });
    expect(told(OURS, {})).toEqual({
      "ratelimit-policy": OURS["RateLimit-Policy"],
      ratelimit: OURS.RateLimit,
    });
  });

  it("of two quotas with one name are the stricter's", () => {
    const policy = { "RateLimit-Policy": "Site;q=10;w=1" };
    expect(told(OURS, { ...policy, RateLimit: "Site;a=19;w=1" })).toEqual({
      "ratelimit-policy": "Site;q=10;w=1",
      ratelimit: "Site;a=19;w=1",
    });
    for (const RateLimit of ["Site;a=20;w=1", "Site;a=21;w=1", "Site"])
      expect(told(OURS, { ...policy, RateLimit })).toEqual({
        "ratelimit-policy": OURS["RateLimit-Policy"],
        ratelimit: OURS.RateLimit,
      });
  });

  it("are the site's alone where those are no list: together nobody could read either", () => {
    const broken = { RateLimit: ":=aGVsbG8=:" };
    expect(told(OURS, broken)).toMatchObject({ ratelimit: broken.RateLimit });
    const older = { RateLimit: "limit=100, remaining=50, reset=5", "RateLimit-Policy": "100;w=60" };
    expect(told(OURS, older)).toEqual({
      ratelimit: older.RateLimit,
      "ratelimit-policy": '100;w=60, "site";q=300;w=60',
    });
  });
});

describe("the fields of before the draft", () => {
  const ours = { "X-RateLimit-Limit": "50", "X-RateLimit-Remaining": "5", "X-RateLimit-Reset": "1700000030" };
  const fields = (said: readonly (string | null)[]): Record<string, string> => {
    const names = ["limit", "remaining", "reset"].map((name) => `x-ratelimit-${name}`);
    return Object.fromEntries(names.flatMap((name, at) => (said[at] ? [[name, said[at]]] : [])));
  };

  it.each([
    ["less is left", ["9", "4", "1700000001"]],
    ["as much is left for longer", ["9", "5", "1700000031"]],
    ["as much is left for longer, in seconds", ["9", "5", "31"]],
    ["the whole limit is less", ["4", null, null]],
  ] as const)("are the site's where %s", (_, theirs) => {
    expect(told(ours, fields(theirs))).toEqual(fields(theirs));
  });

  it.each([
    ["more is left", ["9", "6", "1700000099"]],
    ["as much is left, and not for as long", ["9", "5", "29"]],
    ["the site's say nothing", ["many", null, null]],
  ] as const)("are the limiter's where %s", (_, theirs) => {
    expect(told(ours, fields(theirs))).toEqual(fields(["50", "5", "1700000030"]));
  });
});

it("a list is read as RFC 9651 has it, and nothing else is taken for one", () => {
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
  fc.assert(
    fc.property(fc.array(piece, { maxLength: 7 }), (pieces) => {
      const field = pieces.join("").trim();
      // A list within a list names no quota.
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
