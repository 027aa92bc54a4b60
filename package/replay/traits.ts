/** What rules look at in a request, out of a line of a log. */
import type { Traits } from "../../shared/request/traits.ts";
import { type HostAndPath, hostAndPath } from "../../shared/request/url.ts";
import type { AnswerTraits } from "../../shared/rules/answers.ts";
import { RequestTraits } from "../../worker/request-traits.ts";
import type { LogEntry } from "../logs/entry.ts";

/** Stands for the host where a log has none. */
const NO_HOST = "log.invalid";

export const traitsOf = (entry: LogEntry): Traits => new LoggedTraits(entry);

/** Reads the URL and cookies only when a rule asks for them, and then as a Worker does. */
class LoggedTraits implements Traits {
  readonly method: string;
  readonly client: string;
  readonly country: string | undefined;
  readonly asn = undefined;
  known: Traits["known"];
  readonly #entry: LogEntry;
  #whole: Traits | undefined;

  constructor(entry: LogEntry) {
    this.#entry = entry;
    this.method = entry.request.method;
    this.client = entry.client;
    this.country = entry.country;
  }

  get hostname(): string {
    return this.#read().hostname;
  }

  get pathname(): string {
    return this.#read().pathname;
  }

  header(name: string): string | undefined {
    return headerOf(this.#entry, name) ?? undefined;
  }

  cookie(name: string): readonly string[] {
    return this.#read().cookie(name);
  }

  query(name: string): readonly string[] {
    return this.#read().query(name);
  }

  #read(): Traits {
    this.#whole ??= inWorker(this.#entry);
    return this.#whole;
  }
}

function inWorker(entry: LogEntry): Traits {
  const { request, host = NO_HOST } = entry;
  const said = `http://${host}${request.target}`;
  const where = hostAndPath(said) ?? read(said);
  // What a client wrote as the host may be none.
  const url = where === undefined ? `http://${NO_HOST}${request.target}` : said;
  return new RequestTraits(
    {
      method: request.method,
      url,
      headers: { get: (name) => headerOf(entry, name) },
    },
    where ?? new URL(url),
  );
}

function read(url: string): HostAndPath | undefined {
  try {
    return new URL(url);
  } catch {
    return undefined;
  }
}

function headerOf({ client, userAgent, host, headers, request }: LogEntry, name: string): string | null {
  if (name === "CF-Connecting-IP") return client;
  const lower = name.toLowerCase();
  const said = headers?.[lower];
  if (said !== undefined) return said;
  if (lower === "user-agent") return userAgent ?? null;
  if (lower === "host") return host ?? null;
  // Hardly anybody but a browser asks so, before a page's request.
  return lower === "access-control-request-method" && request.method === "OPTIONS" ? "GET" : null;
}

/** What a request counts as that has no answer in a log which has them: the site failed, as in a Worker. */
const NO_ANSWER = 502;

export const answerOf = ({ status = NO_ANSWER }: LogEntry): AnswerTraits => ({ status, header: () => null });
