/**
 * Warns about conditions that are valid but that no request can match, so that the rule silently does
 * nothing.
 */
import { createRequire } from "node:module";
import type { Finding } from "../../shared/rules/check/finding.ts";
import { coversConditions } from "../../shared/rules/check/overlaps.ts";
import type { Conditions, Rule } from "../../shared/rules/rule.ts";
import type { ProblemPath } from "../../shared/rules/rule-problem.ts";
import { parseHeaderEntry } from "../../shared/rules/rule-schema.ts";
import { isCountry, suggestCountry } from "./countries.ts";
import { formatDidYouMean } from "./nearest.ts";

/**
 * An `import` of `node:http` would load everything that `fetch` needs, which takes a third of the check's run
 * time.
 */
const { METHODS } = createRequire(import.meta.url)("node:http") as typeof import("node:http");

export function findNeverMatchesWarnings(
  { match, key, costBy, allow, deny }: Rule,
  plans: readonly Rule[],
): readonly Finding[] {
  const { not } = match;
  const by = plans[0]?.plan?.by;
  const planNames = plans.flatMap(({ plan }) => (plan?.like === undefined ? (plan?.name ?? []) : []));
  return [
    ...checkConditions(match, ["match"]),
    ...(not === undefined ? [] : checkConditions(not, ["match", "not"])),
    ...(not !== undefined && coversConditions(not, match)
      ? [
          createFinding(
            ["match", "not"],
            "excepts all that the rule covers, which then is nothing; take it out, or ask for less",
          ),
        ]
      : []),
    ...key.flatMap((part, index) => checkLiteralAsterisk(part, ["key", index], SINGLE_NAME_ADVICE)),
    ...checkLiteralAsterisk(by ?? "", ["limits", "by"], SINGLE_NAME_ADVICE),
    ...checkLiteralAsterisk(costBy?.header ?? "", ["cost", "by"], SINGLE_NAME_ADVICE),
    ...planNames.flatMap((name) => checkValue(by, name, ["limits", name])),
    ...checkAccessList(allow, "allow"),
    ...checkAccessList(deny, "deny"),
  ];
}

const SINGLE_NAME_ADVICE = "it is the name of one, or of none";

const createFinding = (at: ProblemPath, text: string): Finding => ({ kind: "never-matches", at, text });

function checkConditions(
  { paths, methods, hosts, headers, query, country }: Conditions,
  at: ProblemPath,
): readonly Finding[] {
  const checkList = (field: string, part: string, values: readonly string[] = []) =>
    values.flatMap((value, index) => checkValue(part, value, [...at, field, index]));
  const checkTable = (field: string, expected: Conditions["headers"] = {}) =>
    Object.entries(expected).flatMap(([name, values]) =>
      values.flatMap((value) => {
        const fieldPath = [...at, field, name];
        if (value === "*") return [];
        return [
          ...checkLiteralAsterisk(value, fieldPath, WILDCARD_ADVICE),
          ...(field === "headers" ? checkWhitespace : checkEscapes)(value, fieldPath),
        ];
      }),
    );
  const { accept, ...others } = headers ?? {};
  return [
    ...(paths ?? []).flatMap((path) => checkPath(path, [...at, "path"])),
    ...checkList("methods", "method", methods),
    ...(hosts ?? []).flatMap((host, index) =>
      checkHost(host, host.replace(/^\*\./, ""), [...at, "hosts", index]),
    ),
    ...Object.keys(others).flatMap((name) =>
      checkLiteralAsterisk(name, [...at, "headers", name], "name each header"),
    ),
    ...checkTable("headers", others),
    // The Accept header legitimately contains ranges such as "text/*".
    ...checkTable("headers", { accept: (accept ?? []).filter((value) => !value.includes("/*")) }),
    ...Object.keys(query ?? {}).flatMap((name) => {
      const fieldPath = [...at, "query", name];
      return [
        ...checkLiteralAsterisk(name, fieldPath, "name each parameter"),
        ...checkEscapes(name, fieldPath),
      ];
    }),
    ...checkTable("query", query),
    ...checkList("country", "country", country),
  ];
}

const WILDCARD_ADVICE = 'only "*" alone stands for any value, or write { like = "…" }';

