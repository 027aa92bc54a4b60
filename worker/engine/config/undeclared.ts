/**
 * The configuration snippets, ready to paste, for a project in which the limiter finds no Durable Objects.
 */
import { hasFlag, lacksWorkersModule } from "../platform.ts";

const NODE_BUNDLE_HINT =
  "the Worker was bundled for Node, so the limiter cannot reach cloudflare:workers. " +
  'Add the compatibility flag nodejs_compat, or bundle with the export condition "workerd"';

const BINDING = `"durable_objects": { "bindings": [{ "name": "KEY_OWNER", "class_name": "KeyOwner" }] }`;

const HIDDEN_ENV_HINT = `the compatibility flag disallow_importable_env hides the Worker's Durable Objects from the limiter. Remove the flag, or add to wrangler.jsonc:

${BINDING}

With the flag, methods such as limit also need the handler's env: createLimiter({ rules, env })`;

const DECLARE_CLASS_HINT = `the class KeyOwner is not declared. Add to wrangler.jsonc:

"exports": { "KeyOwner": { "type": "durable-object", "storage": "sqlite" } }

If the file has migrations, add this migration instead:`;

const ADD_BINDING_HINT = `the binding KEY_OWNER is required with a compatibility_date before 2025-11-17. Add to wrangler.jsonc:

${BINDING}

Add this migration too, unless one already creates the class:`;

export function describeMissingObjects(): string {
  if (lacksWorkersModule) {
    return NODE_BUNDLE_HINT;
  }
  if (hasFlag("disallow_importable_env")) {
    return HIDDEN_ENV_HINT;
  }
  // From the compatibility date 2025-11-17, a Worker can reach its own Durable Objects through its exports.
  return `${hasFlag("enable_ctx_exports") ? DECLARE_CLASS_HINT : ADD_BINDING_HINT}

{ "tag": "v2", "new_sqlite_classes": ["KeyOwner"] }

In Vitest, pass that file to cloudflareTest as wrangler.configPath. The Worker's main module also needs: export { KeyOwner } from "onecount";`;
}
