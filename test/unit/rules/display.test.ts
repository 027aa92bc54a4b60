/** What people are shown of keys. */
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { formatKey, maskKey, parseKeyDisplay } from "../../../shared/keys/display.ts";

describe("KEY_DISPLAY", () => {
  it("shows the least when it is missing or unknown", () => {
    expect([undefined, "", "Plain", "all"].map(parseKeyDisplay)).toEqual(["hash", "hash", "hash", "hash"]);
    expect(["hash", "masked", "plain"].map(parseKeyDisplay)).toEqual(["hash", "masked", "plain"]);
  });

  it.each([
    ["ip=203.0.113.9", "ip=203.0.113.*"],
    ["ip=2001:db8:1:2::/64", "ip=2001:db8:*"],
    ["ip=2001:db8::/64", "ip=2001:db8:*"],
    ["ip=fe80::/64", "ip=fe80::*"],
    ["ip=unknown", "ip=unknown"],
    ["key=7", "key=*"],
    ["key=42", "key=*"],
    ["key=😀😀", "key=*"],
    ["key=421", "key=42*"],
    ["header:x-user=al&cookie:id=b&query:q=", "header:x-user=*&cookie:id=*&query:q="],
  ])("masks %s as %s", (key, masked) => {
    expect(maskKey(key)).toBe(masked);
  });

  it("leaves no /64 readable, however it is shortened", () => {
    for (const key of ["ip=::/64", "ip=1::/64", "ip=2001:db8:aa:bb::/64", "ip=2001:0:0:1::/64"]) {
      expect(maskKey(key), key).toMatch(/:\*$/);
    }
  });
});

describe("a key as a page shows it", () => {
  it.each([
    ["ip=203.0.113.9", "ip=203.0.113.9"],
    ["header:x-user=Zoë & 山田", "header:x-user=Zoë & 山田"],
    ["ip=203.0.113.9\u200b", "ip=203.0.113.9\\u200b"],
    ["key=\u202e9.311.0.302", "key=\\u202e9.311.0.302"],
    ["key=12\u05d0", "key=12\\u05d0"],
    ["key=a\u3164", "key=a\\u3164"],
    ["key=a\u{e0041}", "key=a\\udb40\\udc41"],
    ["key=a\u00a0b", "key=a\\u00a0b"],
    ["key=a  b ", "key=a\\u0020 b\\u0020"],
    ["key=\\u200b", "key=\\\\u200b"],
  ])("%j is %j", (key, shown) => {
    expect(formatKey(key)).toBe(shown);
  });

  it("is no other key's: what is shown can be read back", () => {
    const character = fc.constantFrom(...'a1 \\u"\n\u200b\u202e\u05d0\u0661\u2028\ufe0f\u{10800}\ud800');
    fc.assert(
      fc.property(fc.array(character), (characters) => {
        const key = characters.join("");
        expect(JSON.parse(`"${formatKey(key).replaceAll('"', '\\"')}"`)).toBe(key);
      }),
    );
  });
});
