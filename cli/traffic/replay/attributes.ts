/** Builds the request and response attributes that rules use from a log entry. */
import type { RequestAttributes } from "../../../shared/request/attributes.ts";
import { type HostAndPath, parseHostAndPath } from "../../../shared/request/url.ts";
import type { ResponseAttributes } from "../../../shared/rules/costs/response-cost.ts";
import { WorkerRequestAttributes } from "../../../worker/http/request-attributes.ts";
import type { LogEntry } from "../logs/entry.ts";

/** The host to use if the log has none. */
const FALLBACK_HOST = "log.invalid";

export const toRequestAttributes = (entry: LogEntry): RequestAttributes => new LoggedAttributes(entry);

/** Parses the URL and cookies only when a rule needs them, in the same way as a Worker. */
class LoggedAttributes implements RequestAttributes {
  readonly method: string;
  readonly client: string;
  readonly country: string | undefined;
  readonly asn = undefined;
  valueCache: RequestAttributes["valueCache"];
  readonly #entry: LogEntry;
  #parsed: RequestAttributes | undefined;

  constructor(entry: LogEntry) {
    this.#entry = entry;
    this.method = entry.request.method;
    this.client = entry.client;
    this.country = entry.country;
  }

  get hostname(): string {
    return this.#parse().hostname;
  }

  get pathname(): string {
    return this.#parse().pathname;
  }

  get rawPath(): string | undefined {
    return this.#parse().rawPath;
  }

  header(name: string): string | undefined {
    return getLoggedHeader(this.#entry, name) ?? undefined;
  }

  cookie(name: string): readonly string[] {
    return this.#parse().cookie(name);
  }

  query(name: string): readonly string[] {
    return this.#parse().query(name);
  }

  #parse(): RequestAttributes {
    this.#parsed ??= parseAsWorker(this.#entry);
    return this.#parsed;
  }
}

function parseAsWorker(entry: LogEntry): RequestAttributes {
  const { request, host = FALLBACK_HOST } = entry;
  const loggedUrl = `http://${host}${request.target}`;
  const hostPath = parseHostAndPath(loggedUrl) ?? tryParseUrl(loggedUrl);
  // The host that the client sent may be invalid.
  const url = hostPath === undefined ? `http://${FALLBACK_HOST}${request.target}` : loggedUrl;
  return new WorkerRequestAttributes(
    {
      method: request.method,
      url,
      headers: { get: (name) => getLoggedHeader(entry, name) },
    },
    hostPath ?? new URL(url),
  );
}

function tryParseUrl(url: string): HostAndPath | undefined {
  try {
    return new URL(url);
  } catch {
    return undefined;
  }
}

function getLoggedHeader(
  { client, userAgent, host, headers, request }: LogEntry,
  name: string,
): string | null {
  if (name === "CF-Connecting-IP") {
    return client;
  }
  const lower = name.toLowerCase();
  const value = headers?.[lower];
  if (value !== undefined) {
    return value;
  }
  if (lower === "user-agent") {
    return userAgent ?? null;
  }
  if (lower === "host") {
    return host ?? null;
  }
  // Treat OPTIONS as a CORS preflight, because hardly any other client sends that method.
  return lower === "access-control-request-method" && request.method === "OPTIONS" ? "GET" : null;
}

/**
 * The status of an entry that has none, in a log that otherwise has statuses. It counts as a failed origin,
 * as it would in a Worker.
 */
const MISSING_STATUS = 502;

export const toResponseAttributes = ({ status = MISSING_STATUS }: LogEntry): ResponseAttributes => ({
  status,
  header: () => null,
});
