/** The ways in which a client can change its request. It cannot change `CF-Connecting-IP`, which Cloudflare sets. */
import { gzipSync } from "node:zlib";
import { drawBelow, type Random } from "../../../simulation/tools/random.ts";
import { type Header, type RawRequest, WEBSOCKET_HEADERS } from "./raw-request.ts";

/** Returns the fields that change. */
type Variation = (request: RawRequest) => Partial<RawRequest>;
type Rewrite = (text: string) => string;

const encodeByte: Rewrite = (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;

const addHeaders =
  (added: Readonly<Record<string, string>>, fields: Partial<RawRequest> = {}): Variation =>
  ({ headers }) => ({ ...fields, headers: [...headers, ...Object.entries(added)] });

const rewriteHeaders =
  (rewrite: (header: Header) => Header[]): Variation =>
  ({ headers }) => ({ headers: headers.flatMap(rewrite) });

const PREFLIGHT = { Origin: "https://app.example", "Access-Control-Request-Method": "POST" };

const METHODS: Variation[] = [
  ...["GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS"].map((method) => () => ({ method })),
  addHeaders(PREFLIGHT),
  addHeaders({ ...PREFLIGHT, "X-Proxy": "1" }, { method: "OPTIONS" }),
  addHeaders(PREFLIGHT, { method: "OPTIONS", body: "" }),
  addHeaders({ "Access-Control-Request-Method": "GET" }, { method: "OPTIONS" }),
  addHeaders(PREFLIGHT, { method: "OPTIONS", body: "{}" }),
  addHeaders(PREFLIGHT, { method: "OPTIONS", body: "{}", isChunked: true }),
  addHeaders({ ...PREFLIGHT, Cookie: "theme=dark" }, { method: "OPTIONS" }),
  addHeaders({ ...PREFLIGHT, Authorization: "Bearer other" }, { method: "OPTIONS" }),
  addHeaders({ ...PREFLIGHT, "X-HTTP-Method-Override": "OPTIONS" }),
  addHeaders({ "X-HTTP-Method-Override": "GET" }, { method: "POST" }),
  addHeaders(WEBSOCKET_HEADERS),
  addHeaders(WEBSOCKET_HEADERS, { method: "POST" }),
  addHeaders({ Upgrade: "WebSocket" }, { method: "PUT" }),
  addHeaders({ ...PREFLIGHT, ...WEBSOCKET_HEADERS }, { method: "OPTIONS" }),
];

const SUFFIXES = [
  "/",
  "/.",
  "/../..",
  "\\..\\..\\..",
  "/%2e%2e/%2E%2E/.%2e",
  "%2f..%2f..",
  ";a",
  "%",
  "%00",
  "#/../..",
];
const PREFIXES = ["/", "/.", "/x/..", "/health/..", "/_onecount/..", "http://other.example"];
const PATHS: Rewrite[] = [
  ...SUFFIXES.map((suffix) => (path: string) => path + suffix),
  ...PREFIXES.map((prefix) => (path: string) => prefix + path),
  (path) => `${path}/../../../health`,
  (path) => path.toUpperCase(),
  (path) => path.replace(/[a-z]/, encodeByte),
  (path) => path.replace(/(?<=.)\//g, "\\"),
];

/** Rewrites the `name=value` pairs of a query, a form or a cookie header. */
const listPairRewrites = (separator: string): Rewrite[] => [
  ...[
    `$1=$2${separator}$1=$2`,
    `$1=$2${separator}$1=other`,
    `$1=other${separator}$1=$2`,
    `$1=$2${separator}$1`,
    `$1=${separator}$1=$2`,
    `${Array.from({ length: 40 }, (_, index) => `$1=${index}${separator}`).join("")}$1=$2`,
    `${`a=b${separator}`.repeat(300)}$1=$2`,
    '$1="$2"',
    "$1=+$2%20",
  ].map((replacement) => (text: string) => text.replace(/\b(\w+)=([^&;]*)/, replacement)),
  (text) => text.replace(/(?<==)\w/, encodeByte),
  (text) => text.replace(/\w(?==)/, encodeByte),
  (text) => text.replace(/=\w+/, (value) => value.toUpperCase()),
];

const TARGETS: Variation[] = [
  ...PATHS.map(
    (rewrite): Variation =>
      ({ target }) => ({ target: target.replace(/^[^?]*/, rewrite) }),
  ),
  ...listPairRewrites("&").map(
    (rewrite): Variation =>
      ({ target }) => ({ target: rewrite(target) }),
  ),
  ({ target }) => ({ target: `${target}${target.includes("?") ? "&" : "?"}_method=OPTIONS` }),
  ({ target }) => ({ target: target.replace("?", "?a#&") }),
  () => ({ host: "SITE.example.:8443" }),
];

const VALUES: Rewrite[] = [
  (value) => value.replace(/^\w+/, (word) => word.toLowerCase()),
  (value) => value.replace(/^\w+/, (word) => word.toUpperCase()),
  (value) => value.replace(/^\w+ /, "Other "),
  (value) => value.replace(/^\w+ /, ""),
  (value) => value.replace(" ", "   "),
  (value) => value.replace(" ", "\t"),
  (value) => `${value} other`,
  (value) => `${value},`,
  (value) => `${value}\xc2\xa0`,
  (value) => `${value} ${"%".repeat(8_000)}`,
];

const HEADERS: Variation[] = [
  ...VALUES.map((rewrite) => rewriteHeaders(([name, value]) => [[name, rewrite(value)]])),
  rewriteHeaders(([name, value]) => [[name.toUpperCase(), value]]),
  rewriteHeaders((header) => [header, header]),
  rewriteHeaders((header) => [header, [header[0], "other"]]),
  rewriteHeaders((header) => [[header[0], "other"], header]),
  rewriteHeaders((header) => [header, [header[0], ""]]),
  rewriteHeaders(() => []),
  // Very many headers. RPC refuses a `Headers` object with more than 1,024 values.
  addHeaders(Object.fromEntries(Array.from({ length: 1_030 }, (_, index) => [`x-${index}`, "1"]))),
  ({ headers }) => ({ headers: [...headers, ...Array<Header>(1_030).fill(["x-same", "1"])] }),
  addHeaders({
    "X-Forwarded-For": "203.0.113.7",
    "X-Real-IP": "203.0.113.7",
    "True-Client-IP": "203.0.113.7",
  }),
  addHeaders({ "CF-Connecting-IPv6": "2001:db8::7", "CF-Worker": "other.example" }),
  addHeaders({ "User-Agent": "Googlebot/2.1", Accept: "text/html", "Sec-Purpose": "prefetch" }),
  addHeaders({ "Idempotency-Key": "1", "X-Max-Cost": "0", "X-Test-Secret": "undefined" }),
  addHeaders({ Origin: "\xff\xfe", Accept: "\xe2\x82\xac", "X-HTTP-Method": "a,".repeat(2_000) }),
];

const COOKIES: Variation[] = [
  ...listPairRewrites("; ").map((rewrite) =>
    rewriteHeaders(([name, value]) => [[name, name === "Cookie" ? rewrite(value) : value]]),
  ),
  addHeaders({ Cookie: "pass=9999999999999.forged; session=other; =; %" }),
];

function convertToMultipart({ headers, body }: RawRequest): Partial<RawRequest> {
  const parts = Array.from(
    new URLSearchParams(body),
    ([name, value]) => `--b\r\nContent-Disposition: form-data; name="${name}"\r\n\r\n${value}\r\n`,
  );
  return {
    headers: [
      ...headers.filter(([name]) => name !== "Content-Type"),
      ["Content-Type", "multipart/form-data; boundary=b"],
    ],
    body: `${parts.join("")}--b--\r\n`,
  };
}

/** The limiter reads at most 64 KiB of a body. */
const padBody: Rewrite = (body) => (body === "" ? body : body.padEnd(70_000));

const BODIES: Variation[] = [
  ...listPairRewrites("&").map(
    (rewrite): Variation =>
      ({ body }) => ({ body: rewrite(body) }),
  ),
  () => ({ body: "" }),
  () => ({ body: "[]" }),
  () => ({ isChunked: true }),
  ({ body }) => ({ body: `\xef\xbb\xbf${body}` }),
  ({ body }) => ({ body: padBody(body) }),
  ({ body }) => ({ body: padBody(body), isChunked: true }),
  addHeaders({ "Content-Encoding": "gzip" }),
  (request) =>
    addHeaders({ "Content-Encoding": "gzip" }, { body: gzipSync(request.body).toString("latin1") })(request),
  convertToMultipart,
];

const DISCONNECTS: Variation[] = [
  () => ({ isTruncated: true }),
  () => ({ isTruncated: true, isChunked: true }),
  () => ({ isTruncated: true, disconnects: "after-sending" }),
  () => ({ disconnects: "after-sending" }),
  () => ({ disconnects: "during-work" }),
];

const GROUPS = [METHODS, TARGETS, HEADERS, COOKIES, BODIES, DISCONNECTS];

/** Text that has a meaning to some parser. */
const TOKENS = [
  ..."/\\.%?#&=;,+\"' \t\xa0\xff",
  "..",
  "/../",
  "%2e",
  "%2F",
  "%5c",
  "%25",
  "%20",
  "%0a",
  "%c0%af",
  "[]",
  "\xc2\xa0",
];

const pick = <T>(random: Random, items: readonly T[]): T => items[drawBelow(random, items.length)] as T;

/** Inserts a token or encodes a byte, at a random position of the target, a header or the body. */
function mutate({ target, headers, body }: RawRequest, random: Random): Partial<RawRequest> {
  const rewrite: Rewrite = (text) => {
    const at = random() < 0.3 ? text.length : drawBelow(random, text.length);
    const rest = text.slice(at);
    return text.slice(0, at) + (random() < 0.2 ? rest.replace(/./, encodeByte) : pick(random, TOKENS) + rest);
  };
  return pick<Partial<RawRequest>>(random, [
    { target: `/${rewrite(target.slice(1)).replace(/[ \t]/g, encodeByte)}` },
    ...headers.map(([name, value], index) => ({ headers: headers.with(index, [name, rewrite(value)]) })),
    ...(body === "" ? [] : [{ body: rewrite(body) }]),
  ]);
}

/** Returns the request under each single variation, and under `count` random combinations, without duplicates. */
export function varyRequest(original: RawRequest, random: Random, count: number): RawRequest[] {
  const singles = GROUPS.flat().map((vary) => ({ ...original, ...vary(original) }));
  const combinations = Array.from({ length: count }, () => {
    let request = original;
    for (let steps = 2 + drawBelow(random, 3); steps > 0; steps -= 1) {
      const change = random() < 0.35 ? mutate(request, random) : pick(random, GROUPS.flat())(request);
      request = { ...request, ...change };
    }
    return request;
  });
  return [
    ...new Map([...singles, ...combinations].map((request) => [JSON.stringify(request), request])).values(),
  ];
}

/** Returns the client's request with the bystander's parameters or headers as second values. */
export function nameBystander(own: RawRequest, other: RawRequest): RawRequest[] {
  const [, query] = other.target.split("?");
  if (query !== undefined) {
    return ["&", "#&"].map((separator) => ({ ...own, target: own.target + separator + query }));
  }
  const values = new Map(other.headers);
  const merge = (join: (mine: string, theirs: string) => string[]): RawRequest => ({
    ...own,
    headers: own.headers.flatMap(([name, mine]) => {
      const theirs = values.get(name) ?? mine;
      return (theirs === mine ? [mine] : join(mine, theirs)).map((value): Header => [name, value]);
    }),
  });
  return [
    merge((mine, theirs) => [mine, theirs]),
    merge((mine, theirs) => [`${mine} ${theirs.split(" ").at(-1)}`]),
    merge((mine, theirs) => [`${mine}; ${theirs}`]),
  ];
}
