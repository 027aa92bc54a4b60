/**
 * The routes of the HTTP API. A handler returns either a Response or a value to send as JSON. It may throw
 * `BadRequest` or `Unavailable`, which `api.ts` turns into error responses.
 */

import type { IRequest, IttyRouterType } from "itty-router";
import { IttyRouter } from "itty-router/IttyRouter";
import type { BulkChangeResult } from "../../shared/protocol/dashboard-stream.ts";
import { quote } from "../../shared/quote.ts";
import {
  BadRequest,
  type ClientSelector,
  parseBatch,
  parseBulkChange,
  parseClientCommand,
  parseClientSelector,
  parseForgetRequest,
  parseKey,
} from "../../worker/calls/limit-request.ts";
import type { LimitDecision } from "../../worker/calls/results.ts";
import { hasPlugin } from "../../worker/plugin-list.ts";
import { fetchAccuracy } from "./accuracy.ts";
import type { ApiCall } from "./api-call.ts";
import { pickLoggedFields, runAudited, writeAuditLog } from "./change-log.ts";
import { describeDeployment } from "./details.ts";
import { toUnavailable } from "./faults.ts";
import { fetchHistory } from "./history.ts";
import { readJsonBody } from "./json-body.ts";
import { openLiveStream } from "./live.ts";
import { buildMetricsResponse } from "./metrics.ts";
import { requirePlugin } from "./required-plugins.ts";
import { changeRule, fetchActiveChanges } from "./rule-change.ts";
import { toCsv } from "./usage.ts";

type ApiHandler = (request: IRequest, call: ApiCall) => unknown;

/** Routes that change nothing. They use POST because they identify a client, and URLs end up in logs. */
export const READ_ONLY_POST_PATHS: RegExp = /^\/v1\/(live|find|inspect|peek|usage)$/;

export const router: IttyRouterType<IRequest, [ApiCall], unknown> = IttyRouter<
  IRequest,
  [ApiCall],
  unknown
>();
/** All routes. They are listed in the 404 that an authenticated caller gets for an unknown path. */
export const knownRoutes: string[] = [];
const addRoute = (method: "get" | "post" | "put" | "delete", path: string, handler: ApiHandler): void => {
  router[method](path, handler);
  knownRoutes.push(`${method.toUpperCase()} ${path.replace("+", "")}`);
};

addRoute("get", "/healthz", (_, { api, pop }) => ({
  ok: true,
  pop,
  rules: api.rules.listSummaries().length,
}));
addRoute("get", "/metrics", async (_, call) => {
  requirePlugin(call, "metrics");
  const changes = fetchActiveChanges(call);
  return buildMetricsResponse(
    call.env,
    hasPlugin(call.config.plugins, "accuracy")
      ? await fetchAccuracy(call.env, call.api.rules.listSummaries())
      : [],
    changes,
  );
});
addRoute("get", "/v1/live", ({ query }, call) => {
  requirePlugin(call, "metrics");
  return openLiveStream(call, parseQuerySelector(query));
});
addRoute("get", "/v1/history", ({ query }, call) => {
  requirePlugin(call, "metrics");
  return fetchHistory(call.env, query);
});
addRoute("get", "/v1/rules", async ({ query }, call) => ({
  rules: call.api.rules.listSummaries(),
  changes: await fetchActiveChanges(call),
  ...(query.details !== undefined && { details: await describeDeployment(call.env, call.config) }),
}));
addRoute("post", "/v1/rules/:rule", async (request, call) =>
  changeRule(parsePathSelector(request).rule, await readJsonBody(request), call),
);
addRoute("get", "/v1/claims", async ({ query: { rule } }, { api }) => {
  if (Array.isArray(rule))
    throw new BadRequest(`the query, "rule": found ${quote(rule)}; allowed is the name of a rule, or none`);
  return { claims: await api.listClaims(rule) };
});
addRoute("post", "/v1/limit", async (request, { api }) =>
  decideOneOrBatch(await readJsonBody(request), (item) => api.requests.limit(item)),
);
addRoute("post", "/v1/peek", async (request, { api }) =>
  decideOneOrBatch(await readJsonBody(request), (item) => api.requests.peek(item)),
);

