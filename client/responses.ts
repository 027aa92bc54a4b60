/**
 * Converts the API's JSON responses to outcomes. Anything that is not a valid decision becomes a failure; the
 * client never guesses.
 */
import { createFailure } from "./http.ts";
import type {
  Adjusted,
  Denied,
  Failed,
  Outcome,
  Quota,
  Settled,
  Turn,
  Unbanned,
  Usage,
  Used,
} from "./outcome.ts";

type Json = Readonly<Record<string, unknown>>;

const isObject = (value: unknown): value is Json =>
  typeof value === "object" && value !== null && !Array.isArray(value);

export function parseOutcome(body: unknown): Outcome {
  const decision = isObject(body) ? body.decision : undefined;
  return parseDecision(decision);
}

/** Returns one outcome per request, in the same order. */
export function parseOutcomes(body: unknown, requests: number): readonly Outcome[] {
  const decisions: unknown = isObject(body) ? body.decisions : undefined;
  if (Array.isArray(decisions) && decisions.length === requests) {
    return decisions.map(parseDecision);
  }
  return Array<Outcome>(requests).fill(
    createFailure("server", `the response does not have ${requests} decisions`),
  );
}

function parseDecision(decision: unknown): Outcome {
  if (!isObject(decision)) {
    return createFailure("server", "the response has no decision");
  }
  if (isObject(decision.error)) {
    return parseBatchError(decision.error);
  }
  const { admitted, rule, how, limit, remaining, resetAt, retryAfterSeconds, quotas } = decision;
  const { reason, receipt, ticket } = decision;
  if (
    typeof admitted !== "boolean" ||
    typeof rule !== "string" ||
    typeof how !== "string" ||
    typeof limit !== "number"
  ) {
    return createFailure("server", "the decision in the response is incomplete");
  }
  // The new names are derived from the deprecated ones, because a Worker of an older release sends only those.
  const resetAtMs = toUnixMs(resetAt);
  const retryAfter = asNumber(retryAfterSeconds);
  const decided = {
    rule,
    limit,
    remaining: asNumber(remaining),
    ...readCredits(decision),
    ...readWarning(decision),
    reset: toUnixMs(decision.reset) ?? resetAtMs ?? Date.now(),
    retryAfter: retryAfter ?? 0,
    source: how === "owner" ? how : how === "degraded" ? "fallback" : "local",
    quotas: (Array.isArray(quotas) ? quotas : [decision]).flatMap(readQuotas),
    how,
    resetAtMs,
  } as const;
  if (admitted) {
    return { kind: "admitted", success: true, ...decided, ...(typeof receipt === "string" && { receipt }) };
  }
  return {
    kind: "denied",
    success: false,
    ...decided,
    ...(typeof reason === "string" && { reason: reason as NonNullable<Denied["reason"]> }),
    ...(typeof ticket === "string" && { ticket }),
    retryAfterSeconds: retryAfter,
  };
}

export function parseAcquired(body: unknown): Turn | Denied | Failed {
  const outcome = parseOutcome(body);
  if (outcome.kind !== "admitted") {
    return outcome;
  }
  const { receipt } = outcome;
  return receipt === undefined
    ? createFailure("server", "the response has no receipt")
    : { ...outcome, receipt };
}

export function parseSettled(body: unknown): Settled {
  const found = isObject(body) ? body.found : undefined;
  if (typeof found !== "boolean") {
    return createFailure("server", "the response has no result of the settlement");
  }
  return { kind: "settled", isFound: found };
}

export const readWarning = (body: unknown): { readonly warning?: string } =>
  isObject(body) && typeof body.warning === "string" ? { warning: body.warning } : {};

export function parseUnbanned(body: unknown): Unbanned {
  const found = isObject(body) ? body.found : undefined;
  return typeof found === "boolean"
    ? { kind: "done", found, ...readWarning(body) }
    : createFailure("server", "the response has no result of the unban");
}

export function parseAdjusted(body: unknown): Adjusted | Failed {
  const { decision, duplicate, account } = isObject(body) ? body : {};
  const [quota] = readQuotas(decision);
  if (quota === undefined || typeof duplicate !== "boolean") {
    return createFailure("server", "the response has no result of the adjustment");
  }
  return {
    kind: "adjusted",
    ...quota,
    duplicate,
    isDuplicate: duplicate,
    ...readWarning(decision),
    ...(typeof account === "string" && { account }),
  };
}

function readQuotas(quota: unknown): readonly Quota[] {
  if (!isObject(quota) || typeof quota.rule !== "string") {
    return [];
  }
  const [limit, remaining] = [asNumber(quota.limit), asNumber(quota.remaining)];
  const resetAtMs = toUnixMs(quota.resetAt);
  if (limit === undefined || remaining === undefined || resetAtMs === undefined) {
    return [];
  }
  const reset = toUnixMs(quota.reset) ?? resetAtMs;
  return [{ rule: quota.rule, limit, remaining, ...readCredits(quota), reset, resetAtMs }];
}

const readCredits = ({ credits }: Json): Pick<Quota, "credits"> =>
  typeof credits === "number" ? { credits } : {};

export function parseUsage(body: unknown): Usage {
  const { usage, differs, pending } = isObject(body) ? body : {};
  if (!Array.isArray(usage) || !usage.every(isUsed)) {
    return createFailure("server", "the response has no usage report");
  }
  const rows = usage.map((row) => ({ ...row, allowed: row.admitted, rejected: row.denied }));
  return {
    kind: "usage",
    usage: rows,
    differs: Array.isArray(differs) ? differs.map(String) : null,
    ...(typeof pending === "number" && { pending }),
  };
}

const isUsed = (value: unknown): value is Used =>
  isObject(value) &&
  [value.key, value.from].every((value) => typeof value === "string") &&
  [value.admitted, value.denied].every((value) => typeof value === "number");

/** Converts the error of a batch item that could not be decided. */
function parseBatchError({ code, message }: Json): Outcome {
  const text = typeof message === "string" ? message : String(code);
  if (code === "forbidden") {
    return createFailure("unauthorized", text);
  }
  const reason = code === "bad-request" || code === "unknown-rule" ? "bad-request" : "server";
  return createFailure(reason, text);
}

const asNumber = (value: unknown): number | undefined => (typeof value === "number" ? value : undefined);

/** Accepts Unix time in milliseconds or an ISO 8601 string. */
function toUnixMs(time: unknown): number | undefined {
  const milliseconds = asNumber(typeof time === "string" ? Date.parse(time) : time);
  return Number.isFinite(milliseconds) ? milliseconds : undefined;
}
