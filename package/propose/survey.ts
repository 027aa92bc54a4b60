/**
 * Learns what a site has from the requests that it answered: log-ins, forms, an API and its key, files. Scanners ask for all of
 * these at any site, so requests that failed teach nothing.
 */
import { type LogEntry, pathOf } from "../logs/entry.ts";
import { fileEnding } from "../logs/file-ending.ts";
import { copyOf } from "../logs/memo.ts";
import { Ranked } from "../replay/ranked.ts";
import { isBrowser } from "./agents.ts";

export interface Site {
  readonly logins: readonly string[];
  /** Whether a wrong password is answered with one of `REFUSED`. */
  readonly showsWrongLogins: boolean;
  readonly hasForms: boolean;
  /** First segments of paths, such as `api`. */
  readonly apis: readonly string[];
  /** Whether most clients of the API are browsers. Otherwise programs are its customers. */
  readonly isApiOfPages: boolean;
  /** The part of a key that nearly all calls have, such as `header:x-api-key`. */
  readonly apiKey: string | undefined;
  readonly endings: readonly string[];
  readonly hasStatus: boolean;
  readonly hasAgents: boolean;
  readonly hasReferers: boolean;
}

export const REFUSED = [401, 403];
export const WRITING = ["POST", "PUT", "PATCH", "DELETE"];

/** Clients choose paths, and these go into a configuration: only plain and short ones are taken. */
const LOGIN =
  /^(?=[\w/.-]{1,64}$)(?:\/[\w-]+)*\/(?:(?:wp-|user_?)?(?:log|sign)[-_]?[io]n|sessions?|auth|authenticate)(?:\.\w+)?\/?$/i;
const API = /^\/(_?api|v\d{1,2}|graphql|rest|t?rpc|wp-json|ajax|(?:web)?hooks?)(?:\/|$)/i;
const KEYS = [
  ...["x-api-key", "api-key", "x-auth-token", "authorization"].map((name) => `header:${name}`),
  ...["api_key", "apikey", "access_token"].map((name) => `query:${name}`),
];

/** Log-ins and APIs that rules name. More would not fit into a variable. */
const PATHS_MAX = 5;
const REMEMBERED_MAX = 1_000;
/** Calls that tell what an API's clients are like. */
const CALLS_LOOKED_AT = 20_000;
/** Fewer different values are no keys: logs write `REDACTED` for secrets. */
const KEYS_MIN = 5;
/** People mistype more often. Rarer refusals are of something else, such as an expired form. */
const WRONG_SHARE_MIN = 0.05;
const NEARLY_ALL = 0.9;

/** A permanent redirect is what many sites answer to everything on a second host or port. */
export const isServed = ({ status = 200 }: LogEntry): boolean =>
  status < 400 && status !== 301 && status !== 308;

/** The value of a part such as `header:x-api-key`. */
export function keyOf({ headers, request: { target } }: LogEntry, part: string): string | undefined {
  const name = part.slice(part.indexOf(":") + 1);
  if (part.startsWith("header:")) return headers?.[name];
  if (!target.includes(`${name}=`)) return undefined;
  return new URLSearchParams(target.slice(target.indexOf("?") + 1)).get(name) ?? undefined;
}

export class Survey {
  readonly #logins = new Ranked(REMEMBERED_MAX);
  readonly #refusing = new Ranked(REMEMBERED_MAX);
  readonly #apis = new Ranked(REMEMBERED_MAX);
  readonly #endings = new Set<string>();
  /** Whether each client of the API is a browser. */
  readonly #callers = new Map<string, boolean>();
  readonly #keys = KEYS.map((part) => ({ part, calls: 0, values: new Set<string>() }));
  #calls = 0;
  readonly #has = { hasForms: false, hasStatus: false, hasAgents: false, hasReferers: false };

  add(entry: LogEntry): void {
    const { status, request } = entry;
    this.#has.hasStatus ||= status !== undefined;
    this.#has.hasAgents ||= entry.userAgent !== undefined;
    this.#has.hasReferers ||= entry.headers?.referer !== undefined;
    const path = pathOf(entry);
    const isLogin = request.method === "POST" && LOGIN.test(path);
    if (isLogin && REFUSED.includes(status ?? 0)) this.#refusing.add(path.toLowerCase());
    if (!isServed(entry)) return;
    const api = API.exec(path)?.[1];
    const ending = api === undefined ? fileEnding(path) : undefined;
    if (isLogin) this.#logins.add(path.toLowerCase());
    else if (api !== undefined) this.#call(entry, api);
    else if (ending !== undefined) this.#endings.add(ending);
    else this.#has.hasForms ||= WRITING.includes(request.method);
  }

  get site(): Site {
    const most = (ranked: Ranked): readonly string[] => ranked.top(PATHS_MAX).map(({ text }) => text);
    // A log may have nothing but a guesser's attempts.
    const logins = most(this.#logins.size > 0 ? this.#logins : this.#refusing);
    const browsers = [...this.#callers.values()].filter((one) => one).length;
    const key = this.#keys.find(
      ({ calls, values }) => calls >= NEARLY_ALL * this.#calls && values.size >= KEYS_MIN,
    );
    return {
      ...this.#has,
      logins,
      showsWrongLogins:
        logins.length > 0 &&
        logins.every((path) => this.#refusing.of(path) > WRONG_SHARE_MIN * this.#logins.of(path)),
      apis: most(this.#apis),
      isApiOfPages: key === undefined && browsers > this.#callers.size / 2,
      apiKey: key?.part,
      endings: [...this.#endings].sort(),
    };
  }

  #call(entry: LogEntry, api: string): void {
    this.#apis.add(api.toLowerCase());
    if (this.#calls >= CALLS_LOOKED_AT) return;
    this.#calls += 1;
    this.#callers.set(copyOf(entry.client), isBrowser(entry.userAgent));
    for (const key of this.#keys) {
      const value = keyOf(entry, key.part);
      if (value === undefined) continue;
      key.calls += 1;
      if (key.values.size < KEYS_MIN) key.values.add(value);
    }
  }
}
