/** Makes a request of a record's fields, whatever names they had. */
import { clientAddress, type Origin, originIn } from "./address.ts";
import type { LogEntry } from "./entry.ts";
import type { Fields } from "./fields.ts";
import { hostOfUrl, NO_CLIENT, type Parsed, type Writable } from "./line-kind.ts";
import { type LoggedTime, loggedTime } from "./log-time.ts";
import { Memo } from "./memo.ts";
import { isMethod, type LoggedRequest, parseRequestLine, sendable } from "./request-line.ts";

/** The request in the fields that were taken last, or what they lack. */
export function entryFrom(fields: Fields): Parsed {
  const time = timeIn(fields);
  if (typeof time === "string") return time;
  const origin = originOf(fields);
  if (origin === undefined) return fields.first("client") === undefined ? fields.lack("client") : NO_CLIENT;
  const found = requestIn(fields);
  if (typeof found === "string") return found;
  const entry: Writable<LogEntry> = {
    at: time.at,
    wholeSecond: time.wholeSecond,
    client: origin.client,
    request: found.request,
  };
  const forwarded = origin.forwarded ?? fields.forwarded();
  if (forwarded !== undefined) entry.forwarded = forwarded;
  const host = found.host ?? hostIn(fields);
  if (host !== undefined) entry.host = host;
  const agent = fields.first("agent");
  if (agent !== undefined) entry.userAgent = String(agent);
  const status = Number(fields.first("status"));
  if (status >= 100 && status <= 599) entry.status = status;
  const country = String(fields.first("country") ?? "").toUpperCase();
  // XX stands for none.
  if (/^[A-Z]{2}$/.test(country) && country !== "XX") entry.country = country;
  const pop = popIn(fields);
  if (pop !== undefined) entry.pop = pop;
  if (fields.headers !== undefined) entry.headers = fields.headers;
  return entry;
}

/** The first field that says a time: `time` is how long a request took in some logs. */
function timeIn(fields: Fields): LoggedTime | string {
  let problem: string | undefined;
  const found = fields.find("time", (value) => {
    const time = loggedTime(value);
    if (typeof time !== "string") return time;
    problem ??= time;
    return undefined;
  });
  if (found !== undefined) return found;
  const [date, clock] = [fields.named("date"), fields.named("time")];
  if (date === undefined || clock === undefined) return problem ?? fields.lack("time");
  return loggedTime(`${date} ${clock}`);
}

const originOf = (fields: Fields): Origin | undefined =>
  fields.find("client", (value) => (typeof value === "string" ? originIn(value) : undefined));

interface Found {
  readonly request: LoggedRequest;
  readonly host?: string | undefined;
}

/** The request line, or else method and path. `request` holds either in some logs. */
function requestIn(fields: Fields): Found | string {
  const line = fields.first("line");
  const text = line === undefined ? undefined : String(line);
  if (text?.includes(" "))
    return { request: parseRequestLine(text), host: hostOfUrl(text.split(" ")[1] ?? "") };
  const method = fields.first("method") ?? (text !== undefined && isMethod(text) ? text : undefined);
  const path = text?.startsWith("/") ? text : pathIn(fields);
  // An empty request line is a client that sent nothing; a missing one is a log without requests.
  if (path === undefined && method === undefined && text !== undefined)
    return { request: parseRequestLine(text) };
  if (path === undefined) return fields.lack("path");
  if (method === undefined) return fields.lack("method");
  const { target, host } = targetOf(path);
  const query = fields.first("query");
  const whole =
    query === undefined || target.includes("?") ? target : `${target}?${String(query).replace(/^\?/, "")}`;
  const name = String(method).trim().toUpperCase();
  return { request: sendable(isMethod(name) ? name : String(method), whole), host };
}

/** Logstash and its kin name the file that they read `path`. */
const LOG_FILE = /^(?:\/var\/log\/|[A-Z]:\\)|\.log(?:[.-]\d+)?$/i;

function pathIn(fields: Fields): string | undefined {
  const file = fields.named("path");
  return fields.find("path", (value) =>
    value === file && LOG_FILE.test(String(value)) ? undefined : String(value),
  );
}

/** A path may lack its slash, and a URL its scheme. */
function targetOf(path: string): { target: string; host?: string | undefined } {
  if (path.startsWith("/") || path === "*") return { target: path };
  const host = hostOfUrl(path);
  if (host !== undefined) return { target: path, host };
  const bare = /^((?:[a-z\d-]+\.)+[a-z]{2,}|localhost)(?::\d+)?(\/.*)$/i.exec(path);
  return bare === null ? { target: `/${path}` } : { target: bare[2] ?? "/", host: bare[1] };
}

const hostIn = (fields: Fields): string | undefined =>
  fields.find("host", (value) => hosts.get(String(value)).text);

/** `host` alone is the server's address in some logs, and its name, without a dot, in others. */
const hosts = new Memo((value) => {
  const text = /^([a-z\d-]+(?:\.[a-z\d-]+)+|localhost)(?::\d+)?$/i.exec(value)?.[1];
  return { text: text === undefined || clientAddress(text) !== undefined ? undefined : text };
});

const popIn = (fields: Fields): string | undefined =>
  fields.find("pop", (value) => pops.get(String(value)).text);

/** The IATA code in `LHR`, `FRA56-C1`, `fra1`, or behind a Ray ID: `9bd0000000000001-LHR`. */
const pops = new Memo((value) => ({
  text: /^(?:[\da-f]{16}-)?([a-z]{3})(?:\d{1,3}(?:-[A-Z]\d+)?)?$/i.exec(value)?.[1]?.toUpperCase(),
}));
