/** Decides what an authenticated caller may do. Each check throws `Forbidden` before anything is counted or changed. */
import { quote } from "../../../shared/quote.ts";
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import { findEditedRule } from "../../../worker/operations/commands/earlier-entries.ts";
import { parseSettlement } from "../../../worker/remote/limit-request.ts";
import type { ApiCall } from "../api-call.ts";
import { PERMITTED_TOKENS, type Permission, type TokenKind } from "./permissions.ts";

/** The token is valid, but does not permit the call. */
export class Forbidden extends Error {
  readonly code = "forbidden";
}

export function authorizeRoute({ token }: ApiCall, permission: Permission): void {
  const permitted: readonly TokenKind[] = PERMITTED_TOKENS[permission];
  if (!permitted.includes(token)) {
    throw new Forbidden(`${token} cannot call this route; use ${permitted.join(" or ")}`);
  }
}

/**
 * Checks the rules that the input of a call names, and returns that input. Fields of the wrong type are
 * left to the validator, which refuses them.
 */
export function authorizeCounting(call: ApiCall, input: unknown): unknown {
  if (call.token !== "COUNT_TOKEN" || !isTable(input)) {
    return input;
  }
  for (const request of Array.isArray(input.all) ? input.all : [input]) {
    if (isTable(request) && typeof request.rule === "string") {
      authorizeRule(call, request.rule);
    }
  }
  return input;
}

/** Checks the rules that a receipt belongs to, and returns the input. */
export async function authorizeSettlement(call: ApiCall, input: unknown): Promise<unknown> {
  if (call.token !== "COUNT_TOKEN") {
    return input;
  }
  for (const { receipt } of parseSettlement(input)) {
    const [version = ""] = receipt.split(".");
    const rule = call.api.rules.findByVersion(version) ?? (await findEditedRule(call.api.scope, version));
    if (rule !== undefined) {
      authorizeRule(call, rule.name);
    }
  }
  return input;
}

function authorizeRule(call: ApiCall, name: string): void {
  const permitted = listCountedRules(call);
  if (permitted === undefined || permitted.includes(name)) {
    return;
  }
  // This throws for an unknown rule, so that the caller can tell a typo from a missing permission.
  call.api.rules.listByName(name);
  throw new Forbidden(
    `COUNT_TOKEN cannot use the rule ${quote(name)}; COUNT_TOKEN_RULES lists ${permitted.join(", ") || "no rule"}`,
  );
}

/** Returns `undefined` if all rules are permitted. An empty or invalid variable permits none. */
function listCountedRules({
  env: { COUNT_TOKEN_RULES: names },
  config,
}: ApiCall): readonly string[] | undefined {
  // A variable of the wrong type has been removed from `env`, and would look as if it were not set.
  if (config.unusable.includes("COUNT_TOKEN_RULES")) {
    return [];
  }
  // The name of a rule has no comma, blank, quotation mark or bracket, so this also reads a list in JSON.
  if (typeof names === "string") {
    return names.match(/[^\s,"[\]]+/g) ?? [];
  }
  return names === undefined || Array.isArray(names) ? names : [];
}
