/** The faults that `POST /api/fault` injects, and their parser. */

import { COLLECTORS, type CollectorId } from "../../plugins/usage/logic/collectors.ts";
import { REGIONS, type Region } from "../../shared/places/region.ts";

/** The far end of a POP's link: all owners, or the hub of its region. */
export type LinkEnd = "owner" | "hub";
export type LinkName = readonly [pop: string, end: LinkEnd];

/**
 * Faults that affect only the next call over a link: the reply is lost, the owner is overloaded, or the owner is
 * reset after it has received the lease requests.
 */
export const NEXT_CALLS = ["lost", "overloaded", "reset"] as const;
export type NextCall = (typeof NEXT_CALLS)[number];

export type Fault =
  | { readonly kind: "kill"; readonly rule: string; readonly key: string }
  | { readonly kind: "kill-hub"; readonly region: Region }
  | { readonly kind: "stop-collector"; readonly rule: string; readonly id: CollectorId }
  | { readonly kind: "cut"; readonly link: LinkName }
  | { readonly kind: "delay"; readonly link: LinkName; readonly delayMs: number }
  | { readonly kind: "next"; readonly link: LinkName; readonly next: NextCall }
  /** Without `pop`, the skew applies to all clocks, including those of the Durable Objects. */
  | { readonly kind: "skew"; readonly pop?: string; readonly skewMs: number }
  | { readonly kind: "heal" };

export type ParsedFault =
  { readonly ok: true; readonly fault: Fault } | { readonly ok: false; readonly problem: string };

/** The longest delay that can be added to each direction of a link. */
const DELAY_MS_MAX = 60_000;
/** The maximum skew of one POP's clock, and of all clocks together. */
const SKEW_MS_MAX = 60_000;
const SKEW_ALL_MS_MAX = 604_800_000;
const ALLOWED =
  'allowed: {"kill":"owner","rule":"…","key":"ip=…"}, {"kill":"hub","region":"weur"}, {"cut":["LHR","owner"]}, {"cut":["LHR","hub"]}, ' +
  '{"delayMs":800,"link":["LHR","owner"]}, {"next":"lost","link":["LHR","owner"]}, {"skewMs":900,"pop":"LHR"}, {"skewMs":600000}, ' +
  '{"stopCollector":"b","rule":"…"}, {"heal":true}';
/** The allowed fields of each fault, by the field that identifies the fault. */
const FIELDS: Readonly<Record<string, readonly string[]>> = {
  kill: ["kill", "rule", "key", "region"],
  stopCollector: ["stopCollector", "rule"],
  cut: ["cut"],
  delayMs: ["delayMs", "link"],
  next: ["next", "link"],
  skewMs: ["skewMs", "pop"],
  heal: ["heal"],
};

const invalid = (problem: string): ParsedFault => ({ ok: false, problem });
const formatValue = (value: unknown): string => JSON.stringify(value) ?? "nothing";

/** Parses the body of `POST /api/fault`. An error states the invalid value and the allowed ones. */
export function parseFault(text: string, pops: readonly string[]): ParsedFault {
  let body: unknown;
  try {
    body = JSON.parse(text);
  } catch {
    return invalid(`the body is no JSON; ${ALLOWED}`);
  }
  if (typeof body !== "object" || body === null || Array.isArray(body)) {
    return invalid(`the body is ${formatValue(body)}, not an object; ${ALLOWED}`);
  }
  const fields = new Map<string, unknown>(Object.entries(body));
  const kinds = Object.keys(FIELDS).filter((name) => fields.has(name));
  const [kind] = kinds;
  if (kind === undefined || kinds.length > 1) {
    return invalid(
      `${kind === undefined ? "no fault" : `more than one fault (${kinds.join(", ")})`}; ${ALLOWED}`,
    );
  }
  const unknown = [...fields.keys()].filter((name) => !FIELDS[kind]?.includes(name));
  if (unknown.length > 0) {
    return invalid(`unknown field ${unknown.map(formatValue).join(", ")}; ${ALLOWED}`);
  }
  return parseKind(kind, fields, pops);
}

function parseKind(kind: string, fields: ReadonlyMap<string, unknown>, pops: readonly string[]): ParsedFault {
  switch (kind) {
    case "kill":
      return parseKill(fields);
    case "stopCollector":
      return parseStopCollector(fields);
    case "heal":
      return fields.get("heal") === true
        ? { ok: true, fault: { kind: "heal" } }
        : invalid(`"heal" is ${formatValue(fields.get("heal"))}; allowed: true`);
    case "cut": {
      const link = parseLink("cut", fields.get("cut"), pops);
      return typeof link === "string" ? invalid(link) : { ok: true, fault: { kind: "cut", link } };
    }
    case "next":
      return parseNext(fields, pops);
    case "skewMs":
      return parseSkew(fields, pops);
    default:
      return parseDelay(fields, pops);
  }
}

