/** A rule's conditions on a request, except path and method, prepared for many requests. */
import type { ClientAddress } from "../request/address.ts";
import { headerValues } from "../request/header-value.ts";
import { canonicalValue, headerPart, partOf, readKeyPart, valuesOf } from "../request/key-parts.ts";
import type { Traits } from "../request/traits.ts";
import { withoutDot } from "../request/url.ts";
import { type IpRange, IpRanges, readIpRange } from "./ip-ranges.ts";
import type { Conditions, Rule } from "./rule.ts";
import { readHeaderValue } from "./rule-schema.ts";
import { isPattern, valueTest } from "./value-pattern.ts";

/** Returns true if the request meets the condition. */
export type Condition = (traits: Traits) => boolean;

/** Matches any value of a header or parameter. */
const ANY = "*";

/**
 * Prepares all conditions of a table, except paths and methods.
 * @param narrow if a header or parameter has several values, all have to match, because an origin may use any
 *   of them
 */
export function conditionsOf(
  { hosts, headers, query, country, asn }: Conditions,
  narrow = false,
): readonly Condition[] {
  const conditions: Condition[] = [];
  if (hosts !== undefined) conditions.push(hostIn(hosts));
  for (const [name, values] of Object.entries(headers ?? {}))
    conditions.push(
      values.includes(ANY) ? (traits) => traits.header(name) !== undefined : headerIn(name, values, narrow),
    );
  for (const [name, values] of Object.entries(query ?? {}))
    conditions.push(parameterIn(name, values, narrow));
  if (country !== undefined) conditions.push((traits) => includes(country, traits.country));
  if (asn !== undefined) conditions.push((traits) => includes(asn, traits.asn));
  return conditions;
}

const includes = <T>(values: readonly T[], value: T | undefined): boolean =>
  value !== undefined && values.includes(value);

/** A single value in the rule can stand for several lines, `a, b`. Then the request must have all of them. */
function headerIn(name: string, values: readonly string[], all: boolean): Condition {
  const part = headerPart(name);
  const isWanted = oneOf(values, (value) => together(headerValues(name, value)));
  return (traits) => {
    const lines = valuesOf(part, traits);
    if (lines.length === 0) return isWanted("") && traits.header(name) !== undefined;
    if (lines.length > 1 && isWanted(together(lines), true)) return true;
    return all ? lines.every((line) => isWanted(line)) : lines.some((line) => isWanted(line));
  };
}

/**
 * True if the text is one of these values or matches one of the patterns.
 * @param spell brings plain values to their canonical form
 */
function oneOf(
  values: readonly string[],
  spell: (value: string) => string = (value) => value,
): (said: string, isExact?: boolean) => boolean {
  const exact = new Set(values.filter((value) => !isPattern(value)).map(spell));
  const patterns = values.filter(isPattern).map(valueTest);
  return (said, isExact = false) => exact.has(said) || (!isExact && patterns.some((holds) => holds(said)));
}

const together = (lines: readonly string[]): string => Array.from(new Set(lines)).join(", ");

function parameterIn(name: string, values: readonly string[], all: boolean): Condition {
  const isWanted = oneOf(values);
  const isRight = (value: string): boolean => values.includes(ANY) || isWanted(value);
  return (traits) => {
    const said = traits.query(name);
    return said.some(isRight) && (!all || said.every(isRight));
  };
}

function hostIn(hosts: readonly string[]): Condition {
  const exact = new Set(hosts.filter((host) => !host.startsWith("*.")));
  const endings = hosts.filter((host) => host.startsWith("*.")).map((host) => host.slice(1));
  return ({ hostname }) => {
    const host = withoutDot(hostname);
    return exact.has(host) || endings.some((ending) => host.endsWith(ending));
  };
}

/** Tests whether a request belongs to the rule's plan; `undefined` for rules without plans. */
export function planOf({ plan }: Rule): Condition | undefined {
  if (plan === undefined) return undefined;
  const part = readKeyPart(plan.by);
  const isMeant = planTest(plan);
  return (traits) => isMeant(part === undefined || part.kind === "ip" ? undefined : partOf(part, traits));
}

/** Tests whether a name means this plan. Names that mean no plan belong to the rule's own limit. */
export function planTest(plan: NonNullable<Rule["plan"]>): (said: string | undefined) => boolean {
  const part = readKeyPart(plan.by);
  const { name, like = name, others } = plan;
  const spell = (value: string): string =>
    part === undefined || part.kind === "ip" ? value : canonicalValue(part, value);
  const isOwn = like === undefined ? undefined : oneOf([like], spell);
  const isOther = oneOf(others, spell);
  return (said) => (said === undefined ? isOwn === undefined : isOwn?.(said) !== false && !isOther(said));
}

/** A list of addresses, address ranges and header values. */
export class AccessList {
  readonly #ranges: IpRanges;
  readonly #headers: readonly Condition[];

  /** @param narrow true if all lines of a header have to be listed, not just one */
  constructor(written: readonly string[], narrow: boolean) {
    const ranges: IpRange[] = [];
    const headers = new Map<string, string[]>();
    for (const item of written) {
      const range = readIpRange(item);
      const header = readHeaderValue(item);
      if (range !== undefined) ranges.push(range);
      else if (header !== undefined) {
        const values = headers.get(header.name) ?? [];
        headers.set(header.name, values);
        values.push(header.value);
      }
    }
    this.#ranges = new IpRanges(ranges);
    this.#headers = Array.from(headers, ([name, values]) => headerIn(name, values, narrow));
  }

  /** True if the client's address or one of the request's headers is listed. */
  has(traits: Traits, client: ClientAddress): boolean {
    if (!this.#ranges.isEmpty && this.#ranges.has(client)) return true;
    return this.#headers.some((isListed) => isListed(traits));
  }
}
