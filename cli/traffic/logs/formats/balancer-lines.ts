/** Parsers for the line-based log formats of load balancers and CDNs. */
import { parseClientOrigin } from "../fields/address.ts";
import { parseLoggedTime } from "../fields/log-time.ts";
import { toSendableRequest } from "../fields/request-line.ts";
import { copyString, Memo } from "../memo.ts";
import {
  type ClientPosition,
  getUrlHost,
  type LineFormat,
  NO_CLIENT,
  omitPlaceholder,
  type ParseResult,
  parseLastQuotedClient,
  parseQuotedRequest,
  QUOTED,
} from "./line-format.ts";

interface Format {
  readonly name: string;
  /**
   * Has the named groups `time`, `client`, `status`, and either `request` or `method` and `target`. `agent`
   * and `host` are optional.
   */
  readonly pattern: RegExp;
}

const FORMATS: readonly Format[] = [
  {
    name: "HAProxy, HTTP format",
    // HAProxy writes IPv6 addresses without brackets. The port follows the last colon.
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
    // Istio's variant has three more columns before the sizes.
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

export function createBalancerFormats(position: ClientPosition | undefined): readonly LineFormat[] {
  const requests = new Memo(parseQuotedRequest);
  const agents = new Memo((agent) => ({ userAgent: agent, headers: { "user-agent": agent } }));
  return FORMATS.map(({ name, pattern }) => ({
    name,
    read(line): ParseResult | undefined {
      const groups: Readonly<Record<string, string | undefined>> | undefined = pattern.exec(line)?.groups;
      if (groups === undefined) {
        return undefined;
      }
      const time = parseLoggedTime(groups.time ?? "");
      if (typeof time === "string") {
        return time;
      }
      const { client: rawClient = "", request = "", status = "", method, target = "" } = groups;
      // The HAProxy pattern has already removed the port, because its IPv6 addresses are ambiguous with one.
      const origin =
        position === "last" ? parseLastQuotedClient(line) : parseClientOrigin(copyString(rawClient));
      if (origin === undefined) {
        return rawClient === "-" ? 'the client field is "-"' : NO_CLIENT;
      }
      const host =
        omitPlaceholder(groups.host)?.replace(/:\d+$/, "") ?? getUrlHost(request.split(" ")[1] ?? "");
      const agent = omitPlaceholder(groups.agent);
      return {
        ...time,
        ...origin,
        request: method === undefined ? requests.get(request) : toSendableRequest(method, copyString(target)),
        ...(host !== undefined && { host: copyString(host) }),
        ...(/^[1-5]\d\d$/.test(status) && { status: Number(status) }),
        ...(agent !== undefined && agents.get(agent)),
      };
    },
  }));
}
