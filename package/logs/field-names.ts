/**
 * What servers call the fields of a request, in JSON and in tables. Names are compared without case, dashes, dots and
 * underscores, and with the names of the objects around them: `url.original` is `urloriginal`.
 */

export const FIELDS = {
  time:
    "edgestarttimestamp proxytimestamp startutc starttime timestart startlocal eventtimestamp eventtimestampms " +
    "edgeendtimestamp datetime timestamp ts @timestamp timeiso8601 timelocal time msec date",
  /** What a proxy says of the client before what the connection says. Lists, which clients can begin, come last. */
  client:
    "header:cfconnectingip header:trueclientip header:xrealip clientip cip proxyclientip " +
    "clientipaddress realip sourceip clientaddress clientaddr clienthost client remoteip remoteaddr remoteaddress " +
    "remotehost sourceaddress downstreamremoteaddress ipaddress ip header:xforwardedfor xff",
  /** The whole request line; some put the path or the method there. */
  line: "request requestline",
  method: "clientrequestmethod proxymethod requestmethod httprequestmethod httpmethod csmethod method verb",
  /** As the client sent it before what a server made of it. `path` comes last: it can be the log's own file. */
  path:
    "clientrequesturi requesturi requesturl originalurl urloriginal urlfull proxypath clientrequestpath requestpath " +
    "csuristem url uri urlpath path",
  query: "clientrequestquery querystring csuriquery urlquery args",
  host: "clientrequesthost proxyhost xhostheader header:host requesthost authority urldomain cshost servername vhost host",
  agent: "clientrequestuseragent header:useragent useragentoriginal useragent proxyuseragent agent",
  status:
    "edgeresponsestatus proxystatuscode httpresponsestatuscode status statuscode responsecode downstreamstatus " +
    "responsestatus resstatuscode scstatus response",
  country:
    "clientcountry header:cfipcountry cfcountry country countrycode geoipcountrycode ccountry " +
    "clientgeocountryisocode sourcegeocountryisocode",
  pop: "edgecolocode cfcolo colo xedgelocation proxyregion header:cfray pop datacenter",
} as const;

export type Field = keyof typeof FIELDS;

/** Objects around the fields that say nothing of what is in them. */
const AROUND = new Set(
  "request req httprequest event $workers jsonpayload _source info attributes fields record".split(" "),
);
/** Objects that hold the request's headers. */
const HEADERS = new Set(["headers", "requestheaders"]);
/** nginx's `http_x_real_ip`, Traefik's `request_X-Real-Ip`, and `cs(X-Real-Ip)` of IIS and CloudFront. */
const HEADER =
  /^(?:http_(?!request|response|status|method|version|protocol|code)|request_(?=[A-Z])|cs\()([\w-]+)\)?$/;
/** Headers that some log under their own names. */
const BARE_HEADERS = new Set([
  "xforwardedfor",
  "cfconnectingip",
  "xrealip",
  "trueclientip",
  "cfipcountry",
  "cfray",
]);

export const normalName = (name: string): string => name.toLowerCase().replace(/[\s_.()-]/g, "");

/** Where a value stands in a record, from the outermost object. */
export interface Place {
  /** As `FIELDS` has it. */
  readonly name: string;
  /** What the names of the fields in it begin with. */
  readonly inside: string;
  readonly parts: readonly string[];
  /** The header that it holds, in lower case. */
  readonly header?: string;
  /** Whether it is an object of headers. */
  readonly isHeaders: boolean;
}

export const OUTERMOST: Place = { name: "", inside: "", parts: [], isHeaders: false };

/** The place of the field `key` in the object at `around`. */
export function placeOf(around: Place, key: string): Place {
  const own = normalName(key);
  const parts = [...around.parts, own];
  const named = around.isHeaders ? key : (HEADER.exec(key)?.[1] ?? (BARE_HEADERS.has(own) ? key : undefined));
  if (named !== undefined) {
    const header = named.toLowerCase().replaceAll("_", "-");
    return { name: `header:${normalName(header)}`, inside: "", parts, header, isHeaders: false };
  }
  const name = around.inside + own;
  return { name, inside: AROUND.has(own) ? around.inside : name, parts, isHeaders: HEADERS.has(own) };
}
