/**
 * Declares each operation of the HTTP API once: its name, route, permission, arguments and result.
 *
 *    operations.ts ─┬─▶ routes.ts            serves each route
 *                   ├─▶ calls.ts             parses the arguments, also for the service binding
 *                   └─▶ npm run generate ──▶ the OpenAPI document, its reference page, and the Node client's routes
 *
 * The generators load this file in Node, so it must not import the engine. The values are marked as internal, because
 * the package's declarations must not need valibot's types.
 */

import * as v from "valibot";
import { EXPECTED_ANCHOR } from "../../shared/isolate/anchor.ts";
import { LIMIT_MAX } from "../../shared/rules/parsing/rule-schema.ts";
import {
  acquireRequestSchema,
  bulkChangeSchema,
  clientSchema,
  forgetRequestSchema,
  limitRequestSchema,
  usageRecordSchema,
} from "../../worker/remote/request-schemas.ts";
import type { Permission } from "./auth/permissions.ts";
import {
  claimsQuerySchema,
  hashQuerySchema,
  historyQuerySchema,
  listParameters,
  liveQuerySchema,
  USAGE_PARAMETERS,
} from "./http/query-schemas.ts";
import { listQuerySchema, previousHashesSchema, pruneSchema } from "./lists/list-schemas.ts";

/** @internal */
export interface Operation {
  /** The method and the path. `:name` is a parameter. */
  readonly route: `${"GET" | "POST"} /${string}`;
  readonly permission: Permission;
  /** The query parameters. The route refuses any other. */
  readonly query?: readonly string[];
  /** The schema of the body. A body that has several forms, or that operations share, has a parser of its own instead. */
  readonly body?: v.GenericSchema & { readonly entries: v.ObjectEntries };
  /** Describes the valid values of fields, for error messages. `parse-input.ts` has the texts of the common fields. */
  readonly expected?: Readonly<Record<string, string>>;
  /** The form in which the route returns the result of its function in `calls.ts`. By default, it is returned as it is. */
  readonly result?: "LimitResult" | "DecisionResult" | "AdjustmentResult";
}

// The fields that an adjustment has in both the service binding and the Node client.

export interface ChargeFields {
  /** The cost of the work. A fraction is rounded up. */
  readonly cost: number;
}

export interface TopUpFields {
  /** The quota to add until the current period ends, or the credits to add. */
  readonly amount: number;
  /**
   * Adds credits instead of quota for the current period. Credits are spent after each period's own quota,
   * and last until they are spent. A negative amount takes credits back.
   */
  readonly carryOver?: boolean | undefined;
  /**
   * With `carryOver`: when the credits expire, as a `Date`, Unix time in milliseconds, or an ISO date. By
   * default they never do.
   */
  readonly expiresAt?: Date | number | string | undefined;
}

export interface SetCountFields {
  /** The quota that the client has used. */
  readonly count: number;
}

export interface RefundFields {
  /**
   * When the cost was charged, as a `Date`, Unix time in milliseconds, or an ISO date. The refund then
   * applies to the period of that charge. By default it applies to the current period.
   */
  readonly chargedAt?: Date | number | string | undefined;
}

const { rule, key, plan, anchor, cost } = limitRequestSchema.entries;
const { by, who } = clientSchema.entries;
const { idempotencyKey } = acquireRequestSchema.entries;
const adjustmentOptions = { plan, anchor, idempotencyKey, who };
const amountFrom = (min: number) =>
  v.pipe(v.number(), v.safeInteger(), v.minValue(min), v.maxValue(LIMIT_MAX));

const listQuery = listParameters(listQuerySchema);

