/** Detects which product wrote a JSON record, by fields that are unique to that product. */

interface JsonFormat {
  readonly name: string;
  readonly has: readonly string[];
  /** Why this format cannot be replayed, and what to use instead. */
  readonly refusal?: string;
}

export const GRAPHQL_FORMAT = "Cloudflare GraphQL API";

const JSON_FORMATS: readonly JsonFormat[] = [
  {
    name: "Cloudflare Workers Trace Events",
    has: ["EventTimestampMs", "ScriptName"],
    refusal:
      "this dataset has no IP addresses: push the HTTP requests dataset instead, or save the output of wrangler tail --format json",
  },
  { name: "Cloudflare DNS logs", has: ["QueryName"], refusal: "this dataset has no HTTP requests" },
  {
    name: "AWS CloudTrail",
    has: ["eventSource", "eventName"],
    refusal: "this log has AWS API calls, not a site's requests",
  },
  { name: "Cloudflare Logpush, firewall events", has: ["Action", "Datetime"] },
  { name: "Cloudflare Logpush, HTTP requests", has: ["EdgeStartTimestamp"] },
  { name: "Cloudflare Logpush, HTTP requests", has: ["EdgeEndTimestamp"] },
  { name: GRAPHQL_FORMAT, has: ["clientIP", "datetime"] },
  {
    name: GRAPHQL_FORMAT,
    has: ["dimensions"],
    refusal: "a dataset whose name ends in Groups has only sums: query httpRequestsAdaptive instead",
  },
  { name: "Cloudflare Workers Logs", has: ["$workers"] },
  { name: "wrangler tail", has: ["eventTimestamp", "event"] },
  { name: "AWS WAF", has: ["httpSourceName", "httpRequest"] },
  { name: "Google Cloud", has: ["httpRequest", "logName"] },
  { name: "Vercel log drain", has: ["deploymentId", "proxy"] },
  { name: "Traefik", has: ["DownstreamStatus", "RequestPath"] },
  { name: "Caddy", has: ["logger", "request"] },
  { name: "Envoy", has: ["downstream_remote_address"] },
  { name: "pino-http", has: ["req", "res", "level"] },
  { name: "Elastic Common Schema", has: ["@timestamp", "source", "url"] },
  { name: "Logstash", has: ["@timestamp", "clientip", "verb"] },
];

export const detectJsonFormat = (record: object): JsonFormat | undefined =>
  JSON_FORMATS.find(({ has }) => has.every((name) => Object.hasOwn(record, name)));
