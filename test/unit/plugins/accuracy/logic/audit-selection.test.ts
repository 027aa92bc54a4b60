/** The audit covers 1 % of all keys. The selection is the same in every isolate, and has no visible pattern. */
import { describe, expect, it } from "vitest";
import { AUDITED_FRACTION, AuditSelection } from "../../../../../plugins/accuracy/logic/audit-selection.ts";
import { seededRandom } from "../../../../../simulation/tools/random.ts";

const KEYS = 400_000;
const random = seededRandom(11);
const randomWord = (): number => Math.floor(random() * 2 ** 32) | 0;
const tags = Array.from({ length: KEYS }, () => [randomWord(), randomWord()] as const);
const selection = new AuditSelection([randomWord(), randomWord()]);
const audited = tags.filter(([hi, lo]) => selection.has(hi, lo));

/** Asserts that counts are uniformly distributed: χ² is within five standard deviations of its mean. */
function expectUniform(counts: readonly number[]): void {
  const mean = counts.reduce((sum, count) => sum + count, 0) / counts.length;
  const chi2 = counts.reduce((sum, count) => sum + (count - mean) ** 2 / mean, 0);
  const degreesOfFreedom = counts.length - 1;
  expect(chi2).toBeLessThan(degreesOfFreedom + 5 * Math.sqrt(2 * degreesOfFreedom));
}

const countBy = (getGroup: (hi: number, lo: number) => number, groups: number): number[] => {
  const counts = new Array<number>(groups).fill(0);
  for (const [hi, lo] of audited) {
    counts[getGroup(hi, lo)] = (counts[getGroup(hi, lo)] ?? 0) + 1;
  }
  return counts;
};

describe("the selection of keys", () => {
  it("contains the configured fraction of keys", () => {
    const deviation = Math.sqrt(KEYS * AUDITED_FRACTION * (1 - AUDITED_FRACTION));
    expect(Math.abs(audited.length - KEYS * AUDITED_FRACTION)).toBeLessThan(5 * deviation);
    const [none, all] = [new AuditSelection([1, 2], 0), new AuditSelection([1, 2], 1)];
    expect(tags.every(([hi, lo]) => !none.has(hi, lo) && all.has(hi, lo))).toBe(true);
  });

  it("is uniform over window offsets and over both halves of the tag", () => {
    expectUniform(countBy((_, lo) => ((lo >>> 0) % 60_000) % 60, 60));
    expectUniform(countBy((_, lo) => lo & 63, 64));
    expectUniform(countBy((_, lo) => lo >>> 26, 64));
    expectUniform(countBy((hi) => hi & 63, 64));
    expectUniform(countBy((hi) => hi >>> 26, 64));
  });

  it("has the configured rate among keys that differ in only a few bits", () => {
    for (const shift of [0, 8, 16, 24]) {
      let count = 0;
      for (let n = 0; n < 65_536; n += 1) {
        if (selection.has(0x5eed, Math.imul(n, 1 << shift))) {
          count += 1;
        }
      }
      const expected = 65_536 * AUDITED_FRACTION;
      // With a larger shift, `n` overflows and keys repeat, so whole groups are audited together.
      if (shift <= 16) {
        expect(Math.abs(count - expected)).toBeLessThan(6 * Math.sqrt(expected));
      }
    }
  });

  it("is independent of the selection with another seed", () => {
    const other = new AuditSelection([randomWord(), randomWord()]);
    const both = audited.filter(([hi, lo]) => other.has(hi, lo)).length;
    const expected = audited.length * AUDITED_FRACTION;
    expect(Math.abs(both - expected)).toBeLessThan(5 * Math.sqrt(expected));
  });

  it("depends on both words of the seed", () => {
    const [hi, lo] = [randomWord(), randomWord()];
    for (const seed of [
      [hi ^ 1, lo],
      [hi, lo ^ 1],
    ]) {
      const other = new AuditSelection(seed);
      const one = new AuditSelection([hi, lo]);
      const same = tags.filter(([a, b]) => one.has(a, b) && other.has(a, b)).length;
      expect(same).toBeLessThan(KEYS * AUDITED_FRACTION * 0.05);
    }
  });
});
