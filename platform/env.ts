/** The bindings and variables in wrangler.toml, as seen by the Worker and its objects. */
import type { DurableObject } from "cloudflare:workers";
import {
  describeType,
  isSecretBinding,
  SECRET,
  type SecretBinding,
  type VariableKind,
} from "../shared/rules/variables/variable-kinds.ts";
import { VARIABLE_TABLE } from "../shared/rules/variables/variable-table.ts";
import { formatVariableProblem, parseBoolean } from "../shared/rules/variables/variables.ts";
import type { KeyOwnerMethods, RegionHubMethods } from "./object-methods.ts";
import { withTimeout } from "./timer.ts";

/** The event handlers that both Durable Object classes implement. */
export interface LimiterObject extends DurableObject<Env> {
  alarm(): Promise<void>;
  fetch(request: Request): Response | Promise<Response>;
  webSocketMessage(socket: WebSocket, message: ArrayBuffer | string): void;
  webSocketClose(socket: WebSocket, code: number): void;
}

/** An instance of `KeyOwner`. */
export interface KeyOwnerObject extends LimiterObject, KeyOwnerMethods {}

/** An instance of `RegionHub`. */
export interface RegionHubObject extends LimiterObject, RegionHubMethods {}

/**
 * Projects without bindings for objects use `Partial<RateLimitEnv>`. Both bindings stay required here,
 * because existing code reads them through this type.
 *
 * `Secret` is the type of the secrets. With Secrets Store bindings, use `RateLimitEnv<string | SecretsStoreSecret>`.
 */
export interface Env<Secret extends string | SecretBinding = string> {
  /** The owners: one Durable Object for each key that has reached the threshold. */
  readonly KEY_OWNER: DurableObjectNamespace<KeyOwnerObject>;
  /** The hubs: one Durable Object for each region, named by its location hint. */
  readonly REGION_HUB: DurableObjectNamespace<RegionHubObject>;
  /** A table of rules by name, such as `[vars.RULES.login]`, or the same as JSON text. */
  readonly RULES?: unknown;
  /** Keeps a rule's counters after a rename, or after the conversion of a list. A table, or JSON text. */
  readonly RULE_IDS?: unknown;
  /**
   * The origin that receives allowed requests. Without this binding, requests are forwarded to their own URL.
   */
  readonly ORIGIN?: Fetcher;
  /** The static assets of the dashboard. Without this binding there is no dashboard. */
  readonly ASSETS?: Fetcher;
  /** Receives a data point for each denial and each claim. */
  readonly ANALYTICS?: AnalyticsEngineDataset;
  /** `false` makes Onecount ignore ANALYTICS, for an application that has its own binding of that name. */
  readonly WRITE_ANALYTICS?: string | boolean;
  /** Receives a message when a client reaches a rule's `warn_at` or `warn_remaining`. */
  readonly WARN_QUEUE?: Queue;
  /** The webhook that receives the same messages, and the base64 secret that signs them. */
  readonly WARN_URL?: Secret;
  readonly WARN_SECRET?: Secret;
  /** The secret for hashing keys. By default, a private one is derived from the Durable Object namespace. */
  readonly KEY_SECRET?: Secret;
  /**
   * The value of KEY_SECRET before its last change. Clients then keep their bans, overrides, credits and usage.
   */
  readonly KEY_SECRET_PREVIOUS?: Secret;
  /** How keys are displayed: `hash` (default) hides them, `masked` shortens them, `plain` shows them. */
  readonly KEY_DISPLAY?: string;
  /** The jurisdiction of all objects: `eu`, `us`, `fedramp` or `fedramp-high`. */
  readonly JURISDICTION?: string;
  /** `true` stores and shows a rejected client's path, country and user agent. */
  readonly DENIED_DETAILS?: string | boolean;
  /** `false` puts every rule in shadow mode. */
  readonly ENFORCE?: string | boolean;
  /**
   * The quota headers: `draft-10` (default), `draft-12`, `draft-7`, `draft-6`, `legacy`, `both`, `near` or `none`.
   */
  readonly HEADERS?: string;
  /**
   * The origins that may read a rejection in a browser (CORS): `*` (default), `none`, or a list of origins.
   */
  readonly CORS_ORIGINS?: string | readonly string[];
  /**
   * The proxies that are trusted to report the client's IP address: networks, `worker:ZONE` or
   * `header:NAME=SECRET`, and `client:HEADER`.
   */
  readonly TRUSTED_PROXIES?: Secret | readonly string[];
  /** The IP addresses and networks that no rule and no ban applies to, as a list or separated by commas. */
  readonly ONECOUNT_ALLOW?: string | readonly string[];
  /** The bearer token of the admin API. Without it the API responds with 404. */
  readonly ADMIN_TOKEN?: Secret;
  /** A read-only token for the admin API. */
  readonly VIEW_TOKEN?: Secret;
  /** A token for the HTTP API that can only count. */
  readonly COUNT_TOKEN?: Secret;
  /** The rules that COUNT_TOKEN may use, as a list or separated by commas. By default it may use all rules. */
  readonly COUNT_TOKEN_RULES?: string | readonly string[];
  /** The successor of ADMIN_TOKEN. Both are accepted during a rotation. */
  readonly ADMIN_TOKEN_NEXT?: Secret;
  /** The successor of VIEW_TOKEN. */
  readonly VIEW_TOKEN_NEXT?: Secret;
  /** The successor of COUNT_TOKEN. */
  readonly COUNT_TOKEN_NEXT?: Secret;
  /** The path of the HTTP API; `/_onecount` by default. */
  readonly API_PREFIX?: string;
  /** `true` adds the `x-onecount` header. */
  readonly DEBUG_HEADERS?: string | boolean;
  /** `true` adds a `Server-Timing` entry with the kind of decision and its duration. */
  readonly SERVER_TIMING?: string | boolean;
  /**
   * `true` rejects all requests while the rules are invalid (fail closed). By default, requests pass without
   * a limit.
   */
  readonly FAIL_CLOSED_ON_BAD_CONFIG?: string | boolean;
}

