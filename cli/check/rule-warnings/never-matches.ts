/**
 * Warns about conditions that are valid but that no request can match, so that the rule silently does
 * nothing.
 */

import { createRequire } from "node:module";
import { formatDidYouMean } from "../../../shared/nearest.ts";
import { listExceptions } from "../../../shared/rules/matching/exceptions.ts";
import type { ProblemPath } from "../../../shared/rules/parsing/rule-problem.ts";
import { parseHeaderEntry } from "../../../shared/rules/parsing/rule-schema.ts";
import type { Conditions, Rule } from "../../../shared/rules/rule.ts";
import type { RuleCheck } from "../context/check-types.ts";
import type { Finding } from "../context/finding.ts";
import { isCountry, suggestCountry } from "./countries.ts";
import { coversConditions } from "./overlaps.ts";
import { findUnlikelyConditions } from "./unlikely-conditions.ts";

/**
 * An `import` of `node:http` would load everything that `fetch` needs, which takes a third of the check's run
 * time.
 */
const { METHODS } = createRequire(import.meta.url)("node:http") as typeof import("node:http");

export function findNeverMatchesWarnings(rule: Rule, plans: readonly Rule[]): readonly Finding[] {
  const { match, key, costBy, allow, deny } = rule;
  const by = plans[0]?.plan?.by;
  const planNames = plans.flatMap(({ plan }) => (plan?.like === undefined ? (plan?.name ?? []) : []));
  return [
    ...findUnlikelyConditions(rule, plans).flatMap(({ level, at, text }) =>
      level === "warning" ? createFinding(at, text) : [],
    ),
    ...checkConditions(match, ["match"]),
    ...listExceptions(match).flatMap((not, index) => {
      const at = Array.isArray(match.not) ? ["match", "not", index] : ["match", "not"];
      const text = "excludes every request that the rule matches. Remove it, or make it narrower";
      return [
        ...checkConditions(not, at),
        ...(coversConditions(not, match) ? [createFinding(at, text)] : []),
      ];
    }),
    ...checkCount(rule.count),
    ...key.flatMap((part, index) => checkLiteralAsterisk(part, ["key", index], SINGLE_NAME_ADVICE)),
    ...checkLiteralAsterisk(by ?? "", ["limits", "by"], SINGLE_NAME_ADVICE),
    ...checkLiteralAsterisk(costBy?.header ?? "", ["cost", "by"], SINGLE_NAME_ADVICE),
    ...planNames.flatMap((name) => checkValue(by, name, ["limits", name])),
    ...checkAccessList(allow, "allow"),
    ...checkAccessList(deny, "deny"),
  ];
}

const SINGLE_NAME_ADVICE = "Use an exact name";

const createFinding = (at: ProblemPath, text: string): Finding => ({ kind: "never-matches", at, text });

const COUNT_ADVICE = 'List the exact values, or have your handler set a header such as "x-login: failed"';

const checkCount = ({ headers = {} }: Rule["count"] = {}): readonly Finding[] =>
  Object.entries(headers).flatMap(([name, values]) => {
    const at = ["count", "headers", name];
    return [
      ...checkLiteralAsterisk(name, at, SINGLE_NAME_ADVICE),
      ...values.flatMap((value) =>
        value === "*"
          ? []
          : [...checkLiteralAsterisk(value, at, COUNT_ADVICE), ...checkWhitespace(value, at)],
      ),
    ];
  });

function checkConditions(
  { methods, hosts, headers, query, country }: Conditions,
  at: ProblemPath,
): readonly Finding[] {
  const checkList = (field: string, part: string, values: readonly string[] = []) =>
    values.flatMap((value, index) => checkValue(part, value, [...at, field, index]));
  const checkTable = (field: string, expected: Conditions["headers"] = {}) =>
    Object.entries(expected).flatMap(([name, values]) =>
      values.flatMap((value) => {
        const fieldPath = [...at, field, name];
        if (value === "*") {
          return [];
        }
        return [
          ...checkLiteralAsterisk(value, fieldPath, WILDCARD_ADVICE),
          ...(field === "headers" ? checkWhitespace : checkEscapes)(value, fieldPath),
        ];
      }),
    );
  const { accept, ...others } = headers ?? {};
  return [
    ...checkList("methods", "method", methods),
    ...(hosts ?? []).flatMap((host, index) =>
      checkHost(host, host.replace(/^\*\./, ""), [...at, "hosts", index]),
    ),
    ...Object.keys(others).flatMap((name) =>
      checkLiteralAsterisk(name, [...at, "headers", name], "List each header"),
    ),
    ...checkTable("headers", others),
    // The Accept header legitimately contains ranges such as "text/*".
    ...checkTable("headers", { accept: (accept ?? []).filter((value) => !value.includes("/*")) }),
    ...Object.keys(query ?? {}).flatMap((name) => {
      const fieldPath = [...at, "query", name];
      return [
        ...checkLiteralAsterisk(name, fieldPath, "List each parameter"),
        ...checkEscapes(name, fieldPath),
      ];
    }),
    ...checkTable("query", query),
    ...checkList("country", "country", country),
  ];
}

