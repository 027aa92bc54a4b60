/**
 * Converts logged requests into requests that can be replayed over HTTP.
 *
 * Logs also contain traffic that was not HTTP, such as TLS or SSH bytes and empty lines. The client did reach
 * the server, so such a line still counts as a request. It is replayed as `GET /` and marked as changed.
 */

/**
 * `malformed`: not an HTTP request line. `unsendable`: valid HTTP, but its method or target cannot be sent to
 * a POP.
 */
export type RequestChange = "malformed" | "unsendable";

export interface LoggedRequest {
  readonly method: string;
  /** The target in origin form: it starts with `/` and contains only visible ASCII. */
  readonly target: string;
  /** Why this request differs from the logged one. Absent if it does not. */
  readonly changed?: RequestChange;
}

/**
 * The methods that workerd's HTTP server (kj-http) accepts. It responds to others with 501 before any Worker
 * runs.
 */
const METHODS = new Set(
  (
    "GET HEAD POST PUT DELETE PATCH PURGE OPTIONS TRACE COPY LOCK MKCOL MOVE PROPFIND PROPPATCH SEARCH " +
    "UNLOCK ACL REPORT MKACTIVITY CHECKOUT MERGE NOTIFY SUBSCRIBE UNSUBSCRIBE"
  ).split(" "),
);
/** RFC 9110 §5.6.2. */
const TOKEN = /^[A-Za-z0-9!#$%&'*+.^_`|~-]+$/;
/** The version is matched separately. A single expression would backtrack over every space in the line. */
const REQUEST_LINE = /^(\S+) +(\S.*)$/;
const VERSION = / HTTP\/\d(?:\.\d)?$/;
const ABSOLUTE = /^[A-Za-z][A-Za-z0-9+.-]*:\/\/[^/?#]*(.*)$/;

/** Whether a request with this method can reach a Worker. */
export const isMethod = (text: string): boolean => METHODS.has(text);

const MALFORMED: LoggedRequest = { method: "GET", target: "/", changed: "malformed" };

/** Parses `GET /path HTTP/1.1`. The version may be missing, as in HTTP/0.9. */
export function parseRequestLine(line: string): LoggedRequest {
  const match = REQUEST_LINE.exec(line);
  if (match?.[1] === undefined || match[2] === undefined) {
    return MALFORMED;
  }
  return toSendableRequest(match[1], stripVersion(match[2]));
}

function stripVersion(rest: string): string {
  let end = VERSION.exec(rest)?.index;
  if (end === undefined) {
    return rest;
  }
  while (rest[end - 1] === " ") {
    end -= 1;
  }
  return rest.slice(0, end);
}

/** Builds a replayable request from a method and a target. */
export function toSendableRequest(method: string, target: string): LoggedRequest {
  if (!TOKEN.test(method)) {
    return MALFORMED;
  }
  const isSupported = METHODS.has(method);
  // A request to a proxy has an absolute URL. A server uses only its path and query (RFC 9112 §3.2.2).
  const origin = target.startsWith("/") ? target : ABSOLUTE.exec(target)?.[1];
  if (origin !== undefined) {
    const path = encodeTarget(origin.startsWith("/") ? origin : `/${origin}`);
    return isSupported ? { method, target: path } : { method: "GET", target: path, changed: "unsendable" };
  }
  // `OPTIONS *` and `CONNECT host:port` are valid HTTP, but have no path.
  if (target === "*" && method === "OPTIONS") {
    return { method, target: "/", changed: "unsendable" };
  }
  if (method === "CONNECT") {
    return { method: "GET", target: "/", changed: "unsendable" };
  }
  return MALFORMED;
}

/**
 * Percent-encodes what a request line cannot contain: control characters, spaces, `#` and non-ASCII
 * characters.
 */
function encodeTarget(target: string): string {
  if (/^[\x21\x22\x24-\x7e]*$/.test(target)) {
    return target;
  }
  return target.replace(/[^\x21-\x7e]+|#/gu, (part) =>
    Array.from(
      Buffer.from(part, "utf8"),
      (byte: number) => `%${byte.toString(16).toUpperCase().padStart(2, "0")}`,
    ).join(""),
  );
}

const NAMED_ESCAPES: Readonly<Record<string, string>> = {
  b: "\b",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
};

/**
 * Reverses the escapes of Apache and nginx: `\xHH`, `\"`, `\\` and C escapes such as `\n`. Bytes above 0x7F
 * are decoded as UTF-8.
 */
export function unescapeLogged(text: string): string {
  if (!text.includes("\\")) {
    return text;
  }
  return text.replace(/(?:\\x[0-9A-Fa-f]{2})+|\\(.)/g, (whole: string, single: string | undefined) => {
    if (single !== undefined) {
      return NAMED_ESCAPES[single] ?? single;
    }
    return Buffer.from(whole.replaceAll("\\x", ""), "hex").toString("utf8");
  });
}
