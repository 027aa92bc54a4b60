/** The parts of a Worker's request that rules look at. Each is read when a rule asks for it: most are never needed. */
import { senderOf, type TrustedProxies } from "../shared/request/proxies.ts";
import type { Traits } from "../shared/request/traits.ts";
import { type HostAndPath, hostAndPath } from "../shared/request/url.ts";

/** The part of a `Request` that rules look at. */
interface Received {
  readonly method: string;
  readonly url: string;
  readonly headers: Pick<Headers, "get">;
  /** The platform's knowledge of the client. */
  readonly cf?: object | undefined;
}

type Located =
  | {
      readonly country?: unknown;
      readonly asn?: unknown;
      readonly latitude?: unknown;
      readonly longitude?: unknown;
    }
  | undefined;

export class RequestTraits implements Traits {
  readonly hostname: string;
  readonly pathname: string;
  readonly client: string | null;
  known: Map<string, readonly string[]> | undefined;
  readonly #request: Received;
  #cookies: ValuesByName | undefined;
  #parameters: ValuesByName | undefined;

  /** @param where the request's host and path */
  constructor(request: Received, where: HostAndPath, proxies?: TrustedProxies) {
    this.#request = request;
    this.hostname = where.hostname;
    this.pathname = where.pathname;
    this.client = request.headers.get("CF-Connecting-IP");
    if (proxies !== undefined) this.client = senderOf(this, proxies);
  }

  get method(): string {
    return this.#request.method;
  }

  get country(): string | undefined {
    const country = (this.#request.cf as Located)?.country;
    return typeof country === "string" ? country : undefined;
  }

  get asn(): number | undefined {
    const asn = (this.#request.cf as Located)?.asn;
    return typeof asn === "number" ? asn : undefined;
  }

  get place(): string | undefined {
    const { asn, latitude, longitude } = (this.#request.cf as Located) ?? {};
    return typeof asn === "number" ? `as${asn}@${latitude ?? ""},${longitude ?? ""}` : undefined;
  }

  header(name: string): string | undefined {
    return this.#request.headers.get(name) ?? undefined;
  }

  cookie(name: string): readonly string[] {
    this.#cookies ??= cookiesIn(this.#request.headers.get("Cookie") ?? "");
    return this.#cookies.get(name) ?? NONE;
  }

  query(name: string): readonly string[] {
    this.#parameters ??= parametersOf(this.#request.url);
    return this.#parameters.get(name) ?? NONE;
  }
}

type ValuesByName = ReadonlyMap<string, readonly string[]>;

const NONE: readonly string[] = [];

function add(values: Map<string, string[]>, name: string, value: string): void {
  const before = values.get(name);
  if (before === undefined) values.set(name, [value]);
  else before.push(value);
}

function parametersOf(url: string): ValuesByName {
  const values = new Map<string, string[]>();
  for (const [name, value] of new URL(url).searchParams) add(values, name, value);
  return values;
}

/** URLs that the runtime can hand on. `URL` reads more than those: `http://exa%6dple.com/`, `http://a\b/`. */
const AUTHORITY = /^https?:\/\/[\w.:@[\]-]+(?:[/?#]|$)/;

/** Host and path of a request that can be handed on; `undefined` for others: a `Host` such as `a b` makes no valid URL. */
export function destinationOf({ url }: Request): HostAndPath | undefined {
  return hostAndPath(url) ?? (AUTHORITY.test(url) ? asURL(url) : undefined);
}

/** Host and path, whether or not the request can be handed on; `undefined` when its URL cannot be read at all. */
export const whereTo = ({ url }: Request): HostAndPath | undefined => hostAndPath(url) ?? asURL(url);

const asURL = (url: string): URL | undefined => (URL.canParse(url) ? new URL(url) : undefined);

/**
 * The end of a cookie: RFC 6265 §5.4 joins them with `;`. Several `Cookie` lines reach a Worker with `, ` between them;
 * an origin reads each by itself.
 */
const COOKIE_END = /;|, (?=[!#$%&'*+\-.^_`|~0-9A-Za-z]+=)/;

/** All cookies by name. A part without `=` is no cookie. */
function cookiesIn(header: string): ValuesByName {
  const values = new Map<string, string[]>();
  for (const cookie of header.split(header.includes(", ") ? COOKIE_END : ";")) {
    const equals = cookie.indexOf("=");
    if (equals >= 0) add(values, cookie.slice(0, equals).trim(), cookie.slice(equals + 1).trim());
  }
  return values;
}