const WILDCARD_ADVICE = 'Use "*" alone for any value, or { like = "…" } for a pattern';

/** Warns about a value that this part of a request can never have. */
function checkValue(part: string | undefined, value: string, at: ProblemPath): readonly Finding[] {
  const quoted = JSON.stringify(value);
  if (part === "method" && !METHODS.includes(value)) {
    return [createFinding(at, `${quoted} is not a known HTTP method${formatDidYouMean(value, METHODS)}`)];
  }
  if (part === "country" && !isCountry(value)) {
    const country = suggestCountry(value);
    const hint = country === undefined ? "" : `; did you mean ${JSON.stringify(country)}?`;
    return [createFinding(at, `${quoted} is not an ISO 3166-1 country code${hint}`)];
  }
  if (part === "asn" && !/^[1-9]\d*$/.test(value)) {
    const [number] = /[1-9]\d*/.exec(value) ?? [];
    const hint = number === undefined ? "" : `; did you mean "${number}"?`;
    return [createFinding(at, `${quoted} is not an AS number${hint}`)];
  }
  const wildcardFindings = checkLiteralAsterisk(
    value,
    at,
    "List each value, or put the pattern under limits.like",
  );
  if (part === "host" && wildcardFindings.length === 0) {
    return checkHost(value, value, at);
  }
  return part?.startsWith("header:")
    ? [...wildcardFindings, ...checkWhitespace(value, at)]
    : wildcardFindings;
}

/** @param name the part of `raw` that is compared with the request's hostname or its suffix */
function checkHost(raw: string, name: string, at: ProblemPath): readonly Finding[] {
  const host = normalizeHost(name);
  if (host === name) {
    return [];
  }
  const hint = host === undefined ? "" : `. Use ${JSON.stringify(raw.slice(0, -name.length) + host)}`;
  return [createFinding(at, `${JSON.stringify(raw)} is not a hostname that a request can have${hint}`)];
}

/**
 * Normalizes a hostname as in requests: lower case, no trailing dot, and IP addresses in canonical form.
 * Returns `undefined` if it is invalid.
 */
function normalizeHost(name: string): string | undefined {
  const labels = name.replace(/^\.+|\.+$/g, "");
  const url = `https://${labels}/`;
  return URL.canParse(url) && !labels.includes("..") ? new URL(url).hostname : undefined;
}

/** The platform trims whitespace around header values. */
const checkWhitespace = (value: string, at: ProblemPath): readonly Finding[] =>
  value === value.trim()
    ? []
    : [
        createFinding(
          at,
          `${JSON.stringify(value)} has leading or trailing whitespace, which header values never have. Remove it`,
        ),
      ];

/** Query parameters are percent-decoded before they are compared. */
const checkEscapes = (text: string, at: ProblemPath): readonly Finding[] =>
  /%[0-9a-f]{2}/i.test(text)
    ? [
        createFinding(
          at,
          `${JSON.stringify(text)} is compared with percent-decoded parameters. Write the decoded text`,
        ),
      ]
    : [];

/** Warns about a `*` that looks like a wildcard but is compared literally. */
const checkLiteralAsterisk = (text: string, at: ProblemPath, advice: string): readonly Finding[] =>
  text.includes("*")
    ? [createFinding(at, `${JSON.stringify(text)} is matched literally, including "*". ${advice}`)]
    : [];

const checkAccessList = (list: readonly string[], field: string): readonly Finding[] =>
  list.flatMap((entry, index) => {
    const at = [field, index];
    if (field === "allow" && /^\S*[.:]\S*\/0$/.test(entry)) {
      return [
        createFinding(
          at,
          `${JSON.stringify(entry)} exempts every IP address of that version. Use a narrower range`,
        ),
      ];
    }
    const header = parseHeaderEntry(entry);
    return header === undefined
      ? []
      : [...checkLiteralAsterisk(entry, at, "List each value"), ...checkWhitespace(header.value, at)];
  });

export const neverMatchesCheck: RuleCheck = {
  codes: {},
  run: ({ rule, entry }) => findNeverMatchesWarnings(rule, entry.rules),
};
