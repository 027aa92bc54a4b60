/**
 * The configuration snippets, ready to paste, for a project in which the limiter finds no Durable Objects.
 */

/**
 * From the compatibility date 2025-11-17, a Worker can reach its own Durable Objects through its exports.
 * Before that date it needs bindings.
 */
const hasCtxExports = (): boolean =>
  typeof Cloudflare === "object" && Cloudflare.compatibilityFlags?.enable_ctx_exports === true;

const DECLARE_CLASS_HINT = `the class KeyOwner is not declared. Add to wrangler.jsonc:

"exports": { "KeyOwner": { "type": "durable-object", "storage": "sqlite" } }

If the file has migrations, add this migration instead:`;

const ADD_BINDING_HINT = `the binding KEY_OWNER is required with a compatibility_date before 2025-11-17. Add to wrangler.jsonc:

"durable_objects": { "bindings": [{ "name": "KEY_OWNER", "class_name": "KeyOwner" }] }

Add this migration too, unless one already creates the class:`;

export const describeMissingObjects =
  (): string => `${hasCtxExports() ? DECLARE_CLASS_HINT : ADD_BINDING_HINT}

{ "tag": "v2", "new_sqlite_classes": ["KeyOwner"] }

The Worker's main module also needs: export { KeyOwner } from "onecount";`;
