/**
 * The operations that take one request, which is the same over HTTP and in the service binding. Each function parses that
 * request, calls `worker/operations/`, and converts the outcome. `routes.ts` serves it as `operations.ts` declares.
 */

import type * as v from "valibot";
import { quote } from "../../shared/quote.ts";
import { ceilCost, roundCost } from "../../shared/rules/costs/cost.ts";
import { BadRequest } from "../../worker/engine/errors.ts";
import { type AdjustmentInput, adjust } from "../../worker/operations/adjustments/adjustments.ts";
import { charge } from "../../worker/operations/adjustments/charge.ts";
import { resolveAnchor } from "../../worker/operations/anchor.ts";
import type { Call } from "../../worker/operations/call.ts";
import { Counter } from "../../worker/operations/counter.ts";
import { limit, peek } from "../../worker/operations/operations.ts";
import { type CallOutcome, describeAdjustment } from "../../worker/operations/outcome.ts";
import { decideOrDrain } from "../../worker/operations/overflow.ts";
import { describeTopUpAmounts, isTopUpAmount } from "../../worker/operations/request-bounds.ts";
import { requireUsage } from "../../worker/operations/reservation-usage.ts";
import { reserve, settle } from "../../worker/operations/reservations.ts";
import { reserveAll } from "../../worker/operations/reserve-all.ts";
import { parseBindingOptions } from "../../worker/remote/binding-options.ts";
import { convertValues } from "../../worker/remote/binding-values.ts";
import { toDecision } from "../../worker/remote/decision.ts";
import {
  parseAcquireRequest,
  parseAcquireTogether,
  parseCountedRequest,
  parseLimitRequest,
  parseSettlement,
} from "../../worker/remote/limit-request.ts";
import { parseInput } from "../../worker/remote/parse-input.ts";
import type { BindingOptions, LimitRequest } from "../../worker/remote/request-types.ts";
import type { AdjustmentDecision, LimitDecision, SettlementResult } from "../../worker/remote/results.ts";
import { warnIfDisplayed } from "./displayed-keys.ts";
import type { LimiterApi } from "./limiter-api.ts";
import { OPERATIONS, type Operation, type OperationName } from "./operations.ts";

type CallFunction = (api: LimiterApi, input: unknown) => unknown;

export const CALLS = {
  async limit(api, input): Promise<LimitDecision> {
    const requests = parseCountedRequest(input, api.isBinding);
    const first = requests[0] as LimitRequest;
    const { holdMs } = first;
    if (holdMs !== undefined) {
      return toCountedDecision(api, requests, await reserve(api.scope, toCall(api, first), { holdMs }));
    }
    return toCountedDecision(api, requests, await limit(api.scope, toCalls(api, requests)));
  },

  async peek(api, input): Promise<LimitDecision> {
    const requests = parseLimitRequest(input, false, api.isBinding);
    return toCountedDecision(api, requests, await peek(api.scope, toCalls(api, requests, true)));
  },

  async acquire(api, input): Promise<LimitDecision> {
    const together = parseAcquireTogether(input, api.isBinding);
    if (together !== undefined) {
      const { all } = together;
      return toCountedDecision(api, all, await reserveAll(api.scope, toCalls(api, all), together));
    }
    const request = parseAcquireRequest(input, api.isBinding);
    return toCountedDecision(api, [request], await reserve(api.scope, toCall(api, request), request));
  },

  async settle({ scope }, input): Promise<SettlementResult> {
    const settling = parseSettlement(input).map(({ receipt, cost }) =>
      settle(scope, receipt, cost && ceilCost(cost)),
    );
    return { found: (await Promise.all(settling)).includes(true) };
  },

  async charge(api, input): Promise<AdjustmentDecision> {
    // Only the service binding accepts a limit.
    const { limit, ...fields } = api.isBinding ? { ...(input as BindingOptions) } : {};
    const { idempotencyKey, ...request } = parseBody(api, OPERATIONS.charge, api.isBinding ? fields : input);

    const call = applyOptions(api, { ...request, limit });
    return toAdjustmentDecision(await charge(api.scope, call, idempotencyKey));
  },

  async topUp(api, input): Promise<AdjustmentDecision> {
    const carryOver = Object(input).carryOver === true;
    const amount = describeTopUpAmounts(carryOver);
    const expected = { ...OPERATIONS.topUp.expected, amount };
    const request = parseBody(api, { ...OPERATIONS.topUp, expected }, input);
    if (!isTopUpAmount(request.amount, carryOver)) {
      throw new BadRequest(`amount: expected ${amount}, got ${quote(request.amount)}`);
    }

    return runAdjustment(api, { ...request, type: "top-up", byHash: request.by === "hash" });
  },

  async setCount(api, input): Promise<AdjustmentDecision> {
    const { count, ...request } = parseBody(api, OPERATIONS.setCount, input);
    return runAdjustment(api, { ...request, type: "set-count", amount: count });
  },

  async refund(api, input): Promise<AdjustmentDecision> {
    const { cost, ...request } = parseBody(api, OPERATIONS.refund, input);
    const amount = ceilCost(cost ?? 1);
    return runAdjustment(api, { ...request, type: "refund", amount, isDefaultAmount: cost === undefined });
  },

  record(api, input): { readonly recorded: true; readonly warning?: string } {
    const { rule, key, amount, anchor } = parseBody(api, OPERATIONS.record, input);
    const handle = api.rules.getUsageRule(rule);
    const counter = new Counter(handle, {
      key,
      cost: roundCost(amount),
      calendar: resolveAnchor(handle.rule, anchor),
    });

    requireUsage(handle);
    counter.recordUsage(api.scope.background);
    return { recorded: true, ...warnIfDisplayed(api.rules, [{ rule, key }]) };
  },
} satisfies Partial<Record<OperationName, CallFunction>>;