/** @internal */
export const OPERATIONS = {
  getOpenApi: { route: "GET /v1/openapi.json", permission: "any" },
  getHealth: { route: "GET /healthz", permission: "any" },
  getMetrics: { route: "GET /metrics", permission: "view" },
  streamEvents: {
    route: "GET /v1/live",
    permission: "view",
    query: listParameters(liveQuerySchema, hashQuerySchema),
  },
  getHistory: { route: "GET /v1/history", permission: "view", query: listParameters(historyQuerySchema) },
  listRules: { route: "GET /v1/rules", permission: "view", query: ["details"] },
  changeRule: { route: "POST /v1/rules/:rule", permission: "admin" },
  listClaims: { route: "GET /v1/claims", permission: "view", query: listParameters(claimsQuerySchema) },

  limit: { route: "POST /v1/limit", permission: "count", result: "LimitResult" },
  peek: { route: "POST /v1/peek", permission: "any", result: "LimitResult" },
  acquire: { route: "POST /v1/acquire", permission: "count", result: "DecisionResult" },
  settle: { route: "POST /v1/settle", permission: "count" },

  charge: {
    route: "POST /v1/charge",
    permission: "count",
    body: v.strictObject({
      rule,
      key,
      cost: v.pipe(v.number(), v.minValue(0), v.maxValue(LIMIT_MAX)),
      plan,
      anchor,
      idempotencyKey,
    }),
    expected: { cost: `a number from 0 to ${LIMIT_MAX}` },
    result: "AdjustmentResult",
  },
  topUp: {
    route: "POST /v1/top-up",
    permission: "admin",
    body: v.strictObject({
      rule,
      key,
      by,
      amount: amountFrom(-LIMIT_MAX),
      carryOver: v.exactOptional(v.boolean()),
      expiresAt: anchor,
      ...adjustmentOptions,
    }),
    expected: { carryOver: "true or false", expiresAt: EXPECTED_ANCHOR },
    result: "AdjustmentResult",
  },
  setCount: {
    route: "POST /v1/set-count",
    permission: "admin",
    body: v.strictObject({ rule, key, count: amountFrom(0), ...adjustmentOptions }),
    expected: { count: `an integer from 0 to ${LIMIT_MAX}` },
    result: "AdjustmentResult",
  },
  refund: {
    route: "POST /v1/refund",
    permission: "admin",
    body: v.strictObject({ rule, key, cost, chargedAt: anchor, ...adjustmentOptions }),
    expected: { chargedAt: EXPECTED_ANCHOR },
    result: "AdjustmentResult",
  },

  getUsage: { route: "GET /v1/usage", permission: "view", query: USAGE_PARAMETERS },
  queryUsage: { route: "POST /v1/usage", permission: "view" },
  record: { route: "POST /v1/record", permission: "count", body: usageRecordSchema },

  // These routes identify the client in the body. A key may be a session ID or a token, and URLs end up in logs.
  streamClient: { route: "POST /v1/live", permission: "view" },
  getStatus: { route: "POST /v1/status", permission: "view" },
  find: { route: "POST /v1/find", permission: "view" },
  forget: { route: "POST /v1/forget", permission: "admin", body: forgetRequestSchema },
  inspect: { route: "POST /v1/inspect", permission: "view" },
  unban: { route: "POST /v1/unban", permission: "admin" },
  unblock: { route: "POST /v1/unblock", permission: "admin" },
  reset: {
    route: "POST /v1/reset",
    permission: "admin",
    body: v.strictObject({ ...clientSchema.entries, anchor }),
  },
  block: { route: "POST /v1/block", permission: "admin" },
  override: { route: "POST /v1/override", permission: "admin" },
  changeClients: { route: "POST /v1/together", permission: "admin", body: bulkChangeSchema },

  listBlocks: { route: "GET /v1/blocks", permission: "view", query: listQuery },
  listOverrides: { route: "GET /v1/overrides", permission: "view", query: listQuery },
  listCredits: { route: "GET /v1/credits", permission: "view", query: listQuery },
  importEntries: { route: "POST /v1/import", permission: "admin" },
  listPreviousHashes: { route: "POST /v1/previous-hashes", permission: "view", body: previousHashesSchema },
  getDerivedSecret: { route: "GET /v1/derived-secret", permission: "admin" },
  prune: { route: "POST /v1/prune", permission: "admin", body: pruneSchema },
} as const satisfies Record<string, Operation>;

/** @internal */
export type OperationName = keyof typeof OPERATIONS;
