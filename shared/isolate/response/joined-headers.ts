/**
 * Merges the limiter's quota headers with those of the origin's response. `RateLimit` and `RateLimit-Policy`
 * are lists (RFC 9651) and can hold both. If two quotas have the same name, the stricter one wins. The
 * stricter one also wins in headers that hold only one quota: `X-RateLimit-*` and those of draft-6.
 */
import type { EpochMs } from "../../time.ts";

type QuotaHeaderFields = Record<string, string>;
/** The headers of the origin's response. */
type OriginHeaders = { get(name: string): string | null };

const LIMIT = "RateLimit";
const POLICY = "RateLimit-Policy";
/** The prefixes (`start`) of header groups that hold only one quota: the pre-draft headers, and draft-6. */
const SINGLE_QUOTA_HEADERS = ["X-RateLimit-", "RateLimit-"].map((start) => ({
  start,
  limit: `${start}Limit`,
}));

const STRING = '"(?:[ !#-[\\]-~]|\\\\["\\\\])*"';
const TOKEN = "[A-Za-z*][\\w!#$%&'*+.^`|~:/-]*";
const BASE64 = "(?:[A-Za-z\\d+/]{4})*(?:[A-Za-z\\d+/]{2}(?:==)?|[A-Za-z\\d+/]{3}=?)?";
const BARE = `(?:${STRING}|${TOKEN}|-?\\d{1,15}(?:\\.\\d{1,3})?|:${BASE64}:|\\?[01])`;
/** A list member with its parameters and the separator after it. */
const MEMBER = new RegExp(
  `(${BARE})((?:; *[a-z*][a-z\\d_.*-]*(?:=${BARE})?)*)(?:[ \\t]*,[ \\t]*(?!$)|$)`,
  "y",
);

interface ListMember {
  /** In lower case and without quotes, for comparison. */
  readonly name: string;
  readonly text: string;
  /** The remaining quota, by the parameter of either draft. */
  readonly remaining: number;
}

/** The members of a list; `undefined` for other formats, such as `limit=5, remaining=2` in older drafts. */
export function parseListMembers(field: string): readonly ListMember[] | undefined {
  const members: ListMember[] = [];
  MEMBER.lastIndex = 0;
  while (MEMBER.lastIndex < field.length) {
    const [, item = "", parameters = ""] = MEMBER.exec(field) ?? [];
    if (item === "") {
      return undefined;
    }
    members.push({
      name: item.replace(/^"|"$/g, "").toLowerCase(),
      text: item + parameters,
      remaining: Number(/; *[ar]=(\d+)/.exec(parameters)?.[1] ?? Number.POSITIVE_INFINITY),
    });
  }
  return members;
}

/**
 * Returns the headers to set in the response. If the origin's value cannot be extended, it stays unchanged.
 */
export function joinHeaders(ours: QuotaHeaderFields, theirs: OriginHeaders, now: EpochMs): QuotaHeaderFields {
  const fields = { ...ours };
  if (LIMIT in ours || POLICY in ours) {
    joinLists(fields, theirs);
  }
  for (const { start, limit } of SINGLE_QUOTA_HEADERS) {
    if (limit in ours && isStricter(start, theirs, ours, now)) {
      for (const suffix of ["Limit", "Remaining", "Reset"]) {
        delete fields[start + suffix];
      }
    }
  }
  return fields;
}

function joinLists(fields: QuotaHeaderFields, theirs: OriginHeaders): void {
  const [limits, policies] = [theirs.get(LIMIT), theirs.get(POLICY)];
  if (limits === null && policies === null) {
    return;
  }
  const theirRemaining = new Map(
    parseListMembers(limits ?? "")?.map((member) => [member.name, member.remaining]),
  );
  const superseded = new Set(
    parseListMembers(fields[LIMIT] ?? "")
      ?.filter((member) => (theirRemaining.get(member.name) ?? Number.POSITIVE_INFINITY) < member.remaining)
      .map(({ name }) => name),
  );
  for (const [name, value] of [
    [LIMIT, limits],
    [POLICY, policies],
  ] as const) {
    const ourField = fields[name];
    if (value === null || ourField === undefined) {
      continue;
    }
    const theirMembers = parseListMembers(value);
    delete fields[name];
    if (theirMembers === undefined) {
      continue;
    }
    const ourMembers = (parseListMembers(ourField) ?? []).filter((member) => !superseded.has(member.name));
    const names = new Set(ourMembers.map((member) => member.name));
    fields[name] = [...theirMembers.filter((member) => !names.has(member.name)), ...ourMembers]
      .map(({ text }) => text)
      .join(", ");
  }
}

/** Returns true if the origin's remaining quota is lower, or is equal and resets later. */
function isStricter(prefix: string, theirs: OriginHeaders, ours: QuotaHeaderFields, now: EpochMs): boolean {
  const readNumber = (suffix: string): number => Number.parseFloat(theirs.get(prefix + suffix) ?? "");
  const remaining = readNumber("Remaining");
  const theirRemaining = Number.isNaN(remaining) ? readNumber("Limit") : remaining;
  const ourRemaining = Number(ours[`${prefix}Remaining`]);
  if (theirRemaining !== ourRemaining) {
    return theirRemaining < ourRemaining;
  }
  // The reset is either a Unix time or a number of seconds from now.
  const toUnixSeconds = (reset: number): number => (reset < 1e9 ? now / 1000 + reset : reset);
  return toUnixSeconds(readNumber("Reset")) > toUnixSeconds(Number(ours[`${prefix}Reset`]));
}