function parseKill(fields: ReadonlyMap<string, unknown>): ParsedFault {
  const [target, rule, key] = ["kill", "rule", "key"].map((name) => fields.get(name));
  if (target === "hub") {
    return parseKillHub(fields);
  }
  if (target !== "owner") {
    return invalid(`"kill" is ${formatValue(target)}; allowed: "owner", "hub"`);
  }
  if (fields.has("region")) {
    return invalid('"region" names a hub; "kill" is "owner"');
  }
  if (typeof rule !== "string" || rule === "") {
    return invalid(`"rule" is ${formatValue(rule)}; allowed: the name of a rule`);
  }
  if (typeof key !== "string" || key === "") {
    return invalid(
      `"key" is ${formatValue(key)}; allowed: a key as /api/state shows it, such as "ip=203.0.113.9"`,
    );
  }
  return { ok: true, fault: { kind: "kill", rule, key } };
}

function parseKillHub(fields: ReadonlyMap<string, unknown>): ParsedFault {
  if (fields.has("rule") || fields.has("key")) {
    return invalid('"rule" and "key" name an owner; "kill" is "hub"');
  }
  const region = REGIONS.find((known) => known === fields.get("region"));
  if (region === undefined) {
    return invalid(
      `"region" is ${formatValue(fields.get("region"))}; allowed: ${REGIONS.map(formatValue).join(", ")}`,
    );
  }
  return { ok: true, fault: { kind: "kill-hub", region } };
}

function parseStopCollector(fields: ReadonlyMap<string, unknown>): ParsedFault {
  const [given, rule] = [fields.get("stopCollector"), fields.get("rule")];
  const id = COLLECTORS.find((known) => known === given);
  if (id === undefined) {
    return invalid(
      `"stopCollector" is ${formatValue(given)}; allowed: ${COLLECTORS.map(formatValue).join(", ")}`,
    );
  }
  if (typeof rule !== "string" || rule === "") {
    return invalid(`"rule" is ${formatValue(rule)}; allowed: the name of a rule`);
  }
  return { ok: true, fault: { kind: "stop-collector", rule, id } };
}

function parseDelay(fields: ReadonlyMap<string, unknown>, pops: readonly string[]): ParsedFault {
  const delayMs = fields.get("delayMs");
  if (typeof delayMs !== "number" || !(delayMs >= 0 && delayMs <= DELAY_MS_MAX)) {
    return invalid(`"delayMs" is ${formatValue(delayMs)}; allowed: a number from 0 to ${DELAY_MS_MAX}`);
  }
  const link = parseLink("link", fields.get("link"), pops);
  return typeof link === "string" ? invalid(link) : { ok: true, fault: { kind: "delay", link, delayMs } };
}

function parseNext(fields: ReadonlyMap<string, unknown>, pops: readonly string[]): ParsedFault {
  const next = NEXT_CALLS.find((known) => known === fields.get("next"));
  if (next === undefined) {
    return invalid(
      `"next" is ${formatValue(fields.get("next"))}; allowed: ${NEXT_CALLS.map(formatValue).join(", ")}`,
    );
  }
  const link = parseLink("link", fields.get("link"), pops);
  if (typeof link === "string") {
    return invalid(link);
  }
  if (link[1] !== "owner") {
    return invalid('"link" ends at "hub"; calls go to owners: [POP, "owner"]');
  }
  return { ok: true, fault: { kind: "next", link, next } };
}

function parseSkew(fields: ReadonlyMap<string, unknown>, pops: readonly string[]): ParsedFault {
  const [skewMs, pop] = [fields.get("skewMs"), fields.get("pop")];
  const max = fields.has("pop") ? SKEW_MS_MAX : SKEW_ALL_MS_MAX;
  if (typeof skewMs !== "number" || !(Math.abs(skewMs) <= max)) {
    return invalid(`"skewMs" is ${formatValue(skewMs)}; allowed: a number from -${max} to ${max}`);
  }
  if (!fields.has("pop")) {
    return { ok: true, fault: { kind: "skew", skewMs } };
  }
  if (typeof pop !== "string" || !pops.includes(pop)) {
    return invalid(`"pop" is ${formatValue(pop)}; allowed: ${pops.join(", ")}`);
  }
  return { ok: true, fault: { kind: "skew", pop, skewMs } };
}

function parseLink(field: string, value: unknown, pops: readonly string[]): LinkName | string {
  const allowed = `allowed: [POP, "owner"] or [POP, "hub"], POP one of ${pops.join(", ")}`;
  if (!Array.isArray(value) || value.length !== 2) {
    return `"${field}" is ${formatValue(value)}; ${allowed}`;
  }
  const [pop, end]: unknown[] = value;
  if (typeof pop !== "string" || !pops.includes(pop)) {
    return `"${field}" names ${formatValue(pop)}; ${allowed}`;
  }
  if (end !== "owner" && end !== "hub") {
    return `"${field}" ends at ${formatValue(end)}; ${allowed}`;
  }
  return [pop, end];
}
