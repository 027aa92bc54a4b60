/**
 * The names that servers use for the fields of a request, in JSON and in tables, in order of preference.
 * Names are compared ignoring case, dashes, dots and underscores, and include the keys of enclosing objects:
 * `url.original` becomes `urloriginal`.
 */

export const FIELDS = {
  time:
    "edgestarttimestamp proxytimestamp startutc starttime timestart startlocal eventtimestamp eventtimestampms " +
    "edgeendtimestamp datetime timestamp ts @timestamp timeiso8601 timelocal time msec date",
  /**
   * An IP address reported by a proxy is preferred to the connecting address. Lists come last, because
   * clients can forge their first entries.
   */
  client:
    "header:cfconnectingip header:trueclientip header:xrealip clientip cip proxyclientip " +
    "clientipaddress realip sourceip clientaddress clientaddr clienthost client remoteip remoteaddr remoteaddress " +
    "remotehost sourceaddress downstreamremoteaddress ipaddress ip header:xforwardedfor xff",
  /** The whole request line. Some logs put only the path or the method in this field. */
  line: "request requestline",
  method:
    "clientrequestmethod clientrequesthttpmethodname proxymethod requestmethod httprequestmethod httpmethod csmethod method verb",
  /**
   * The path as the client sent it is preferred to a rewritten one. `path` comes last, because it can be the
   * path of the log file.
   */
  path:
    "clientrequesturi requesturi requesturl originalurl urloriginal urlfull proxypath clientrequestpath requestpath " +
    "csuristem url uri urlpath path",
  query: "clientrequestquery querystring csuriquery urlquery args",
  host: "clientrequesthost clientrequesthttphost proxyhost xhostheader header:host requesthost authority urldomain cshost servername vhost host",
  agent: "clientrequestuseragent header:useragent useragentoriginal useragent proxyuseragent agent",
  status:
    "edgeresponsestatus proxystatuscode httpresponsestatuscode status statuscode responsecode downstreamstatus " +
    "responsestatus resstatuscode scstatus response",
  country:
    "clientcountry clientcountryname header:cfipcountry cfcountry country countrycode geoipcountrycode ccountry " +
    "clientgeocountryisocode sourcegeocountryisocode",
  pop: "edgecolocode colocode cfcolo colo xedgelocation proxyregion header:cfray pop datacenter",
} as const;

/** The fields in which Cloudflare says who has sent a request, and how many requests a row stands for. */
export const CLOUDFLARE_NAMES = [
  "clientrequestsource",
  "requestsource",
  "workersubrequest",
  "sampleinterval",
];

export type Field = keyof typeof FIELDS;

/** Keys of wrapper objects, which are left out of the names of the fields inside them. */
const WRAPPER_KEYS = new Set(
  "request req httprequest event $workers jsonpayload _source info attributes fields record".split(" "),
);
/** Keys of objects that hold the request's headers. */
const HEADERS = new Set(["headers", "requestheaders"]);
/**
 * Matches header fields: nginx's `http_x_real_ip`, Traefik's `request_X-Real-Ip`, and `cs(X-Real-Ip)` in IIS
 * and CloudFront.
 */
const HEADER =
  /^(?:http_(?!request|response|status|method|version|protocol|code)|request_(?=[A-Z])|cs\()([\w-]+)\)?$/;
/** Headers that some logs record without any prefix. */
const BARE_HEADERS = new Set([
  "xforwardedfor",
  "cfconnectingip",
  "xrealip",
  "trueclientip",
  "cfipcountry",
  "cfray",
]);

export const normalizeFieldName = (name: string): string => name.toLowerCase().replace(/[\s_.()-]/g, "");

/** The position of a value in a record, starting from the root object. */
export interface FieldPath {
  /** The normalized name, in the form that `FIELDS` uses. */
  readonly name: string;
  /** The prefix for the names of nested fields. */
  readonly inside: string;
  readonly parts: readonly string[];
  /** The lower-case name of the header that the field holds, if any. */
  readonly header?: string;
  /** Whether the value is an object of headers. */
  readonly isHeaders: boolean;
}

export const ROOT_PATH: FieldPath = { name: "", inside: "", parts: [], isHeaders: false };

/** Returns the path of the field `key` in the object at `parent`. */
export function getChildPath(parent: FieldPath, key: string): FieldPath {
  const normalized = normalizeFieldName(key);
  const parts = [...parent.parts, normalized];
  const headerName = parent.isHeaders
    ? key
    : (HEADER.exec(key)?.[1] ?? (BARE_HEADERS.has(normalized) ? key : undefined));
  if (headerName !== undefined) {
    const header = headerName.toLowerCase().replaceAll("_", "-");
    return { name: `header:${normalizeFieldName(header)}`, inside: "", parts, header, isHeaders: false };
  }
  const name = parent.inside + normalized;
  return {
    name,
    inside: WRAPPER_KEYS.has(normalized) ? parent.inside : name,
    parts,
    isHeaders: HEADERS.has(normalized),
  };
}