/** Warns about a value that this part of a request can never have. */
function checkValue(part: string | undefined, value: string, at: ProblemPath): readonly Finding[] {
  const quoted = JSON.stringify(value);
  if (part === "method" && !METHODS.includes(value))
    return [createFinding(at, `${quoted} is no method that clients send${formatDidYouMean(value, METHODS)}`)];
  if (part === "country" && !isCountry(value)) {
    const country = suggestCountry(value);
    const hint = country === undefined ? "" : `; did you mean ${JSON.stringify(country)}?`;
    return [
      createFinding(at, `${quoted} is no country of ISO 3166-1, which is what the platform tells${hint}`),
    ];
  }
  if (part === "asn" && !/^[1-9]\d*$/.test(value)) {
    const [number] = /[1-9]\d*/.exec(value) ?? [];
    const hint = number === undefined ? "" : `; did you mean "${number}"?`;
    return [createFinding(at, `${quoted} is no number of a network${hint}`)];
  }
  const wildcardFindings = checkLiteralAsterisk(value, at, "name each value, or write it under limits.like");
  if (part === "host" && wildcardFindings.length === 0) return checkHost(value, value, at);
  return part?.startsWith("header:")
    ? [...wildcardFindings, ...checkWhitespace(value, at)]
    : wildcardFindings;
}

/** @param name the part of `raw` that is compared with the request's hostname or its suffix */
function checkHost(raw: string, name: string, at: ProblemPath): readonly Finding[] {
  const host = normalizeHost(name);
  if (host === name) return [];
  const hint = host === undefined ? "" : `; write ${JSON.stringify(raw.slice(0, -name.length) + host)}`;
  return [createFinding(at, `${JSON.stringify(raw)} is no host as requests have it${hint}`)];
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

/** Matches wildcard and alternation syntax from other routers and from regular expressions. */
const FOREIGN_SYNTAX = /\[[\w.-]+\]|<[\w:.-]+>|\{[\w.-]+\}(?!\?)|[,|](?=\/)|\$$/;

function checkPath(path: string, at: ProblemPath): readonly Finding[] {
  const [found] = FOREIGN_SYNTAX.exec(path.replace(/\\./g, "")) ?? [];
  if (found === undefined) return [];
  const advice =
    found === "$"
      ? "a path is covered as a whole anyway"
      : /[,|]/.test(found)
        ? "write a list of paths"
        : `write ":name" for any characters up to the next "/"`;
  return [createFinding(at, `${JSON.stringify(path)} is compared as it stands, with "${found}"; ${advice}`)];
}

/** The platform trims whitespace around header values. */
const checkWhitespace = (value: string, at: ProblemPath): readonly Finding[] =>
  value === value.trim()
    ? []
    : [
        createFinding(
          at,
          `${JSON.stringify(value)} has blanks around it, which no header has; take them off`,
        ),
      ];

/** Query parameters are percent-decoded before they are compared. */
const checkEscapes = (text: string, at: ProblemPath): readonly Finding[] =>
  /%[0-9a-f]{2}/i.test(text)
    ? [
        createFinding(
          at,
          `${JSON.stringify(text)} is compared with parameters without escapes; write what it stands for`,
        ),
      ]
    : [];

/** Warns about a `*` that looks like a wildcard but is compared literally. */
const checkLiteralAsterisk = (text: string, at: ProblemPath, advice: string): readonly Finding[] =>
  text.includes("*")
    ? [createFinding(at, `${JSON.stringify(text)} is compared as it stands, with its "*"; ${advice}`)]
    : [];

const checkAccessList = (list: readonly string[], field: string): readonly Finding[] =>
  list.flatMap((entry, index) => {
    const at = [field, index];
    if (field === "allow" && /^\S*[.:]\S*\/0$/.test(entry))
      return [
        createFinding(
          at,
          `${JSON.stringify(entry)} allows every client that has such an address; ask for less`,
        ),
      ];
    const header = parseHeaderEntry(entry);
    return header === undefined
      ? []
      : [...checkLiteralAsterisk(entry, at, "name each value"), ...checkWhitespace(header.value, at)];
  });