addRoute("post", "/v1/acquire", async (request, { api }) => ({
  decision: await api.requests.acquire(await readJsonBody(request)),
}));
addRoute("post", "/v1/settle", async (request, { api }) => api.requests.settle(await readJsonBody(request)));

const handleUsage = async (input: Readonly<Record<string, unknown>>, { api }: ApiCall): Promise<unknown> => {
  const { rule, key, format, ...query } = input;
  if (typeof rule !== "string" || (key !== undefined && typeof key !== "string"))
    throw new BadRequest('the query: found no "rule", or several; allowed is one, and one "key" or none');
  const report = await api.getUsage(rule, key, query);
  if (format !== "csv") return report;
  return new Response(toCsv(report), {
    headers: {
      "Content-Type": "text/csv; charset=utf-8",
      "Content-Disposition": 'attachment; filename="usage.csv"',
    },
  });
};
addRoute("get", "/v1/usage", ({ query }, call) => handleUsage(query, call));
// A key may be a secret, so it can be sent in the body instead of the URL.
addRoute("post", "/v1/usage", async (request, call) =>
  handleUsage(asObject(await readJsonBody(request)), call),
);
addRoute("post", "/v1/record", async (request, { api }) => {
  api.recordUsage(await readJsonBody(request));
  return { recorded: true };
});

/**
 * Inspects or changes one client.
 * @param params the remaining fields of the call, such as `{ seconds }`
 */
type ClientAction = (client: ClientSelector, params: unknown, call: ApiCall) => Promise<unknown>;

const inspect: ClientAction = async ({ rule, key, byHash }, _, { api }) => ({
  rule,
  accounts: await api.accounts.inspect(rule, key, byHash),
});
/** Creates an action that changes a client's account and writes the audit log. */
const createChangeAction =
  (what: "reset" | "block" | "unblock" | "override"): ClientAction =>
  async ({ rule, key, byHash, who }, params, { api, by }) => {
    const accounts = await runAudited(
      () => ({
        ...{ by, ...(who && { who }), what },
        ...(what === "override" && params === null ? { limit: null } : pickLoggedFields(params)),
        ...{ rule, key: api.accounts.getHash(rule, key, byHash) },
      }),
      () =>
        what === "block" || what === "override"
          ? api.accounts[what](rule, key, params, byHash)
          : api.accounts[what](rule, key, byHash),
      (change, displayKey) => api.hubs.publishChange(change, displayKey),
    );
    const found = accounts.filter((account) => account.found !== undefined);
    return { rule, ...(found.length > 0 && { found: found.some((account) => account.found) }), accounts };
  };
const reset: ClientAction = createChangeAction("reset");
const block: ClientAction = createChangeAction("block");
const unblock: ClientAction = createChangeAction("unblock");
/** With `null` as its params, it removes the override. */
const override: ClientAction = createChangeAction("override");

// These routes identify the client in the body. A key may be a session ID or a token, and URLs end up in
// logs.
addRoute("post", "/v1/live", async (request, call) => {
  requirePlugin(call, "metrics");
  return openLiveStream(call, parseClientSelector(await readJsonBody(request)));
});
addRoute("post", "/v1/find", async (request, { api }) => {
  const { key } = ((await readJsonBody(request)) ?? {}) as { readonly key?: unknown };
  return { found: await api.clientSearch.find(parseKey(key)) };
});
addRoute("post", "/v1/forget", async (request, { api, by }) => {
  const { key, who } = parseForgetRequest(await readJsonBody(request));
  // The log must not identify the person whose data is erased.
  const line = { event: "audit", at: new Date().toISOString(), by, who, what: "forget" };
  const logOutcome = (outcome: "done" | "partial" | "unknown"): void =>
    console.log(JSON.stringify({ ...line, outcome }));
  try {
    const erasure = await api.clientSearch.forget(key);
    logOutcome(erasure.complete ? "done" : "partial");
    return erasure;
  } catch (error) {
    // Some objects may already have erased their data.
    if (!(error instanceof BadRequest)) logOutcome("unknown");
    throw error;
  }
});
for (const [what, action] of Object.entries({ inspect, reset, unblock }))
  addRoute("post", `/v1/${what}`, async (request, call) =>
    action(parseClientSelector(await readJsonBody(request)), undefined, call),
  );
