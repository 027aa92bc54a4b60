/** Describes in one complete line which requests a rule matches and how it identifies clients. */

import { IPV6_PREFIX_DEFAULT } from "../../shared/request/address.ts";
import { listExceptions } from "../../shared/rules/matching/exceptions.ts";
import { formatValuePattern, isPattern } from "../../shared/rules/matching/value-pattern.ts";
import type { Conditions, Rule } from "../../shared/rules/rule.ts";
import { formatNumber } from "../terminal/columns.ts";

/** For example: `POST on /login at example.com from DE or FR, by header:x-api-key`. */
export function formatCoverage({
  match,
  key,
  missing,
  ipv4Prefix,
  ipv6Prefix,
  allow,
  deny,
  mode,
}: Rule): string {
  const { methods, paths, not: _, ...others } = match;
  const exclusions = listExceptions(match)
    .map(formatConditions)
    .filter(({ length }) => length > 0);
  const parts = [
    paths.length === 0
      ? "only where code names it"
      : [`${methods?.join(", ") ?? "all methods"} on ${paths.join(", ")}`, ...formatConditions(others)].join(
          " ",
        ),
    ...exclusions.map((conditions) => `except ${conditions.join(" ")}`),
    ...(key.length === 1 && key[0] === "ip" ? [] : [`by ${key.join(" and ")}`]),
    ...(missing === "ip" ? [] : [`missing ${missing}`]),
    ...(ipv4Prefix === undefined ? [] : [`IPv4 by /${ipv4Prefix}`]),
    ...(ipv6Prefix === IPV6_PREFIX_DEFAULT ? [] : [`IPv6 by /${ipv6Prefix}`]),
    ...describeList(allow, "allow"),
    ...describeList(deny, "deny"),
    ...(mode === "shadow" ? ["shadow mode (rejects nothing)"] : []),
  ];
  return parts.join(", ");
}

/** An entry can be a whole network, so the entries are not called clients. */
const describeList = ({ length }: readonly string[], field: string): readonly string[] =>
  length === 0 ? [] : [`${formatNumber(length)} ${length === 1 ? "entry" : "entries"} in ${field}`];

function formatConditions({
  methods,
  paths,
  hosts,
  headers,
  query,
  country,
  asn,
}: Conditions): readonly string[] {
  const formatList = (label: string, values: readonly (string | number)[] | undefined) =>
    values === undefined ? [] : [`${label} ${truncateList(values).join(" or ")}`];
  const formatTable = (label: string, expected: Conditions["headers"] = {}) =>
    Object.entries(expected).map(
      ([name, values]) =>
        `with ${label} ${name}${values.includes("*") ? "" : ` ${hasPattern(values) ? "like" : "="} ${truncateList(values.map(quotePattern)).join(" or ")}`}`,
    );
  return [
    ...formatList("with the method", methods),
    ...formatList("on", paths),
    ...formatList("at", hosts),
    ...formatTable("header", headers),
    ...formatTable("parameter", query),
    ...formatList("from", country),
    ...formatList("from ASN", asn),
  ];
}

const hasPattern = (values: readonly string[]): boolean => values.some(isPattern);
const quotePattern = (value: string): string => JSON.stringify(formatValuePattern(value));

/** A list may have 256 values, which would make the line unreadable. */
const MAX_DISPLAYED_VALUES = 8;
const truncateList = (values: readonly (string | number)[]): readonly (string | number)[] =>
  values.length <= MAX_DISPLAYED_VALUES
    ? values
    : [...values.slice(0, MAX_DISPLAYED_VALUES), `${values.length - MAX_DISPLAYED_VALUES} more`];