/** Validates a request against its operation's schema. The service binding also accepts the values of the limiter's methods. */
export function parseBody<Body extends NonNullable<Operation["body"]>>(
  { isBinding }: LimiterApi,
  { body, expected }: Operation & { readonly body: Body },
  input: unknown,
): v.InferOutput<Body> {
  return parseInput<Body>(body, isBinding ? convertValues(input as object) : input, expected);
}

/** The API lists quotas in the order of the Worker's rules. */
function toCalls(api: LimiterApi, requests: readonly LimitRequest[], isPeek?: boolean): readonly Call[] {
  const { rules } = api;
  const getIndex = ({ rule }: Call): number => rules.handles.indexOf(rules.listByName(rule)[0]);
  return requests.map((request) => toCall(api, request, isPeek)).sort((a, b) => getIndex(a) - getIndex(b));
}

function toCall(api: LimiterApi, request: LimitRequest, isPeek = false): Call {
  const { baseRuleName } = api.rules.listByName(request.rule)[0].rule;
  // The limiter's methods apply the rule's ban to its windows, and their receipts name the window.
  if (baseRuleName !== undefined) {
    throw new BadRequest(
      `rule: expected ${quote(baseRuleName)}, got ${quote(request.rule)}. Only the limiter's methods count under another window`,
    );
  }
  return {
    ...applyOptions(api, request),
    // A counting call that could have passed a limit gets the rule's, as in code.
    ...(api.isBinding && !isPeek && { ignoresLastLimit: true }),
    cost: request.cost && ceilCost(request.cost),
    overflow: request.drain ? decideOrDrain : undefined,
  };
}

function applyOptions({ rules }: LimiterApi, { limit, ip, ...request }: LimitRequest & BindingOptions): Call {
  const [{ rule }] = rules.listByName(request.rule);
  return { ...request, ...parseBindingOptions(rule, { limit, ip }) };
}

async function runAdjustment(
  { scope }: LimiterApi,
  { rule, key, plan, anchor, who, byHash = false, ...adjustment }: Call & AdjustmentInput,
): Promise<AdjustmentDecision> {
  return toAdjustmentDecision(await adjust(scope, { rule, key, plan, anchor, who, byHash }, adjustment));
}

const toCountedDecision = (
  api: LimiterApi,
  requests: readonly Call[],
  outcome: CallOutcome,
): LimitDecision => ({
  ...api.toDecision(outcome),
  ...warnIfDisplayed(api.rules, requests),
});

const toAdjustmentDecision = (outcome: CallOutcome): AdjustmentDecision => ({
  ...toDecision(outcome),
  ...describeAdjustment(outcome),
});
