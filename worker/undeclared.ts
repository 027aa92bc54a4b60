/**
 * The configuration snippets, ready to paste, for a project in which the limiter finds no Durable Objects.
 */

/**
 * From the compatibility date 2025-11-17, a Worker can reach its own Durable Objects through its exports.
 * Before that date it needs bindings.
 */
const hasCtxExports = (): boolean =>
  typeof Cloudflare === "object" && Cloudflare.compatibilityFlags?.enable_ctx_exports === true;

const DECLARE_CLASS_HINT = `the class KeyOwner is not declared; add to wrangler.jsonc:

"exports": { "KeyOwner": { "type": "durable-object", "storage": "sqlite" } }

or, if it has migrations, one more:`;

const ADD_BINDING_HINT = `KEY_OWNER has to be bound before the compatibility_date 2025-11-17; add to wrangler.jsonc:

"durable_objects": { "bindings": [{ "name": "KEY_OWNER", "class_name": "KeyOwner" }] }

and to its migrations, unless one has the class:`;

export const describeMissingObjects =
  (): string => `${hasCtxExports() ? DECLARE_CLASS_HINT : ADD_BINDING_HINT}

{ "tag": "v2", "new_sqlite_classes": ["KeyOwner"] }

and to the Worker's main file, unless it has it: export { KeyOwner } from "onecount";`;
