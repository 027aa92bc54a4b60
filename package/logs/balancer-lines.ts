/** The formats of their own that load balancers and CDNs write, one line for a request. */
import { originIn } from "./address.ts";
import {
  type ClientPlace,
  given,
  hostOfUrl,
  type LineKind,
  lastQuoted,
  NO_CLIENT,
  type Parsed,
  QUOTED,
  quotedRequest,
} from "./line-kind.ts";
import { loggedTime } from "./log-time.ts";
import { copyOf, Memo } from "./memo.ts";
import { sendable } from "./request-line.ts";

interface Format {
  readonly name: string;
  /** With the groups time, client, status, agent, host; and request, or method and target. */
  readonly pattern: RegExp;
}

const FORMATS: readonly Format[] = [
  {
    name: "HAProxy, HTTP format",
    // Its IPv6 addresses have no brackets: what follows the last colon is the port.
    pattern: new RegExp(
      String.raw`^(?<client>[\da-fA-F.:]+):\d+ \[(?<time>[^\]]+)\] \S+ \S+ [-+\d/]+ (?<status>\d{3}|-1) [^"]*"(?<request>${QUOTED})"`,
    ),
  },
  {
    name: "AWS load balancer",
    pattern: new RegExp(
      String.raw`^(?:[a-z]\w* )?(?<time>\d{4}-\d\d-\d\dT[\d:.]+Z) \S+ (?<client>\S+) \S+ [-\d.]+ [-\d.]+ [-\d.]+ (?<status>\d{3}|-) \S+ \d+ \d+ "(?<request>${QUOTED})" "(?<agent>${QUOTED})"`,
    ),
  },
  {
    // Istio's has three more columns in front of the sizes.
    name: "Envoy, default format",
    pattern: new RegExp(
      String.raw`^\[(?<time>\d{4}-[^\]]+Z)\] "(?<request>${QUOTED})" (?<status>\d{3}|0) \S+ (?:\S+ \S+ "[^"]*" )?\S+ \S+ \S+ \S+ "(?<client>[\da-fA-F.:, ]+|-)" "(?<agent>${QUOTED})" "[^"]*" "(?<host>[^"]*)" "[^"]*"`,
    ),
  },
  {
    name: "Fastly, classic format",
    pattern:
      /^(?<client>\S+) "?-"? "?-"? (?<time>[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} [\d:]{8} GMT) (?<method>[A-Z]+) (?<target>\S+) (?<status>\d{3})/,
  },
];

export function balancerLines(place: ClientPlace | undefined): readonly LineKind[] {
  const requests = new Memo(quotedRequest);
  const agents = new Memo((agent) => ({ userAgent: agent, headers: { "user-agent": agent } }));
  return FORMATS.map(({ name, pattern }) => ({
    name,
    read(line): Parsed | undefined {
      const groups: Readonly<Record<string, string | undefined>> | undefined = pattern.exec(line)?.groups;
      if (groups === undefined) return undefined;
      const time = loggedTime(groups.time ?? "");
      if (typeof time === "string") return time;
      const { client: own = "", request = "", status = "", method, target = "" } = groups;
      // HAProxy's pattern has taken the port off, and what is left could be read as an address with one.
      const origin = place === "last" ? lastQuoted(line) : originIn(copyOf(own));
      if (origin === undefined) return own === "-" ? 'no client, just "-"' : NO_CLIENT;
      const host = given(groups.host)?.replace(/:\d+$/, "") ?? hostOfUrl(request.split(" ")[1] ?? "");
      const agent = given(groups.agent);
      return {
        ...time,
        ...origin,
        request: method === undefined ? requests.get(request) : sendable(method, copyOf(target)),
        ...(host !== undefined && { host: copyOf(host) }),
        ...(/^[1-5]\d\d$/.test(status) && { status: Number(status) }),
        ...(agent !== undefined && agents.get(agent)),
      };
    },
  }));
}
