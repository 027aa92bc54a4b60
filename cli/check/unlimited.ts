/**
 * Warns about deployments that limit nothing, or that use rules which the check cannot read. All checked
 * rules may be valid, so nothing else would report these cases.
 */
import { quote } from "../../shared/quote.ts";
import { canReachOwner } from "./bindings.ts";
import type { CodeAnalysis } from "./bundled.ts";
import { describeUnreadableRules } from "./source-rules/findings.ts";
import type { Warning } from "./warnings.ts";
import type { Scope } from "./worker-config.ts";

export const UNLIMITED = "unlimited";
export const UNCHECKED = "unchecked";
export const CALLS_ITSELF = "calls-itself";

/** @param scopes the scopes that have no rules, or that cannot reach the owners */
export function findUnlimitedWarnings(
  scopes: readonly Scope[],
): readonly (Warning & { readonly env?: string })[] {
  return scopes.flatMap((scope) => {
    const { env, isPreview, at, vars } = scope;
    // If environments have rules, the top level needs none, and is often never deployed.
    if (env === undefined && !isPreview) return [];
    const needed = [
      ...(vars.RULES === undefined ? ["RULES"] : []),
      ...(canReachOwner(scope) ? [] : ["KEY_OWNER"]),
    ];
    const text = isPreview
      ? `previews limit nobody: they inherit neither variables nor bindings, and need their own ${needed.join(", ")}`
      : `a deploy to the environment ${quote(env)} limits nobody: it inherits neither variables nor bindings, and needs its own ${needed.join(", ")}`;
    return [{ kind: UNLIMITED, rule: "RULES", field: "", text, at, ...(env !== undefined && { env }) }];
  });
}

/** Warns about rules in code that cannot be read, and about code that never calls a limiter. */
export function findCodeWarnings(
  code: CodeAnalysis,
): readonly (Omit<Warning, "at"> & { readonly file: string })[] {
  const warn = (kind: string, file: string | undefined, text: string) =>
    file === undefined ? [] : [{ kind, rule: "RULES", field: "", text, file }];
  return [
    ...describeUnreadableRules(code).map((warning) => ({
      kind: UNCHECKED,
      rule: "RULES",
      field: "",
      ...warning,
    })),
    ...warn(
      UNLIMITED,
      code.uncalled,
      "nobody is limited: the code has the package's classes, but no module calls createLimiter, withRateLimit, rateLimit or rateLimiter",
    ),
  ];
}

/** Warns about rules in a Worker that consists only of static assets. */
export const findAssetsOnlyWarnings = (scopes: readonly Scope[]): readonly Warning[] =>
  scopes
    .filter(({ hasCode }) => !hasCode)
    .map(({ assets }) => ({
      kind: UNLIMITED,
      rule: "RULES",
      field: "",
      text: 'nobody is limited: without "main" the files are all that is deployed, and no code runs',
      at: assets?.at ?? [],
    }));

/**
 * On a Custom Domain, a Worker that forwards allowed requests is its own origin. It then needs an ORIGIN
 * binding to forward to.
 */
export function findCustomDomainWarnings(
  { forwards }: CodeAnalysis,
  scopes: readonly Scope[],
): readonly Warning[] {
  if (forwards !== true) return [];
  return scopes.filter(callsItself).map(({ customDomains, at }) => ({
    kind: CALLS_ITSELF,
    rule: "RULES",
    field: "",
    text: `${customDomains.join(", ")} is a Custom Domain, where this Worker is the origin: admitted requests come back to it and fail with 508; bind the site as the service ORIGIN, or take a route with a zone_name`,
    at: [...at, "routes"],
  }));
}

export const callsItself = ({ customDomains, services }: Scope): boolean =>
  customDomains.length > 0 && !services.includes("ORIGIN");
