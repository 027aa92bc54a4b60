/**
 * Reads hexadecimal IPv6 addresses, the platform's usual form, directly from their characters, because this
 * happens for every request. Addresses with a dotted tail are read elsewhere.
 */

const GROUPS = 8;
const COLON = 0x3a;

/** The hexadecimal value of each ASCII character; 16 if it is not a digit. */
const DIGITS = Uint8Array.from({ length: 128 }, (_, code) => {
  const digit = "0123456789abcdef".indexOf(String.fromCharCode(code).toLowerCase());
  return digit < 0 ? 16 : digit;
});

/**
 * Reads an address into `groups`, as eight 16-bit numbers. Returns false for any other text, and then the
 * content of `groups` is undefined.
 */
export function readIPv6(text: string, groups: Uint16Array): boolean {
  const { length } = text;
  let count = 0;
  /** The number of groups before `::`. */
  let gap = -1;
  let group = 0;
  let digits = 0;
  let at = 0;
  if (length > 1 && text.charCodeAt(0) === COLON) {
    if (text.charCodeAt(1) !== COLON) {
      return false;
    }
    gap = 0;
    at = 2;
  }
  for (; at < length; at++) {
    const code = text.charCodeAt(at);
    if (code === COLON) {
      if (digits === 0 || count === GROUPS) {
        // The second of two colons, or one too many.
        if (gap >= 0 || count === 0 || count === GROUPS) {
          return false;
        }
        gap = count;
        continue;
      }
      groups[count] = group;
      count++;
      group = 0;
      digits = 0;
      continue;
    }
    const digit = code < 128 ? (DIGITS[code] as number) : 16;
    if (digit === 16 || digits === 4) {
      return false;
    }
    group = (group << 4) | digit;
    digits++;
  }
  if (digits > 0) {
    if (count === GROUPS) {
      return false;
    }
    groups[count] = group;
    count++;
  } else if (gap !== count) {
    return false; // A single colon at the end.
  }
  if (gap < 0) {
    return count === GROUPS;
  }
  // `::` stands for at least one group.
  if (count === GROUPS) {
    return false;
  }
  expandZeros(groups, gap, count);
  return true;
}

/** Inserts the zeros that `::` stands for, after the first `gap` of `count` groups. */
function expandZeros(groups: Uint16Array, gap: number, count: number): void {
  const zeros = GROUPS - count;
  for (let at = GROUPS - 1; at >= gap + zeros; at--) {
    groups[at] = groups[at - zeros] as number;
  }
  for (let at = gap; at < gap + zeros; at++) {
    groups[at] = 0;
  }
}

/** True for an IPv4 address inside IPv6: `::ffff:a.b.c.d`. */
export const isIPv4Mapped = (groups: Uint16Array): boolean =>
  groups[5] === 0xffff &&
  ((groups[0] as number) |
    (groups[1] as number) |
    (groups[2] as number) |
    (groups[3] as number) |
    (groups[4] as number)) ===
    0;
