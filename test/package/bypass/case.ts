import type { RawRequest } from "./raw-request.ts";

/** The default is `GET /`, or `POST /` if there is a body. */
export interface PlainRequest {
  readonly target?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  readonly disconnects?: RawRequest["disconnects"];
}

/** One limit of a program. Code in a case can use the exports of `fixtures/bypass-probe.js`, as `probe`. */
export interface Case {
  readonly rule: string;
  /** The client's ordinary request. */
  readonly request?: PlainRequest;
  /** A request of the same client that the rule must not count, such as a login with the right password. */
  readonly honest?: PlainRequest;
  /** How many runs of the work the rule allows. */
  readonly allowed: number;
  /** How many runs an ordinary request asks for, if it is a batch. */
  readonly batch?: number;
  /** The client's key, if it is not its IP address. Each request then comes from a new address, unless `keepsIp` is set. */
  readonly key?: string;
  readonly keepsIp?: boolean;
  /** How another client's request differs, besides its IP address. `false` means that all clients share the limit. */
  readonly bystander?: PlainRequest | false;
  /** The bystander's key, if the client can add it to its own as a second value. */
  readonly bystanderKey?: string | undefined;
  /** True if the rule has `usage`, and can have credits. */
  readonly isPaid?: boolean;
  /** True if a key with several values gets its IP address's allowance. SECURITY.md states this gap, and no sample may have it. */
  readonly getsIpAllowance?: boolean;
  /** The expression in the source that does the protected work. The default is any call of `fetch`. */
  readonly work?: string;
  /** An expression that is evaluated with the work. It is false if the application sees another client or route. */
  readonly when?: string;
  /** Like `when`, for a fresh client. It is false if a variation has made the work smaller, so that it rightly costs less. */
  readonly isFullWork?: string;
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
  /** True if a request may wait for a reservation before it is rejected. That wait ends only if the clock runs. */
  readonly runsClock?: boolean;
  /** True if each rejection takes seconds. All variations are then sent at once, and none to a fresh client. */
  readonly waitsForSlots?: boolean;
  /** True if each request waits 0.4 s for `peek`. A fresh client then sends its requests together. */
  readonly peeks?: boolean;
  /** Why the program cannot use `connectLimiter`. */
  readonly embeddedOnly?: string;
  /** Why the test cannot ban the client. */
  readonly withoutBan?: string;
}

export const toRawRequest = ({
  target = "/",
  headers = {},
  body = "",
  disconnects,
}: PlainRequest = {}): RawRequest => ({
  method: body === "" ? "GET" : "POST",
  target,
  host: "site.example",
  headers: Object.entries(headers),
  body,
  ...(disconnects && { disconnects }),
});

/** Returns the fields for the client "ann" and the bystander "bob". */
export const byUser = (
  build: (user: string) => PlainRequest,
): Pick<Case, "key" | "request" | "bystander" | "bystanderKey"> => ({
  key: "ann",
  request: build("ann"),
  bystander: build("bob"),
  bystanderKey: "bob",
});
