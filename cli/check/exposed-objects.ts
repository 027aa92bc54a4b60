/** Warns if a framework would let any client connect to the limiter's Durable Objects. */
import { readFileSync } from "node:fs";
import type { CodeAnalysis } from "./bundled.ts";
import type { Warning } from "./warnings.ts";
import type { Scope } from "./worker-config.ts";

export const EXPOSED = "objects-exposed";

/** These functions of PartyServer and Agents route public requests to every Durable Object binding in `env`. */
const OBJECT_ROUTER = /\b(?:routePartykitRequest|routeAgentRequest|partyserverMiddleware|agentsMiddleware)\b/;

/** Returns the name of such a function, if the Worker's code uses one. */
export const findObjectRouter = ({ modules = [] }: CodeAnalysis): string | undefined =>
  modules.flatMap((module) => OBJECT_ROUTER.exec(readFileSync(module, "utf8"))?.[0] ?? [])[0];

/** The paths of the warnings are relative to the top level of the configuration. */
export function findExposedObjectWarnings(scopes: readonly Scope[], code: CodeAnalysis): readonly Warning[] {
  const bindings = scopes.flatMap(({ objects }) =>
    objects.filter(({ name }) => name === "KEY_OWNER" || name === "REGION_HUB"),
  );
  const router = bindings.length === 0 ? undefined : findObjectRouter(code);
  if (router === undefined) return [];
  return bindings.map(({ name, at }) => ({
    kind: EXPOSED,
    rule: "RULES",
    field: "",
    text: `${router} lets any client connect to every bound Durable Object, including ${name}. Remove the binding and use the compatibility flag enable_ctx_exports, or pass ${router} an env without it`,
    at,
  }));
}