/** Reads a boolean variable, which may also be given as text; see variables.ts. */
export const isEnabled = (value: string | boolean | undefined, fallback: boolean): boolean =>
  value === undefined ? fallback : (parseBoolean(value) ?? fallback);

export type AnalyticsEnv = Pick<Env, "ANALYTICS" | "WRITE_ANALYTICS">;

/** Returns the Analytics Engine dataset to which Onecount may write. */
export const getDataset = (env: AnalyticsEnv): AnalyticsEngineDataset | undefined =>
  isEnabled(env.WRITE_ANALYTICS, true) ? env.ANALYTICS : undefined;

/**
 * The type of value that each variable accepts. A new variable needs a line in that table, which also adds it
 * to the tests.
 */
export const VARIABLE_KINDS: Readonly<Record<keyof Env, VariableKind>> = VARIABLE_TABLE;

/** Lists the variables that have a value of the wrong type. */
export const findInvalidVariables = (env: Env): readonly (keyof Env)[] =>
  (Object.keys(VARIABLE_KINDS) as (keyof Env)[]).filter(
    (name) =>
      env[name] !== undefined &&
      !VARIABLE_KINDS[name].accepts(env[name]) &&
      (name !== "ANALYTICS" || getDataset(env) !== undefined),
  );

export const describeInvalidVariable = (name: keyof Env, value: unknown): string =>
  formatVariableProblem({ name, found: describeType(value), allowed: VARIABLE_KINDS[name].allowed });

/**
 * Returns a copy of `env` without the named variables, by default the invalid ones. Returns `env` itself if
 * there are none.
 */
export function omitVariables(env: Env, names: readonly (keyof Env)[] = findInvalidVariables(env)): Env {
  return names.length === 0 ? env : { ...env, ...Object.fromEntries(names.map((name) => [name, undefined])) };
}

/**
 * The first requests of an isolate wait for the Secrets Store. This timeout limits their latency if the store
 * hangs.
 */
const SECRET_TIMEOUT_MS = 2_000;

/**
 * Returns a secret from a variable or from the Secrets Store, or `undefined` if it is not set. Throws if the
 * value has the wrong type, or if the store fails, times out or returns no text. The error is safe to log. A
 * failure must never be mistaken for "not set".
 */
export async function readSecret(env: Env, name: keyof Env): Promise<string | undefined> {
  const value: unknown = env[name] ?? undefined;
  if (value === undefined) {
    return undefined;
  }
  if (!SECRET.accepts(value)) {
    throw new Error(describeInvalidVariable(name, value));
  }
  if (!isSecretBinding(value)) {
    return String(value);
  }
  let cause: string;
  try {
    // The array distinguishes a result of `undefined` from a timeout.
    const result = await withTimeout(Promise.all([value.get()]), SECRET_TIMEOUT_MS);
    const secret: unknown = result?.[0];
    if (typeof secret === "string" && secret.trim() !== "") {
      return secret;
    }
    cause = result === undefined ? `no reply within ${SECRET_TIMEOUT_MS} ms` : "it is empty or not a string";
  } catch (error) {
    cause = String(error);
  }
  throw new Error(`${name} could not be read from the Secrets Store (${cause})`);
}
