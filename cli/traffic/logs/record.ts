/** Builds a log entry from a record's fields, whatever their names in the log. */

import { quote } from "../../../shared/quote.ts";
import type { LogEntry } from "./entry.ts";
import { type ClientOrigin, parseClientOrigin, parseIpAddress } from "./fields/address.ts";
import type { FieldExtractor } from "./fields/fields.ts";
import { type LoggedTime, parseLoggedTime } from "./fields/log-time.ts";
import { isMethod, type LoggedRequest, parseRequestLine, toSendableRequest } from "./fields/request-line.ts";
import { getUrlHost, NO_CLIENT, type ParseResult, type Writable } from "./formats/line-format.ts";
import { Memo } from "./memo.ts";

export const NO_VISITOR = "not a request from a visitor, but from";

/**
 * Builds an entry from the current record. Returns the reason as a string if a required field is missing or
 * invalid.
 */
export function buildLogEntry(fields: FieldExtractor): ParseResult {
  const sender = findOtherSender(fields);
  if (sender !== undefined) {
    return `${NO_VISITOR} ${sender}`;
  }

  const time = extractTime(fields);
  if (typeof time === "string") {
    return time;
  }
  const origin = extractOrigin(fields);
  if (origin === undefined) {
    return fields.getFirst("client") === undefined ? fields.describeMissing("client") : NO_CLIENT;
  }
  const parsed = extractRequest(fields);
  if (typeof parsed === "string") {
    return parsed;
  }
  const entry: Writable<LogEntry> = {
    at: time.at,
    wholeSecond: time.wholeSecond,
    client: origin.client,
    request: parsed.request,
  };
  if (time.readings !== undefined) {
    entry.readings = time.readings;
  }
  const sampleInterval = fields.getByName("sampleinterval");
  if (sampleInterval !== undefined && Number(sampleInterval) > 0) {
    entry.sampleInterval = Number(sampleInterval);
  }
  const forwarded = origin.forwarded ?? fields.getForwardedFor();
  if (forwarded !== undefined) {
    entry.forwarded = forwarded;
  }
  const host = parsed.host ?? extractHost(fields);
  if (host !== undefined) {
    entry.host = host;
  }
  const agent = fields.getFirst("agent");
  if (agent !== undefined) {
    entry.userAgent = String(agent);
  }
  const status = Number(fields.getFirst("status"));
  if (status >= 100 && status <= 599) {
    entry.status = status;
  }
  const country = String(fields.getFirst("country") ?? "").toUpperCase();
  // XX means that the country is unknown.
  if (/^[A-Z]{2}$/.test(country) && country !== "XX") {
    entry.country = country;
  }
  const pop = extractPop(fields);
  if (pop !== undefined) {
    entry.pop = pop;
  }
  if (fields.headers !== undefined) {
    entry.headers = fields.headers;
  }
  return entry;
}

/** Cloudflare also logs a Worker's own `fetch` and cache calls, with the visitor's IP address. It calls visitors `eyeball`. */
function findOtherSender(fields: FieldExtractor): string | undefined {
  if (/^true$/i.test(String(fields.getByName("workersubrequest")))) {
    return "a Worker";
  }

  // Other logs may have a field of the GraphQL API's name, with another meaning.
  const isGraphql = fields.getByName("clientrequesthttpmethodname") !== undefined;
  const source =
    fields.getByName("clientrequestsource") ?? (isGraphql ? fields.getByName("requestsource") : undefined);
  return source === undefined || source === "eyeball" ? undefined : quote(source);
}

/** Uses the first field that parses as a timestamp. In some logs, `time` is the request's duration. */
function extractTime(fields: FieldExtractor): LoggedTime | string {
  let problem: string | undefined;
  const found = fields.find("time", (value) => {
    const time = parseLoggedTime(value);
    if (typeof time !== "string") {
      return time;
    }
    problem ??= time;
    return undefined;
  });
  if (found !== undefined) {
    return found;
  }
  const [date, clock] = [fields.getByName("date"), fields.getByName("time")];
  if (date === undefined || clock === undefined) {
    return problem ?? fields.describeMissing("time");
  }
  return parseLoggedTime(`${date} ${clock}`);
}

