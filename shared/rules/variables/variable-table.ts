/**
 * The type of value that each variable accepts. The Worker and the command line both check values against this table.
 */
import {
  DATASET,
  DURABLE_OBJECT,
  PARSED,
  QUEUE,
  SECRET,
  SERVICE,
  TEXT,
  type VariableKind,
} from "./variable-kinds.ts";

const RULE_NAMES: VariableKind = {
  accepts: (value) => TEXT.accepts(value) || (Array.isArray(value) && value.every(TEXT.accepts)),
  allowed: "a list of rule names",
};

export const VARIABLE_TABLE = {
  KEY_OWNER: DURABLE_OBJECT,
  REGION_HUB: DURABLE_OBJECT,
  RULES: PARSED,
  RULE_IDS: PARSED,
  ORIGIN: SERVICE,
  ASSETS: SERVICE,
  ANALYTICS: DATASET,
  WRITE_ANALYTICS: PARSED,
  WARN_QUEUE: QUEUE,
  WARN_URL: SECRET,
  WARN_SECRET: SECRET,
  KEY_SECRET: SECRET,
  KEY_SECRET_PREVIOUS: SECRET,
  KEY_DISPLAY: PARSED,
  JURISDICTION: PARSED,
  DENIED_DETAILS: PARSED,
  ENFORCE: PARSED,
  HEADERS: PARSED,
  CORS_ORIGINS: PARSED,
  TRUSTED_PROXIES: PARSED,
  ONECOUNT_ALLOW: PARSED,
  ADMIN_TOKEN: SECRET,
  VIEW_TOKEN: SECRET,
  COUNT_TOKEN: SECRET,
  COUNT_TOKEN_RULES: RULE_NAMES,
  ADMIN_TOKEN_NEXT: SECRET,
  VIEW_TOKEN_NEXT: SECRET,
  COUNT_TOKEN_NEXT: SECRET,
  API_PREFIX: TEXT,
  DEBUG_HEADERS: PARSED,
  SERVER_TIMING: PARSED,
  FAIL_CLOSED_ON_BAD_CONFIG: PARSED,
} as const;

/** The tokens that can read the metrics and open the dashboard. */
export const VIEW_TOKEN_NAMES = ["ADMIN_TOKEN", "ADMIN_TOKEN_NEXT", "VIEW_TOKEN", "VIEW_TOKEN_NEXT"] as const;

/** The tokens of the HTTP API. If two have the same value, the earlier one decides what the caller may do. */
export const API_TOKEN_NAMES = [...VIEW_TOKEN_NAMES, "COUNT_TOKEN", "COUNT_TOKEN_NEXT"] as const;
export type ApiTokenName = (typeof API_TOKEN_NAMES)[number];

/** The variables that only the HTTP API reads. A Worker without the API may use these names for its own purposes. */
export const API_VARIABLES: readonly string[] = [
  ...API_TOKEN_NAMES,
  "COUNT_TOKEN_RULES",
  "API_PREFIX",
  "KEY_SECRET_PREVIOUS",
];
