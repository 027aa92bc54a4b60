import type { RawRequest } from "./raw-request.ts";

/** The default is `GET /`, or `POST /` if there is a body. */
export interface PlainRequest {
  readonly target?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

/** One limit of a program. Code in a case can use the exports of `fixtures/bypass-probe.js`, as `probe`. */
export interface Case {
  readonly rule: string;
  /** The client's ordinary request. */
  readonly request?: PlainRequest;
  /** How many ordinary requests the rule allows. */
  readonly allowed: number;
  /** The client's key, if it is not its IP address. Each request then comes from a new address, unless `keepsIp` is set. */
  readonly key?: string;
  readonly keepsIp?: boolean;
  /** How another client's request differs, besides its IP address. `false` means that all clients share the limit. */
  readonly bystander?: PlainRequest | false;
  /** The expression in the source that does the protected work. The default is any call of `fetch`. */
  readonly work?: string;
  /** An expression that is evaluated with the work. It is false if the application sees another client or route. */
  readonly when?: string;
  /** True if the handler has no authentication by header or cookie, and does its work for a browser's preflight too. */
  readonly servesPreflights?: boolean;
  /** The variable `RULES`. */
  readonly rules?: Readonly<Record<string, object>>;
  /** An expression for further bindings. */
  readonly bindings?: string;
  /** An expression for the handler, if it is not `sample.default`. */
  readonly handler?: string;
  /** Replaces placeholders in the main module, such as a fixed user id. */
  readonly edits?: Readonly<Record<string, string>>;
  /** The response to every `fetch`. The default is status 200 with `{}`. */
  readonly origin?: { readonly status?: number; readonly body?: string };
  /** Why the program cannot use `connectLimiter`. */
  readonly embeddedOnly?: string;
  /** Why the test cannot ban the client. */
  readonly withoutBan?: string;
}

export const toRawRequest = ({ target = "/", headers = {}, body = "" }: PlainRequest = {}): RawRequest => ({
  method: body === "" ? "GET" : "POST",
  target,
  host: "site.example",
  headers: Object.entries(headers),
  body,
});

/** Returns the fields for the client "ann" and the bystander "bob". */
export const byUser = (
  build: (user: string) => PlainRequest,
): Pick<Case, "key" | "request" | "bystander"> => ({
  key: "ann",
  request: build("ann"),
  bystander: build("bob"),
});
