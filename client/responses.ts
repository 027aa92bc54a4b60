/**
 * Converts the API's JSON responses to outcomes. Anything that is not a valid decision becomes a failure; the
 * client never guesses.
 */
import { createFailure } from "./http.ts";
import type {
  Adjusted,
  Blocked,
  Denied,
  Done,
  Failed,
  Forgotten,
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
  const { success, rule, limit, remaining, reset, retryAfter, source, quotas, reason, receipt, ticket } =
    restoreInfinity(decision);
  const isComplete =
    typeof success === "boolean" &&
    typeof rule === "string" &&
    typeof limit === "number" &&
    typeof reset === "number" &&
    typeof retryAfter === "number" &&
    typeof source === "string" &&
    Array.isArray(quotas);
  if (!isComplete) {
    return createFailure("server", "the decision in the response is incomplete");
  }

  const decided = {
    rule,
    limit,
    remaining: asNumber(remaining),
    ...readOptionalAmounts(decision),
    ...readWarning(decision),
    reset,
    retryAfter,
    source: source as Denied["source"],
    quotas: quotas.flatMap(readQuotas),
    ...(isObject(decision.headers) && { headers: decision.headers as Record<string, string> }),
  };
  if (success) {
    return { kind: "admitted", success, ...decided, ...(typeof receipt === "string" && { receipt }) };
  }
  return {
    kind: "denied",
    success,
    ...decided,
    ...(typeof reason === "string" && { reason: reason as NonNullable<Denied["reason"]> }),
    ...(decision.forbidden === true && { forbidden: true }),
    ...(typeof ticket === "string" && { ticket }),
  };
}

export function parseAcquired(body: unknown): Turn | Denied | Failed {
  const outcome = parseOutcome(body);
  if (outcome.kind !== "admitted") {
    return outcome;
  }
  const { receipt } = outcome;
  const { duplicate } = Object(body).decision;
  return receipt === undefined
    ? createFailure("server", "the response has no receipt")
    : { ...outcome, receipt, ...(typeof duplicate === "boolean" && { duplicate }) };
}

export function parseSettled(body: unknown): Settled {
  const found = isObject(body) ? body.found : undefined;
  if (typeof found !== "boolean") {
    return createFailure("server", "the response has no result of the settlement");
  }
  return { kind: "settled", isFound: found };
}

const readWarning = (body: unknown): { readonly warning?: string } =>
  isObject(body) && typeof body.warning === "string" ? { warning: body.warning } : {};

export const parseDone = (body: unknown): Done => ({ kind: "done", ...readWarning(body) });

export const parseBlocked = (body: unknown): Blocked => ({
  kind: "done",
  ...(isObject(body) && body.keptLongerBan === true && { keptLongerBan: true }),
  ...readWarning(body),
});

export function parseUnbanned(body: unknown): Unbanned {
  const found = isObject(body) ? body.found : undefined;
  return typeof found === "boolean"
    ? { kind: "done", found, ...readWarning(body) }
    : createFailure("server", "the response has no result of the unban");
}

export function parseForgotten(body: unknown): Forgotten {
  const complete = isObject(body) ? body.complete : undefined;
  return typeof complete === "boolean"
    ? { kind: "done", complete }
    : createFailure("server", "the response has no result of the erasure");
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
    ...readWarning(decision),
    ...(typeof account === "string" && { account }),
  };
}

/** JSON has `null` in place of the `Infinity` of an unlimited quota. */
function restoreInfinity(quota: Json): Json {
  if (quota.unlimited !== true) {
    return quota;
  }
  const remaining = quota.remaining === null ? Number.POSITIVE_INFINITY : quota.remaining;
  return { ...quota, limit: Number.POSITIVE_INFINITY, remaining };
}

function readQuotas(quota: unknown): readonly Quota[] {
  if (!isObject(quota) || typeof quota.rule !== "string") {
    return [];
  }
  const restored = restoreInfinity(quota);
  const [limit, remaining, reset] = [restored.limit, restored.remaining, quota.reset].map(asNumber);
  if (limit === undefined || remaining === undefined || reset === undefined) {
    return [];
  }
  return [{ rule: quota.rule, limit, remaining, ...readOptionalAmounts(quota), reset }];
}

const readOptionalAmounts = ({
  used,
  credits,
  unlimited,
}: Json): Pick<Quota, "used" | "credits" | "unlimited"> => ({
  ...(unlimited === true && { unlimited }),
  ...(typeof used === "number" && { used }),
  ...(typeof credits === "number" && { credits }),
});

export function parseUsage(body: unknown): Usage {
  const { usage, differs, pending, incomplete, anchor, cursor } = isObject(body) ? body : {};
  if (!Array.isArray(usage) || !usage.every(isUsed)) {
    return createFailure("server", "the response has no usage report");
  }
  const rows = usage.map(({ key, hash, from, allowed, rejected, refunded, prepaid, overage, billable }) => ({
    key,
    ...(typeof hash === "string" && { hash }),
    from,
    allowed,
    rejected,
    ...(typeof billable === "number" && ({ refunded, prepaid, overage, billable } as Partial<Used>)),
  }));
  return {
    kind: "usage",
    usage: rows,
    differs: Array.isArray(differs) ? differs.map(String) : null,
    ...(typeof pending === "number" && { pending }),
    ...(typeof incomplete === "string" && { incomplete }),
    ...(typeof anchor === "string" && { anchor }),
    ...((typeof cursor === "string" || cursor === null) && { cursor }),
  };
}

const isUsed = (value: unknown): value is Used =>
  isObject(value) &&
  [value.key, value.from].every((value) => typeof value === "string") &&
  [value.allowed, value.rejected].every((value) => typeof value === "number");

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
