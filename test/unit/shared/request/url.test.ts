import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { parseHostAndPath } from "../../../../shared/request/url.ts";
import { cases } from "../../../length.ts";

/** Returns the host and path as `URL` parses them. */
const parseWithURL = (text: string) => {
  const { hostname, pathname } = new URL(text);
  return { hostname, pathname };
};

describe("parseHostAndPath", () => {
  test.each([
    "https://example.com/",
    // The previous URL's origin is cached, and is a prefix of this one.
    "https://example.com.example/",
    "http://localhost:8787/login?x=/y",
    "https://a-b.example.workers.dev:443/api/v1/users@me/a.b~c;d=e,f!$&'()*+:g?#h",
    "https://example.com//a//b/",
    "http://127.0.0.1:8787/",
    "https://example.com:65535/",
  ])("parses %s like URL does", (url) => {
    expect(parseHostAndPath(url)).toEqual(parseWithURL(url));
  });

  test.each([
    ["a dot segment", "https://example.com/a/../b"],
    ["percent-encoding", "https://example.com/%61"],
    ["a space", "https://example.com/a b"],
    ["a backslash", "https://example.com/a\\b"],
    ["a non-ASCII character", "https://example.com/é"],
    ["a host in upper case", "https://EXAMPLE.com/"],
    ["a hexadecimal IP address as the host", "https://0x7f.1/"],
    ["a number as the host", "https://1/"],
    ["a dot at the end of the host", "https://example.com./"],
    ["IPv6", "https://[::1]:80/"],
    ["a user name", "https://a@example.com/"],
    ["punycode", "https://xn--a/"],
    ["another scheme", "ftp://example.com/"],
    ["no path", "https://example.com"],
    ["no host", "https:///a"],
    ["an invalid port", "https://example.com:8a/"],
    ["no content", ""],
  ])("falls back to URL for a string with %s", (_, url) => {
    expect(parseHostAndPath(url)).toBeUndefined();
  });

  test("agrees with URL whenever it returns a result", async () => {
    const piece = fc.constantFrom(..."ab./:?#%@\\ -_;é0", "..", "xn--", "//", "[", "localhost", ".com", "1");
    const url = fc.array(piece, { maxLength: 12 }).map((pieces) => `https://a${pieces.join("")}`);
    await fc.assert(
      fc.property(url, (text) => {
        const result = parseHostAndPath(text);
        if (result !== undefined) {
          expect(result).toEqual(parseWithURL(text));
        }
      }),
      { numRuns: cases(20_000) },
    );
  });
});