addRoute("post", "/v1/block", async (request, call) => {
  const { client, order } = parseClientCommand(await readJsonBody(request));
  return block(client, order, call);
});
addRoute("post", "/v1/override", async (request, call) => {
  const { client, order } = parseClientCommand(await readJsonBody(request));
  const isRemoval = order.limit === null && order.seconds === undefined;
  return override(client, isRemoval ? null : order, call);
});

addRoute("post", "/v1/together", async (request, { api, by }): Promise<BulkChangeResult> => {
  const { keys, common, ...change } = parseBulkChange(await readJsonBody(request));
  const { what, rule, seconds } = change;
  const results = await Promise.allSettled(
    keys.map((key) =>
      what === "block"
        ? api.accounts.block(rule, key, { seconds }, true)
        : api.accounts.unblock(rule, key, true),
    ),
  );
  const failed = results.filter((result) => result.status === "rejected");
  // A change that is invalid for one client is invalid for all.
  if (failed[0]?.reason instanceof BadRequest) throw failed[0].reason;
  const auditEntry = { ...change, by, key: JSON.stringify(common), clients: keys.length - failed.length };
  writeAuditLog(auditEntry, failed.length === 0 ? "done" : "unknown");
  api.hubs.publishChange(auditEntry);
  return { reached: auditEntry.clients, failed: failed.length };
});

// The same operations with the client in the path, for compatibility with the first release.
const addClientRoute = (method: "get" | "put" | "delete", what: string, action: ClientAction): void =>
  addRoute(method, `/v1/${what}/:rule/:key+`, async (request, call) => {
    const params = method === "put" ? await readJsonBody(request) : null;
    return action(parsePathSelector(request), params, call);
  });
addClientRoute("get", "keys", inspect);
addClientRoute("delete", "keys", reset);
addClientRoute("put", "blocks", block);
addClientRoute("delete", "blocks", unblock);
addClientRoute("put", "overrides", (client, params, call) => override(client, params ?? undefined, call));
addClientRoute("delete", "overrides", override);

/** Reads the rule and the key from the path. A key may contain slashes, escaped or not. */
function parsePathSelector({ params, query }: IRequest): ClientSelector {
  const decode = (text: string | undefined): string => {
    try {
      return decodeURIComponent(text ?? "");
    } catch {
      throw new BadRequest(
        "the path: found an escape that is no UTF-8; allowed is a key as encodeURIComponent writes it",
      );
    }
  };
  return { rule: decode(params.rule), key: decode(params.key), byHash: isByHash(query) };
}

type Query = IRequest["query"];

function isByHash({ by }: Query): boolean {
  if (by === undefined || by === "hash") return by === "hash";
  throw new BadRequest(`the query, "by": found ${quote(by)}; allowed is "hash", or none`);
}

/** Reads the client that the dashboard has selected from the query, if there is one. */
function parseQuerySelector(query: Query): ClientSelector | undefined {
  const { rule, key } = query;
  if (rule === undefined && key === undefined) return undefined;
  if (typeof rule === "string" && typeof key === "string") return { rule, key, byHash: isByHash(query) };
  throw new BadRequest(
    'the query: found "rule" or "key", alone or twice; allowed is one of each, or neither',
  );
}

/**
 * Returns one decision for a single request, or a list for a batch. In a batch, a failed request has an error
 * in place of its decision.
 */
async function decideOneOrBatch(
  input: unknown,
  decide: (request: unknown) => Promise<LimitDecision>,
): Promise<unknown> {
  const requests = parseBatch(input);
  if (requests === undefined) return { decision: await decide(input) };
  const decisions = requests.map((request) =>
    decide(request).catch((error: unknown) => {
      if (error instanceof BadRequest) return { error: { code: error.code, message: error.message } };
      // Failing the whole batch would hide that its other requests were counted.
      const { code, message, repeatable } = toUnavailable(error);
      return { error: { code, message, ...(!repeatable && { repeatable }) } };
    }),
  );
  return { decisions: await Promise.all(decisions) };
}

const asObject = (body: unknown): Readonly<Record<string, unknown>> =>
  typeof body === "object" && body !== null ? { ...body } : {};
