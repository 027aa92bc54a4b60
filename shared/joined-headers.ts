/**
 * Joins the limiter's quota headers with those of the site's own response. `RateLimit` and `RateLimit-Policy`
 * are lists (RFC 9651) and can hold both. If two quotas have the same name, the stricter one wins. So it does
 * in headers with room for only one quota: `X-RateLimit-*` and those of draft-6.
 */
import type { EpochMs } from "./time.ts";

type AnswerHeaders = Record<string, string>;
/** The headers of the site's response. */
type Theirs = { get(name: string): string | null };

const LIMIT = "RateLimit";
const POLICY = "RateLimit-Policy";
/** Prefixes of header groups with room for one quota: those in use before the draft, and draft-6. */
const ALONE = ["X-RateLimit-", "RateLimit-"].map((start) => ({ start, limit: `${start}Limit` }));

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
  readonly left: number;
}

/** The members of a list; `undefined` for other formats, such as `limit=5, remaining=2` in older drafts. */
export function membersOf(field: string): readonly ListMember[] | undefined {
  const members: ListMember[] = [];
  MEMBER.lastIndex = 0;
  while (MEMBER.lastIndex < field.length) {
    const [, item = "", parameters = ""] = MEMBER.exec(field) ?? [];
    if (item === "") return undefined;
    members.push({
      name: item.replace(/^"|"$/g, "").toLowerCase(),
      text: item + parameters,
      left: Number(/; *[ar]=(\d+)/.exec(parameters)?.[1] ?? Number.POSITIVE_INFINITY),
    });
  }
  return members;
}

/** The headers to set in the response. If the site's own value cannot be extended, it stays unchanged. */
export function joinHeaders(ours: AnswerHeaders, theirs: Theirs, now: EpochMs): AnswerHeaders {
  const fields = { ...ours };
  if (LIMIT in ours || POLICY in ours) joinLists(fields, theirs);
  for (const { start, limit } of ALONE)
    if (limit in ours && isStricter(start, theirs, ours, now))
      for (const end of ["Limit", "Remaining", "Reset"]) delete fields[start + end];
  return fields;
}

function joinLists(fields: AnswerHeaders, theirs: Theirs): void {
  const [limits, policies] = [theirs.get(LIMIT), theirs.get(POLICY)];
  if (limits === null && policies === null) return;
  const left = new Map(membersOf(limits ?? "")?.map((member) => [member.name, member.left]));
  const yielding = new Set(
    membersOf(fields[LIMIT] ?? "")
      ?.filter((member) => (left.get(member.name) ?? Number.POSITIVE_INFINITY) < member.left)
      .map(({ name }) => name),
  );
  for (const [name, value] of [
    [LIMIT, limits],
    [POLICY, policies],
  ] as const) {
    const own = fields[name];
    if (value === null || own === undefined) continue;
    const others = membersOf(value);
    delete fields[name];
    if (others === undefined) continue;
    const mine = (membersOf(own) ?? []).filter((member) => !yielding.has(member.name));
    const names = new Set(mine.map((member) => member.name));
    fields[name] = [...others.filter((member) => !names.has(member.name)), ...mine]
      .map(({ text }) => text)
      .join(", ");
  }
}

/** True if the site's quota has less left, or equally little for a longer time. */
function isStricter(start: string, theirs: Theirs, ours: AnswerHeaders, now: EpochMs): boolean {
  const numberOf = (end: string): number => Number.parseFloat(theirs.get(start + end) ?? "");
  const said = numberOf("Remaining");
  const left = Number.isNaN(said) ? numberOf("Limit") : said;
  const mine = Number(ours[`${start}Remaining`]);
  if (left !== mine) return left < mine;
  // The reset is either a time or a number of seconds.
  const momentOf = (reset: number): number => (reset < 1e9 ? now / 1000 + reset : reset);
  return momentOf(numberOf("Reset")) > momentOf(Number(ours[`${start}Reset`]));
}
