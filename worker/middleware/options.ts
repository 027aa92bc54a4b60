/** Options of the middlewares, and the arguments of the functions among them. */
import type { How } from "../../shared/isolate/how.ts";
import { quote } from "../../shared/quote.ts";
import type { Settings } from "../settings.ts";
import type { OwnKey, REFUSE, SmallBody } from "../small-body.ts";

/** A request that was not admitted. */
export interface Denied {
  /** The name of the rule that denied it. */
  readonly rule: string;
  /** 429; 503 where the owner was out of reach and the rule says `closed`; 403 for a client on the rule's list. */
  readonly status: number;
  /** Seconds until trying again may help; `undefined` where waiting does not. */
  readonly retryAfterSeconds: number | undefined;
  /** How it was decided: `blocked` without I/O, by its `owner`, or `degraded`, the owner being out of reach. */
  readonly how: How;
  /** The client's answer unless `onDenied` gives another one. Its body can be read once. */
  readonly response: Response;
}

/** Whose a request is, as the site knows it. */
export interface Customer {
  /** What to count by, such as the id of an account. Without it, `keyOf` or the rule's `key` says that. */
  readonly key?: string | number | null | undefined;
  /**
   * The name of one of the rule's plans, or a number for this key alone. Without it, and for a plan that the rule does not list,
   * the rule's limit holds. 0 answers 403.
   */
  readonly limit?: string | number | null | undefined;
}

type CustomerOrNone = Customer | typeof REFUSE | null | undefined;

/** Answers requests for the API and the live page; `undefined` for all others. Made by the package alone. */
export type LivePage = (request: Request, limiter: object) => Promise<Response> | undefined;

/**
 * Options of a middleware. Functions among them that throw, or return what they should not, are logged once, and
 * the request is decided as if they were not there: a limiter must not take the site down.
 *
 * `Context` is what the framework knows of a request: Hono's `c`, itty-router's request, or the request of a plain Worker.
 */
export interface Options<Env = unknown, Context = unknown>
  extends Omit<Settings, "bundled" | "hasApi" | "table" | "problems" | "unread"> {
  /**
   * Another answer to a denied request. `Retry-After` and the fields that tell of quotas are added to it where it does
   * not have them.
   */
  readonly onDenied?:
    | ((denied: Denied, request: Request, env: Env, ctx: ExecutionContext) => Response | Promise<Response>)
    | undefined;
  /**
   * Says whose a request is and which limit it has under a rule, so the limiter has to come after the site's log-in:
   * `customerOf: (c) => ({ key: c.get("user")?.id, limit: c.get("user")?.plan })`. It is asked for every rule that covers
   * the request: return `undefined` for those that count addresses or everybody. To notice the wrong order, it is asked once more
   * after some requests without a key.
   */
  readonly customerOf?:
    | ((context: Context, ruleName: string, env: Env) => CustomerOrNone | Promise<CustomerOrNone>)
    | undefined;
  /**
   * How long a request waits for the promise of `customerOf`, `keyOf`, `costOf` or `skip`. Unless it is given, that is 1,000 for
   * `customerOf` and `costOf`, and the others are waited for. A request with a body waits as long again once that has arrived, and
   * without a limit if the body is over 64 KiB or the function has used it up.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * Gives the key that a request is counted by under a rule; `undefined` or `""` leaves that to the rule's `key`, and `REFUSE` answers
   * 403. `body` reads the request's body, up to 64 KiB, and leaves it for the handler.
   */
  readonly keyOf?:
    | ((request: Request, ruleName: string, body: SmallBody, context: Context) => OwnKey | Promise<OwnKey>)
    | undefined;
  /** How many requests it counts as: a whole number from 1 on. `body` as for `keyOf`. */
  readonly costOf?:
    | ((request: Request, body: SmallBody, context: Context) => number | Promise<number>)
    | undefined;
  /**
   * How many requests it counts as, now that it is answered: a whole number from 0 on; `undefined` leaves it at what
   * `costOf` said. Each rule holds that until then. `response` has no body; `body` has it, up to 64 KiB, when the client does. Rules
   * that say themselves what answers cost go by that, and token buckets by `costOf`.
   */
  readonly costAfter?:
    | ((
        response: Response,
        request: Request,
        body: SmallBody,
      ) => number | undefined | Promise<number | undefined>)
    | undefined;
  /**
   * `livePage` of `onecount/live-page`: the Worker answers the HTTP API and has the live page, both below API_PREFIX, whoever
   * else serves its files.
   */
  readonly livePage?: LivePage | undefined;
  /** True for requests that pass uncounted. `body` as for `keyOf`. */
  readonly skip?:
    | ((request: Request, body: SmallBody, context: Context) => boolean | Promise<boolean>)
    | undefined;
}

/** All of them. */
const NAMES: Record<keyof Options, true> = {
  ...{ rules: true, headers: true, corsOrigins: true },
  ...{ onDenied: true, keyOf: true, costOf: true, costAfter: true, livePage: true, skip: true },
  ...{ customerOf: true, timeoutMs: true },
};

const TIMEOUT_MS = 1_000;
const TIMEOUT_MS_MAX = 60_000;

/** The option `timeoutMs`, or its default if it is missing or wrong. */
export const timeoutOf = ({ timeoutMs }: { readonly timeoutMs?: unknown }): number =>
  typeof timeoutMs === "number" && timeoutMs >= 1 && timeoutMs <= TIMEOUT_MS_MAX ? timeoutMs : TIMEOUT_MS;

export function optionProblems(options: { readonly timeoutMs?: unknown }): readonly string[] {
  const { timeoutMs = TIMEOUT_MS } = options;
  const wrong = `options, timeoutMs: found ${quote(timeoutMs)}; allowed is a number from 1 to ${TIMEOUT_MS_MAX}`;
  return [...unknownNames(options), ...(timeoutMs === timeoutOf(options) ? [] : [wrong])];
}

/** Names that are none of an option: without a compiler nothing else would say that they do nothing. */
const unknownNames = (options: object): readonly string[] =>
  Object.keys(options)
    .filter((name) => !Object.hasOwn(NAMES, name))
    .map((name) => `options: found ${quote(name)}; allowed is one of ${Object.keys(NAMES).join(", ")}`);
