/** How keys are masked and escaped for display. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { formatKey, maskKey, parseKeyDisplay } from "../../../../shared/keys/display.ts";

describe("KEY_DISPLAY", () => {
  it('defaults to "hash" if it is missing or invalid', () => {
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
    ["preflight&path=/a&host=example.com&country=DE", "preflight&path=/a&host=example.com&country=DE"],
    ["jwt:sub=ann@example.com", "jwt:sub=an*"],
    ["session=secret&method=GET", "session=se*&method=GET"],
    ["query:a&b=secret", "query:a&b=se*"],
  ])("masks %s as %s", (key, masked) => {
    expect(maskKey(key)).toBe(masked);
  });

  it("masks every /64 network, however its zeros are compressed", () => {
    for (const key of ["ip=::/64", "ip=1::/64", "ip=2001:db8:aa:bb::/64", "ip=2001:0:0:1::/64"]) {
      expect(maskKey(key), key).toMatch(/:\*$/);
    }
  });
});

describe("formatKey", () => {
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
  ])("displays %j as %j", (key, displayed) => {
    expect(formatKey(key)).toBe(displayed);
  });

  it("escapes reversibly, so two keys never look the same", async () => {
    const character = fc.constantFrom(...'a1 \\u"\n\u200b\u202e\u05d0\u0661\u2028\ufe0f\u{10800}\ud800');
    await fc.assert(
      fc.property(fc.array(character), (characters) => {
        const key = characters.join("");
        expect(JSON.parse(`"${formatKey(key).replaceAll('"', '\\"')}"`)).toBe(key);
      }),
    );
  });
});
