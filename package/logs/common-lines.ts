/**
 * The common log format and all that grew out of it: nginx and Apache, combined, with a virtual host or a list of
 * proxies in front, and with the client that a proxy named at the end, as nginx's own example has it.
 */
import { isIP } from "node:net";
import { clientAddress, originIn } from "./address.ts";
import type { LogEntry } from "./entry.ts";
import {
  type ClientPlace,
  given,
  type LineKind,
  lastQuoted,
  NO_CLIENT,
  type Parsed,
  QUOTED,
  quotedRequest,
  type Writable,
} from "./line-kind.ts";
import { loggedTime } from "./log-time.ts";
import { copyOf, Memo } from "./memo.ts";

/**
 * host ident user [time] "request" status size "referer" "agent" … A user name may hold spaces, but no quote and no
 * bracket: the client chooses that name, and with a bracket in it could pass off a time and a request of its own
 * making. Only addresses may stand in brackets; the ingress of Kubernetes writes them so.
 */
const LINE = new RegExp(
  String.raw`^((?:\[[\da-fA-F.:]+\])?[^"[]+(?:\[[\da-fA-F.:, ]*\][^"[]*)?) \[([^\]]*)\] "(${QUOTED})"` +
    `(?: (\\d{3}|-) \\S+(?: ("${QUOTED}" "${QUOTED}")(.*)| |$)| |$)`,
);
const AGENT = new RegExp(`^"(${QUOTED})" "(${QUOTED})"$`);
/** Right behind the agent, and without a port: an address elsewhere may be the server's own. */
const FORWARDED = /^ "([\da-fA-F.:, ]+|-)"/;
const HOST = /^([A-Za-z\d][\w.-]*)(?::\d+)?$/;

interface Who {
  readonly client: string | undefined;
  readonly forwarded?: string;
  readonly host: string | undefined;
}

interface Agent {
  readonly userAgent: string | undefined;
  readonly headers: Readonly<Record<string, string>> | undefined;
}

export function commonLines(place: ClientPlace | undefined): LineKind {
  const requests = new Memo(quotedRequest);
  const times = new Memo((stamp) => ({ time: loggedTime(stamp) }));
  const agents = new Memo(agentIn);
  const forwarded = new Memo((list) => ({ list }));
  return {
    name: "common or combined log format (nginx, Apache)",
    read(line): Parsed | undefined {
      const found = LINE.exec(line);
      if (found === null) return undefined;
      const [, head = "", stamp = "", request = "", status, agent, rest = ""] = found;
      const { time } = times.get(stamp);
      if (typeof time === "string") return time;
      const who = whoIn(head, place);
      const list = rest === "" ? undefined : given(FORWARDED.exec(rest)?.[1]);
      const named = list === undefined ? undefined : forwarded.get(list);
      const origin = place === "last" ? lastQuoted(line) : who;
      // A server behind a socket has no connecting address.
      const client =
        origin?.client ?? (place === undefined && named ? originIn(named.list)?.client : undefined);
      if (client === undefined)
        return place === "last" ? "no client in the last field in quotes" : problemOf(head);
      const entry: Writable<LogEntry> = {
        at: time.at,
        wholeSecond: time.wholeSecond,
        client,
        request: requests.get(request),
      };
      const through = origin?.forwarded ?? (place === undefined ? named?.list : undefined);
      if (through !== undefined) entry.forwarded = through;
      if (who.host !== undefined) entry.host = who.host;
      if (status !== undefined && status !== "-") entry.status = Number(status);
      if (agent !== undefined) {
        const { userAgent, headers } = agents.get(agent);
        if (userAgent !== undefined) entry.userAgent = userAgent;
        if (headers !== undefined) entry.headers = headers;
        if (named !== undefined) entry.headers = { ...headers, "x-forwarded-for": named.list };
      }
      return entry;
    },
  };
}

/** Reads `[vhost] client ident user`, `client, proxy, … ident user` and `proxy client ident user`. */
function whoIn(head: string, place: ClientPlace | undefined): Who {
  // Nearly every line begins so. Clients are too many to be remembered, and finding one took longer than reading it.
  const end = head.indexOf(" ");
  if (head.startsWith(" - ", end) && isIP(head.slice(0, end)) !== 0) {
    return { client: copyOf(head.slice(0, end)), host: undefined };
  }
  const list = /^(?:[^\s,]+, ?)+[^\s,]+/.exec(head)?.[0];
  if (list !== undefined) return { client: undefined, ...originIn(copyOf(list)), host: undefined };
  const [first = "", second = ""] = head.split(" ", 2);
  const one = clientAddress(copyOf(first));
  // What follows the client is the answer of an ident server or "-", never an address.
  const two = clientAddress(copyOf(second));
  if (two === undefined || (place === "first" && one !== undefined)) return { client: one, host: undefined };
  // An address alone may be a proxy's; with a port it is what the server was called by.
  const isHost = one === undefined || one !== first;
  return { client: two, host: isHost ? HOST.exec(copyOf(first))?.[1] : undefined };
}

function problemOf(head: string): string {
  const [first = ""] = head.split(" ", 1);
  if (first === "-") return 'no client, just "-"';
  return /^[a-z\d-]+(?:\.[a-z\d-]+)+$/i.test(first) ? "the client is a host name, not an address" : NO_CLIENT;
}

function agentIn(both: string): Agent {
  const [, referer, agent] = AGENT.exec(both) ?? [];
  // Agents are compared for every request, which is slow for a part of another text.
  const userAgent = given(agent && copyOf(agent));
  const headers: Record<string, string> = {};
  if (userAgent !== undefined) headers["user-agent"] = userAgent;
  if (referer !== undefined && given(referer) !== undefined) headers.referer = referer;
  return {
    userAgent,
    headers: userAgent === undefined && headers.referer === undefined ? undefined : headers,
  };
}
