/**
 * The types of value that variables accept. A Worker's configuration can give any name a string, JSON or a
 * binding. A binding that is used as a string becomes a publicly known text such as `[object Fetcher]`, so
 * values are checked here before they are used.
 */

export interface VariableKind {
  readonly accepts: (value: unknown) => boolean;
  /** Describes the expected value, for error messages. */
  readonly allowed: string;
}

/** A Secrets Store binding. `get` resolves to the secret. */
export interface SecretBinding {
  get(): unknown;
}

const hasMethod = (value: unknown, name: string): boolean =>
  Object(value) === value && typeof (value as Record<string, unknown>)[name] === "function";

/** A service binding appears to have every method, because any name can be an RPC call. */
const isFetcher = (value: unknown): boolean => hasMethod(value, "noSuchMethod");

/**
 * Secrets Store bindings are `Fetcher`s. KV, R2 and Durable Object namespaces have a `get` method too, and
 * must not be called.
 */
export const isSecretBinding = (value: unknown): value is SecretBinding =>
  hasMethod(value, "get") &&
  (isFetcher(value) || !(hasMethod(value, "put") || hasMethod(value, "idFromName")));

/** The variable has its own parser, which accepts any value and reports the invalid ones. */
export const PARSED: VariableKind = { accepts: () => true, allowed: "" };

export const TEXT: VariableKind = { accepts: (value) => typeof value === "string", allowed: "a string" };

/** A secret that consists of digits is a number if it is written without quotes. */
export const SECRET: VariableKind = {
  accepts: (value) => typeof value === "string" || typeof value === "number" || isSecretBinding(value),
  allowed: "a string or a Secrets Store binding",
};

export const DURABLE_OBJECT: VariableKind = {
  accepts: (value) => hasMethod(value, "getByName") && !isFetcher(value),
  allowed: "a Durable Object binding",
};

export const SERVICE: VariableKind = {
  accepts: (value) => hasMethod(value, "fetch"),
  allowed: "a binding with a fetch method",
};

export const DATASET: VariableKind = {
  accepts: (value) => hasMethod(value, "writeDataPoint") && !isFetcher(value),
  allowed: "an Analytics Engine binding",
};

export const QUEUE: VariableKind = {
  accepts: (value) => hasMethod(value, "send"),
  allowed: "a queue producer binding",
};

/**
 * Describes a value's type without revealing the value, which may be a secret of the limiter or of the host
 * Worker.
 */
export function describeType(value: unknown): string {
  if (Array.isArray(value)) {
    return "a list";
  }
  if (value === null) {
    return "null";
  }
  if (typeof value !== "object") {
    return `a ${typeof value}`;
  }
  return Object.getPrototypeOf(value) === Object.prototype ? "an object" : "another kind of binding";
}
