/** The bindings and variables in wrangler.toml, as seen by the Worker and its objects. */
import type { KeyOwner } from "../coordinator/key-owner.ts";
import type { RegionHub } from "../coordinator/region-hub.ts";
import { readSwitch } from "../shared/rules/variables.ts";

/**
 * Projects without bindings for objects use `Partial<RateLimitEnv>`. Both bindings stay required here,
 * because existing code reads them through this type.
 */
export interface Env {
  /** One object for each busy key. */
  readonly KEY_OWNER: DurableObjectNamespace<KeyOwner>;
  /** One object for each region, named by its location hint. */
  readonly REGION_HUB: DurableObjectNamespace<RegionHub>;
  /** `[[vars.RULES]]`: a list of rules, or the same as JSON text. */
  readonly RULES?: unknown;
  /** Receives admitted requests. Without it they go to their own URL. */
  readonly ORIGIN?: Fetcher;
  /** The files of the live page. Without it there is no page. */
  readonly ASSETS?: Fetcher;
  /** Receives a data point for each denial and each claim. */
  readonly ANALYTICS?: AnalyticsEngineDataset;
  /** Receives a message when a client reaches a rule's `warn_at`. */
  readonly WARN_QUEUE?: Queue;
  /** The webhook that receives the same, and the secret, in base64, that it is signed under. */
  readonly WARN_URL?: string;
  readonly WARN_SECRET?: string;
  /** The secret for hashing keys. Without it a public default is used, and anybody can compute the hashes. */
  readonly KEY_SECRET?: string;
  /** How people see keys: `hash` (default) hides them, `masked` shortens them, `plain` shows them. */
  readonly KEY_DISPLAY?: string;
  /** The jurisdiction of all objects: `eu`, `us`, `fedramp` or `fedramp-high`. */
  readonly JURISDICTION?: string;
  /** `true` stores and shows a denied client's path, country and user agent. */
  readonly DENIED_DETAILS?: string | boolean;
  /** `false` makes every rule act as shadow. */
  readonly ENFORCE?: string | boolean;
  /**
   * The quota headers: `draft-10` (default), `draft-12`, `draft-7`, `draft-6`, `legacy`, `both`, `near` or `none`.
   */
  readonly HEADERS?: string;
  /** The pages that may read a denial in a browser: `*` (default), `none`, or a list of origins. */
  readonly CORS_ORIGINS?: string | readonly string[];
  /** The proxies that may name the client: networks, `worker:ZONE` or `header:NAME=SECRET`, and `client:HEADER`. */
  readonly TRUSTED_PROXIES?: string | readonly string[];
  /** The bearer token of the admin API. Without it the API answers 404. */
  readonly ADMIN_TOKEN?: string;
  /** A token for reading the admin API without changing anything. */
  readonly VIEW_TOKEN?: string;
  /** The path of the HTTP API; `/_onecount` by default. */
  readonly API_PREFIX?: string;
  /** `true` adds the `x-onecount` header. */
  readonly DEBUG_HEADERS?: string | boolean;
  /** `true` adds a `Server-Timing` entry with the kind of decision and its duration. */
  readonly SERVER_TIMING?: string | boolean;
  /** `true` refuses all requests while the rules are wrong. By default they pass without a limit. */
  readonly FAIL_CLOSED_ON_BAD_CONFIG?: string | boolean;
}

/** Reads a switch, which a variable may contain as text; see variables.ts. */
export const isOn = (value: string | boolean | undefined, fallback: boolean): boolean =>
  value === undefined ? fallback : (readSwitch(value) ?? fallback);