const extractOrigin = (fields: FieldExtractor): ClientOrigin | undefined =>
  fields.find("client", (value) => (typeof value === "string" ? parseClientOrigin(value) : undefined));

interface RequestAndHost {
  readonly request: LoggedRequest;
  readonly host?: string | undefined;
}

/**
 * Uses the request line, or else the method and path. In some logs, `request` holds only the method or the
 * path.
 */
function extractRequest(fields: FieldExtractor): RequestAndHost | string {
  const line = fields.getFirst("line");
  const text = line === undefined ? undefined : String(line);
  if (text?.includes(" ")) {
    return { request: parseRequestLine(text), host: getUrlHost(text.split(" ")[1] ?? "") };
  }
  const method = fields.getFirst("method") ?? (text !== undefined && isMethod(text) ? text : undefined);
  const path = text?.startsWith("/") ? text : extractPath(fields);
  // An empty request line means that the client sent nothing. A missing one means that the log does not
  // record requests.
  if (path === undefined && method === undefined && text !== undefined) {
    return { request: parseRequestLine(text) };
  }
  if (path === undefined) {
    return fields.describeMissing("path");
  }
  if (method === undefined) {
    return fields.describeMissing("method");
  }
  const { target, host } = parseTarget(path);
  const query = fields.getFirst("query");
  const fullTarget =
    query === undefined || target.includes("?") ? target : `${target}?${String(query).replace(/^\?/, "")}`;
  const name = String(method).trim().toUpperCase();
  return { request: toSendableRequest(isMethod(name) ? name : String(method), fullTarget), host };
}

/** Logstash and similar tools store the path of the log file in `path`. */
const LOG_FILE = /^(?:\/var\/log\/|[A-Z]:\\)|\.log(?:[.-]\d+)?$/i;

function extractPath(fields: FieldExtractor): string | undefined {
  const file = fields.getByName("path");
  return fields.find("path", (value) =>
    value === file && LOG_FILE.test(String(value)) ? undefined : String(value),
  );
}

/** Accepts a path without its leading slash, and a URL without its scheme. */
function parseTarget(path: string): { target: string; host?: string | undefined } {
  if (path.startsWith("/") || path === "*") {
    return { target: path };
  }
  const host = getUrlHost(path);
  if (host !== undefined) {
    return { target: path, host };
  }
  const bare = /^((?:[a-z\d-]+\.)+[a-z]{2,}|localhost)(?::\d+)?(\/.*)$/i.exec(path);
  return bare === null ? { target: `/${path}` } : { target: bare[2] ?? "/", host: bare[1] };
}

const extractHost = (fields: FieldExtractor): string | undefined =>
  fields.find("host", (value) => hosts.get(String(value)).text);

/**
 * Accepts only domain names and localhost. In some logs `host` is the server's IP address or its machine
 * name, which has no dot.
 */
const hosts = new Memo((value) => {
  const text = /^([a-z\d-]+(?:\.[a-z\d-]+)+|localhost)(?::\d+)?$/i.exec(value)?.[1];
  return { text: text === undefined || parseIpAddress(text) !== undefined ? undefined : text };
});

const extractPop = (fields: FieldExtractor): string | undefined =>
  fields.find("pop", (value) => pops.get(String(value)).text);

/** Extracts the IATA code from `LHR`, `FRA56-C1`, `fra1` or a Ray ID such as `9bd0000000000001-LHR`. */
const pops = new Memo((value) => ({
  text: /^(?:[\da-f]{16}-)?([a-z]{3})(?:\d{1,3}(?:-[A-Z]\d+)?)?$/i.exec(value)?.[1]?.toUpperCase(),
}));
