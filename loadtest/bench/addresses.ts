/** The clients and the rule that the benchmarks share. */

/** No client comes near this limit, and its window rarely ends during a run. */
export const LIMIT = 10_000_000;
export const WINDOW_S = 86_400;
/** One in this many clients has an IPv6 address. */
const IPV6_EVERY = 5;
/** Returns a different IP address for each index below 2³². */
export function getClientAddress(index: number): string {
  // An odd factor permutes the 32-bit numbers.
  const bits = Math.imul(index + 1, 0x9e3779b1) >>> 0;
  const [high, low] = [bits >>> 16, bits & 0xffff];
  if (index % IPV6_EVERY !== IPV6_EVERY - 1) {
    return flatten(`${high >>> 8}.${high & 0xff}.${low >>> 8}.${low & 0xff}`);
  }
  const host = Math.imul(bits, 0x85ebca6b) >>> 0;
  return flatten(
    `2001:db8:${high.toString(16)}:${low.toString(16)}:5c1e:${(host >>> 16).toString(16)}:${(host & 0xffff).toString(16)}:1`,
  );
}

/** V8 stores a concatenated string as a tree, which is slower to read than the flat string of a real header. */
const flatten = (text: string): string => Buffer.from(text, "latin1").toString("latin1");
