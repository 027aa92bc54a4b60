import { describe, expect, test } from "vitest";
import { KeyHasher } from "../../../../../shared/keys/key.ts";
import { getOwnerName } from "../../../../../shared/rules/ids/owner-name.ts";

const version = "0123456789abcdef";
const key = "00112233445566778899aabbccddeeff";
const hasher = new KeyHasher(new Uint32Array([1, 2, 3, 4, 5, 6, 7, 8]), version);
const hashClient = (n: number): string => hasher.hash(`ip=10.${n >> 16}.${(n >> 8) & 255}.${n & 255}`);

describe("the owner of a key", () => {
  test("is dedicated to that key, and is named after the rule's version and the key's hash", () => {
    expect(getOwnerName({ ruleId: version, owners: 0 }, key)).toBe(`${version}.${key}`);
  });

  test("with shared owners is chosen by the last 32 bits of the hash", () => {
    expect(getOwnerName({ ruleId: version, owners: 1 }, key)).toBe(`${version}.shared-0`);
    expect(getOwnerName({ ruleId: version, owners: 64 }, key)).toBe(`${version}.shared-63`);
    expect(getOwnerName({ ruleId: version, owners: 4_096 }, key)).toBe(`${version}.shared-${0xeff}`);
    expect(getOwnerName({ ruleId: version, owners: 4_096 }, `${key.slice(0, -8)}ffffffff`)).toBe(
      `${version}.shared-4095`,
    );
  });

  test("is one of the rule's shared owners, which get about equal numbers of keys", () => {
    const counts = new Map<string, number>();
    for (let n = 0; n < 16_000; n += 1) {
      const name = getOwnerName({ ruleId: version, owners: 64 }, hashClient(n));
      counts.set(name, (counts.get(name) ?? 0) + 1);
    }
    expect(counts.size).toBe(64);
    // With a uniform distribution, each owner gets 250 of the 16,000 keys, with a standard deviation of 15.7.
    for (const count of counts.values()) {
      expect(Math.abs(count - 250)).toBeLessThan(5 * 15.7);
    }
  });

  test("does not depend on the part of the hash that aligns the key's windows", () => {
    const [a, b] = [key, `ffffffffffffffff${key.slice(16)}`];
    expect(getOwnerName({ ruleId: version, owners: 4_096 }, a)).toBe(
      getOwnerName({ ruleId: version, owners: 4_096 }, b),
    );
  });
});
