/** Finds the bindings of a deployment, whatever their kind. */
import type { ProblemPath } from "../../shared/rules/parsing/rule-problem.ts";
import { isTable } from "../../shared/rules/parsing/rule-schema.ts";

export interface Binding {
  readonly name: string;
  /** The field that declares it, such as `kv_namespaces` or `queues.producers`. */
  readonly kind: string;
  readonly at: ProblemPath;
}

export const SECRETS_STORE = "secrets_store_secrets";

/** These kinds have their name in `name`. All others have it in `binding`. */
const NAMED = ["durable_objects.bindings", "send_email", "ratelimits", "unsafe.bindings", "logfwdr.bindings"];
/** Fields that hold the user's own data or other deployments. */
const SKIPPED = ["vars", "define", "env", "previews", "exports"];

/**
 * Goes by the structure instead of a list of kinds, because Wrangler adds new kinds often.
 * @param table the top level, an environment or its previews. None of them inherits bindings
 */
export function findBindings(table: Readonly<Record<string, unknown>>, at: ProblemPath): readonly Binding[] {
  const visit = (value: unknown, path: ProblemPath): readonly Binding[] => {
    if (Array.isArray(value)) {
      return value.flatMap((item, index) => visit(item, [...path, index]));
    }
    if (!isTable(value)) {
      return [];
    }
    const kind = path.filter((key) => typeof key === "string").join(".");
    const field = NAMED.includes(kind) ? "name" : "binding";
    const name = value[field];
    if (typeof name === "string") {
      return [{ name, kind, at: [...at, ...path, field] }];
    }
    return Object.entries(value).flatMap(([key, inner]) => visit(inner, [...path, key]));
  };
  return Object.entries(table).flatMap(([key, value]) => (SKIPPED.includes(key) ? [] : visit(value, [key])));
}
