/**
 * Parses the Common Log Format and its variants from nginx and Apache: combined, with a leading virtual host
 * or proxy list, with the host before the referer as shared hosting providers write it, and with a trailing
 * `X-Forwarded-For` as in nginx's example configuration.
 */
import { isIP } from "node:net";
import type { LogEntry } from "../entry.ts";
import { parseClientOrigin, parseIpAddress } from "../fields/address.ts";
import { createCommonTimeParser } from "../fields/log-time.ts";
import { copyString, Memo } from "../memo.ts";
import {
  type ClientPosition,
  type LineFormat,
  NO_CLIENT,
  omitPlaceholder,
  type ParseResult,
  parseLastQuotedClient,
  parseQuotedRequest,
  QUOTED,
  type Writable,
} from "./line-format.ts";

/**
 * Matches `host ident user [time] "request" status size [host] "referer" "agent" …`.
 *
 * The user name may contain spaces, but no quote and no bracket. The client chooses that name, and with a
 * bracket it could forge a time and a request. Only IP addresses may appear in brackets before the time, as
 * the Kubernetes ingress writes them.
 */
const LINE = new RegExp(
  String.raw`^((?:\[[\da-fA-F.:]+\])?[^"[]+(?:\[[\da-fA-F.:, ]*\][^"[]*)?) \[([^\]]*)\] "(${QUOTED})"` +
    `(?: (\\d{3}|-) \\S+(?:(?: ([^\\s"]+))? ("${QUOTED}" "${QUOTED}")(.*)| |$)| |$)`,
);
const AGENT = new RegExp(`^"(${QUOTED})" "(${QUOTED})"$`);
/**
 * `X-Forwarded-For` must directly follow the user agent and have no port. An IP address elsewhere may be the
 * server's own.
 */
const FORWARDED = /^ "([\da-fA-F.:, ]+|-)"/;
const HOST = /^([A-Za-z\d][\w.-]*)(?::\d+)?$/;
/** The field before the referer may also be a duration or a size. */
const DOMAIN = /^((?:[a-z\d-]+\.)+[a-z][a-z\d-]+)(?::\d+)?$/i;

interface ClientAndHost {
  readonly client: string | undefined;
  readonly forwarded?: string;
  readonly host: string | undefined;
}

interface AgentHeaders {
  readonly userAgent: string | undefined;
  readonly headers: Readonly<Record<string, string>> | undefined;
}

export function createCommonLogFormat(position: ClientPosition | undefined): LineFormat {
  const requests = new Memo(parseQuotedRequest);
  const parseTime = createCommonTimeParser();
  const agents = new Memo(parseRefererAndAgent);
  const hosts = new Memo((field) => ({ name: DOMAIN.exec(field)?.[1] }));
  const forwarded = new Memo((list) => ({ list }));
  // A browser sends its requests in a row, so consecutive lines often start alike.
  let lastHead = "";
  let parsedHead = parseClientAndHost(lastHead, position);
  return {
    name: "common or combined log format (nginx, Apache)",
    read(line): ParseResult | undefined {
      const match = LINE.exec(line);
      if (match === null) {
        return undefined;
      }
      // Destructuring by index avoids the iterator protocol.
      const {
        1: head = "",
        2: stamp = "",
        3: request = "",
        4: status,
        5: hostField,
        6: agent,
        7: rest = "",
      } = match;
      const time = parseTime(stamp);
      if (typeof time === "string") {
        return time;
      }
      if (head !== lastHead) {
        parsedHead = parseClientAndHost(head, position);
      }
      lastHead = head;
      const list = rest === "" ? undefined : omitPlaceholder(FORWARDED.exec(rest)?.[1]);
      const forwardedFor = list === undefined ? undefined : forwarded.get(list);
      const origin = position === "last" ? parseLastQuotedClient(line) : parsedHead;
      // A server that listens on a Unix socket logs no connecting address.
      const client =
        origin?.client ??
        (position === undefined && forwardedFor ? parseClientOrigin(forwardedFor.list)?.client : undefined);
      if (client === undefined) {
        return position === "last"
          ? "the last quoted field is not an IP address"
          : describeClientProblem(head);
      }
      const entry: Writable<LogEntry> = {
        at: time.at,
        wholeSecond: time.wholeSecond,
        client,
        request: requests.get(request),
      };
      if (time.readings !== undefined) {
        entry.readings = time.readings;
      }
      const forwardedList = origin?.forwarded ?? (position === undefined ? forwardedFor?.list : undefined);
      if (forwardedList !== undefined) {
        entry.forwarded = forwardedList;
      }
      const host = parsedHead.host ?? (hostField === undefined ? undefined : hosts.get(hostField).name);
      if (host !== undefined) {
        entry.host = host;
      }
      if (status !== undefined && status !== "-") {
        entry.status = Number(status);
      }
      if (agent !== undefined) {
        const { userAgent, headers } = agents.get(agent);
        if (userAgent !== undefined) {
          entry.userAgent = userAgent;
        }
        if (headers !== undefined) {
          entry.headers = headers;
        }
        if (forwardedFor !== undefined) {
          entry.headers = { ...headers, "x-forwarded-for": forwardedFor.list };
        }
      }
      return entry;
    },
  };
}

/** Parses `[vhost] client ident user`, `client, proxy, … ident user` and `proxy client ident user`. */
function parseClientAndHost(head: string, position: ClientPosition | undefined): ClientAndHost {
  // Fast path for nearly every line. Clients are not cached: there are too many, and a lookup was slower than
  // parsing.
  const end = head.indexOf(" ");
  if (head.startsWith(" - ", end) && isIP(head.slice(0, end)) !== 0) {
    return { client: copyString(head.slice(0, end)), host: undefined };
  }
  const list = /^(?:[^\s,]+, ?)+[^\s,]+/.exec(head)?.[0];
  if (list !== undefined) {
    return { client: undefined, ...parseClientOrigin(copyString(list)), host: undefined };
  }
  const [first = "", second = ""] = head.split(" ", 2);
  const firstAddress = parseIpAddress(copyString(first));
  // The field after the client is an ident response or "-", never an IP address. If it is one, it is the
  // client.
  const secondAddress = parseIpAddress(copyString(second));
  if (secondAddress === undefined || (position === "first" && firstAddress !== undefined)) {
    return { client: firstAddress, host: undefined };
  }
  // A bare IP address in the first field may be a proxy's. With a port, it is the virtual host.
  const isHost = firstAddress === undefined || firstAddress !== first;
  return { client: secondAddress, host: isHost ? HOST.exec(copyString(first))?.[1] : undefined };
}

function describeClientProblem(head: string): string {
  const [first = ""] = head.split(" ", 1);
  if (first === "-") {
    return 'the client field is "-"';
  }
  return /^[a-z\d-]+(?:\.[a-z\d-]+)+$/i.test(first)
    ? "the client is a host name, not an IP address"
    : NO_CLIENT;
}

function parseRefererAndAgent(quotedPair: string): AgentHeaders {
  const [, referer, agent] = AGENT.exec(quotedPair) ?? [];
  // Copy the string: user agents are compared for every request, and comparing a sliced string is slow.
  const userAgent = omitPlaceholder(agent && copyString(agent));
  const headers: Record<string, string> = {};
  if (userAgent !== undefined) {
    headers["user-agent"] = userAgent;
  }
  if (referer !== undefined && omitPlaceholder(referer) !== undefined) {
    headers.referer = referer;
  }
  return {
    userAgent,
    headers: userAgent === undefined && headers.referer === undefined ? undefined : headers,
  };
}
