/** The requests that `POST /api/send` sends to a POP, and their parser. */
import { ClientAddress } from "../../shared/request/address.ts";

export interface SendRequest {
  readonly pop: string;
  /** The client's IP address, or the first one if there are several clients. */
  readonly ip: string;
  readonly path: string;
  readonly method: string;
  readonly count: number;
  /** The number of clients that take turns. They have consecutive IP addresses. */
  readonly clients: number;
  /** If undefined, each request is sent after the previous response. */
  readonly perSecond: number | undefined;
}

export type ParsedSend =
  { readonly ok: true; readonly send: SendRequest } | { readonly ok: false; readonly problem: string };

const COUNT_MAX = 1_000;
const CLIENTS_MAX = 1_000;
const PER_SECOND_MAX = 500;
/** The longest time that one call may take to send its requests. */
const SECONDS_MAX = 30;
/** Sequential requests take a round trip each. */
const COUNT_UNPACED_MAX = 100;
const PATH_CHARACTERS_MAX = 2_000;
const METHODS = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"] as const;
const FIELDS: readonly string[] = ["pop", "ip", "path", "method", "count", "clients", "perSecond"];
const ALLOWED =
  'allowed: {"pop":"LHR","ip":"203.0.113.9","path":"/login","method":"POST","count":20,"clients":1,"perSecond":10}, ' +
  "of which pop and ip are required";

const invalid = (problem: string): ParsedSend => ({ ok: false, problem });
const formatValue = (value: unknown): string => JSON.stringify(value) ?? "nothing";

/** Parses the body of `POST /api/send`. An error states the invalid value and the allowed ones. */
export function parseSend(text: string, pops: readonly string[]): ParsedSend {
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
  const unknown = [...fields.keys()].filter((name) => !FIELDS.includes(name));
  if (unknown.length > 0) {
    return invalid(`unknown field ${unknown.map(formatValue).join(", ")}; ${ALLOWED}`);
  }
  const pop = fields.get("pop");
  if (typeof pop !== "string" || !pops.includes(pop)) {
    return invalid(`"pop" is ${formatValue(pop)}; allowed: ${pops.join(", ")}`);
  }
  const target = readTarget(fields);
  if (typeof target === "string") {
    return invalid(target);
  }
  const numbers = readNumbers(fields);
  if (typeof numbers === "string") {
    return invalid(numbers);
  }
  if (numbers.clients > 1 && getLastAddress(target.ip, numbers.clients) === undefined) {
    return invalid(
      `"ip" is ${formatValue(target.ip)}; allowed with several clients: an IPv4 address with as many after it`,
    );
  }
  return { ok: true, send: { pop, ...target, ...numbers } };
}

function readTarget(
  fields: ReadonlyMap<string, unknown>,
): Pick<SendRequest, "ip" | "path" | "method"> | string {
  const [ip, path = "/", method = "GET"] = ["ip", "path", "method"].map((name) => fields.get(name));
  if (typeof ip !== "string" || new ClientAddress().read(ip).bytes === 0) {
    return `"ip" is ${formatValue(ip)}; allowed: an address such as "203.0.113.9"`;
  }
  if (typeof path !== "string" || !/^\/[!-~]*$/.test(path) || path.length > PATH_CHARACTERS_MAX) {
    return `"path" is ${formatValue(path)}; allowed: a path that begins with "/", of at most ${PATH_CHARACTERS_MAX} printable ASCII characters`;
  }
  if (!METHODS.some((known) => known === method)) {
    return `"method" is ${formatValue(method)}; allowed: ${METHODS.join(", ")}`;
  }
  return { ip, path, method: String(method) };
}

function readNumbers(
  fields: ReadonlyMap<string, unknown>,
): Pick<SendRequest, "count" | "clients" | "perSecond"> | string {
  const [count = 1, clients = 1, perSecond] = ["count", "clients", "perSecond"].map((name) =>
    fields.get(name),
  );
  if (!isPositiveInteger(count, COUNT_MAX)) {
    return `"count" is ${formatValue(count)}; allowed: a whole number from 1 to ${COUNT_MAX}`;
  }
  if (!isPositiveInteger(clients, CLIENTS_MAX)) {
    return `"clients" is ${formatValue(clients)}; allowed: a whole number from 1 to ${CLIENTS_MAX}`;
  }
  if (perSecond === undefined) {
    if (count > COUNT_UNPACED_MAX) {
      return `"count" is ${count} without "perSecond"; allowed is at most ${COUNT_UNPACED_MAX} one after the other`;
    }
    return { count, clients, perSecond };
  }
  if (typeof perSecond !== "number" || !(perSecond > 0 && perSecond <= PER_SECOND_MAX)) {
    return `"perSecond" is ${formatValue(perSecond)}; allowed: a number above 0, at most ${PER_SECOND_MAX}`;
  }
  if (count / perSecond > SECONDS_MAX) {
    return `${count} requests at ${perSecond} a second take ${Math.ceil(count / perSecond)} s; allowed: ${SECONDS_MAX} s`;
  }
  return { count, clients, perSecond };
}

const isPositiveInteger = (value: unknown, max: number): value is number =>
  typeof value === "number" && Number.isInteger(value) && value >= 1 && value <= max;

/** Returns the IP address of client `index`, given that the first client has `ip`. */
export function getClientAddress(ip: string, index: number): string {
  return index === 0 ? ip : (offsetAddress(ip, index) ?? ip);
}

const getLastAddress = (ip: string, clients: number): string | undefined => offsetAddress(ip, clients - 1);

function offsetAddress(ip: string, offset: number): string | undefined {
  const octets = ip.split(".").map(Number);
  if (octets.length !== 4) {
    return undefined;
  }
  const number = octets.reduce((sum, octet) => sum * 256 + octet, 0) + offset;
  if (number >= 2 ** 32) {
    return undefined;
  }
  return [24, 16, 8, 0].map((shift) => Math.floor(number / 2 ** shift) % 256).join(".");
}
