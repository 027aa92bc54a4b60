/**
 * The handlers of the routes that read a path or a query, or whose response only the HTTP API has. A handler returns either
 * a Response or a value to send as JSON. It may throw `BadRequest`, `Forbidden` or `Unavailable`, which `problems.ts` turns
 * into error responses.
 */

import type { IRequest } from "itty-router";
import type { ListName } from "../../shared/protocol/list-entries.ts";
import { isNetworkHash } from "../../shared/protocol/network-bans.ts";
import { BadRequest } from "../../worker/engine/errors.ts";
import { hasPlugin } from "../../worker/engine/hooks/plugin-list.ts";
import { describeDuration, runAudited, writeAuditLog } from "../../worker/operations/commands/audit.ts";
import type { ClientCall, ClientCommand } from "../../worker/operations/commands/command-results.ts";
import {
  type ClientSelector,
  parseBulkChange,
  parseClientCommand,
  parseClientSelector,
  parseKey,
} from "../../worker/remote/command-request.ts";
import { toDecision } from "../../worker/remote/decision.ts";
import { summarizeRules } from "../../worker/remote/rule-summaries.ts";
import type { ApiCall } from "./api-call.ts";
import { type CALLS, parseBody } from "./calls.ts";
import { listAccounts } from "./clients/accounts-api.ts";
import { parseBanHints } from "./clients/status-schemas.ts";
import { describeDeployment } from "./details.ts";
import { readJsonBody } from "./http/json-body.ts";
import {
  parseClaimsQuery,
  parseHashQuery,
  parseListQuery,
  parseLiveQuery,
  parseUsageQuery,
} from "./http/query-schemas.ts";
import type { BulkChangeResult } from "./logic/dashboard-stream.ts";
import { fetchAccuracy } from "./monitoring/accuracy.ts";
import { fetchHistory } from "./monitoring/history.ts";
import { openLiveStream } from "./monitoring/live.ts";
import { buildMetricsResponse } from "./monitoring/metrics.ts";
import { toCsv } from "./monitoring/usage-csv.ts";
import { loadOpenApi } from "./openapi-embedded.ts";
import { OPERATIONS, type OperationName } from "./operations.ts";
import { requirePlugin } from "./required-plugins.ts";
import { revealDerivedSecret } from "./rotation/derived-secret.ts";
import { changeRule, fetchActiveChanges } from "./rule-change.ts";

export type Handler = (request: IRequest, call: ApiCall) => unknown;

const handleUsage = async (input: Readonly<Record<string, unknown>>, { api }: ApiCall): Promise<unknown> => {
  const { rule, key, format } = parseUsageQuery(input);
  const report = await api.getUsage(rule, key, input);
  if (format !== "csv") {
    return report;
  }
  return new Response(toCsv(report), {
    headers: {
      "Content-Type": "text/csv; charset=utf-8",
      "Content-Disposition": 'attachment; filename="usage.csv"',
    },
  });
};

/**
 * Inspects or changes one client.
 * @param params the remaining fields of the call, such as `{ seconds }`
 */
type ClientAction = (client: ClientCall, params: unknown, call: ApiCall) => Promise<unknown>;

const createAction =
  (kind: ClientCommand["kind"]): ClientAction =>
  async (client, params, { api }) => {
    const outcome = await api.accounts.command(kind, client, params);
    return {
      rule: client.rule,
      found: outcome.found,
      keptLongerBan: outcome.keptLongerBan,
      warning: outcome.warning,
      network: isNetworkHash(outcome.hash) || undefined,
      bannedNetworks: outcome.bannedNetworks,
      siteBans: outcome.siteBans,
      decision: toDecision(outcome),
      accounts: listAccounts(outcome),
      statuses: await api.accounts.listStatuses(outcome, kind === "inspect"),
    };
  };
const inspect = createAction("inspect");
const reset = createAction("reset");
const block = createAction("block");
const unban = createAction("unban");
const unblock = createAction("unblock");
/** With `null` as its params, it removes the override. */
const override = createAction("override");

const selectByBody =
  (action: ClientAction): Handler =>
  async (request, call) =>
    action(parseClientSelector(await readJsonBody(request)), undefined, call);

/** By the value of the parameter `inactive`. */
const SELECTIONS = { false: "active", true: "inactive", lost: "lost" } as const;

const createListHandler =
  (list: ListName): Handler =>
  ({ query }, { api }) => {
    const { inactive, ...options } = parseListQuery(query);
    return api.lists.fetchPage(list, options, SELECTIONS[inactive ?? "false"]);
  };

/** Has a handler for each operation that has no function in `calls.ts`. */
export const HANDLERS: Readonly<Record<Exclude<OperationName, keyof typeof CALLS>, Handler>> = {
  getOpenApi: async (_, { env, prefix }) => ({
    ...(await loadOpenApi(env)),
    servers: [{ url: prefix || "/" }],
  }),
  getHealth: (_, { api, pop }) => ({
    ok: true,
    pop,
    rules: api.rules.all.length,
  }),
  getMetrics: async (_, call) => {
    requirePlugin(call, "metrics");
    const changes = fetchActiveChanges(call);
    const rules = summarizeRules(call.api.rules.all);
    return buildMetricsResponse(
      call.env,
      hasPlugin(call.config.plugins, "accuracy") ? await fetchAccuracy(call.env, rules) : [],
      changes,
      rules,
    );
  },
  streamEvents: ({ query }, call) => {
    requirePlugin(call, "metrics");
    return openLiveStream(call, parseQuerySelector(query));
  },
  getHistory: ({ query }, call) => {
    requirePlugin(call, "metrics");
    return fetchHistory(call.env, query);
  },
  listRules: async ({ query }, call) => ({
    rules: summarizeRules(call.api.rules.all),
    changes: await fetchActiveChanges(call),
    ...(call.api.problems.length > 0 && { problems: call.api.problems }),
    ...(query.details !== undefined && { details: await describeDeployment(call.env, call.config) }),
  }),
  changeRule: async (request, call) => changeRule(decodeRuleName(request), await readJsonBody(request), call),
  listClaims: async ({ query }, { api }) => ({
    claims: await api.listClaims(parseClaimsQuery(query).rule),
  }),

  getUsage: ({ query }, call) => handleUsage(query, call),
  queryUsage: async (request, call) => handleUsage(asObject(await readJsonBody(request)), call),

  streamClient: async (request, call) => {
    requirePlugin(call, "metrics");
    const body = await readJsonBody(request);
    const { bans, ...client } = asObject(body);
    return openLiveStream(call, parseClientSelector(bans === undefined ? body : client), parseBanHints(bans));
  },
  getStatus: async (request, { api }) => api.accounts.fetchStatuses(await readJsonBody(request)),
  find: async (request, { api }) => {
    const { key, rule } = asObject(await readJsonBody(request));
    const onlyRule =
      rule === undefined ? rule : api.rules.listByName(parseClientSelector({ rule, key }).rule)[0].rule.name;
    return { found: await api.clientSearch.find(parseKey(key), onlyRule) };
  },
  forget: async (request, { api }) => api.clientSearch.forget(await readJsonBody(request)),
  inspect: selectByBody(inspect),
  unban: selectByBody(unban),
  unblock: selectByBody(unblock),
  reset: async (request, call) => {
    const { anchor, ...client } = parseBody(call.api, OPERATIONS.reset, await readJsonBody(request));
    return reset({ ...parseClientSelector(client), anchor }, undefined, call);
  },
  block: async (request, call) => {
    const { client, order } = parseClientCommand(await readJsonBody(request));
    return block(client, order, call);
  },
  override: async (request, call) => {
    const { client, order } = parseClientCommand(await readJsonBody(request));
    const isRemoval = order.limit === null && order.seconds === undefined;
    if (isRemoval && order.reason !== undefined) {
      throw new BadRequest("reason: the removal of an override cannot have a reason");
    }
    return override(client, isRemoval ? null : order, call);
  },
  changeClients,

  listBlocks: createListHandler("blocks"),
  listOverrides: createListHandler("overrides"),
  listCredits: ({ query }, { api }) => {
    const { inactive, ...options } = parseListQuery(query);
    return api.lists.fetchCredits(options, SELECTIONS[inactive ?? "false"]);
  },
  importEntries: async (request, { api }) => api.importEntries(await readJsonBody(request)),
  listPreviousHashes: async (request, { api }) => ({
    hashes: api.lists.listPreviousHashes(await readJsonBody(request)),
  }),
  getDerivedSecret: async (_, { env, config }) => ({
    secret: (await revealDerivedSecret(env, config)) ?? null,
  }),
  prune: async (request, { api, by }) => {
    const { rule, who } = parseBody(api, OPERATIONS.prune, await readJsonBody(request));
    return runAudited(
      { by, what: "prune", rule, ...(who && { who }) },
      api.lists.prune(rule),
      ({ removed }) => ({
        clients: removed,
      }),
    );
  },
};

async function changeClients(request: IRequest, { api, by }: ApiCall): Promise<BulkChangeResult> {
  // The reason can be personal data, so the audit log and the history do not get it.
  const { keys, common, seconds, replace, reason, ...named } = parseBulkChange(await readJsonBody(request));
  const change = { ...named, ...describeDuration(seconds), by };
  const { what, rule, who } = change;
  const results = await Promise.allSettled(
    keys.map((key) =>
      api.accounts.commandInBulk(what, { rule, key, who, byHash: true }, { seconds, replace, reason }),
    ),
  );
  const failed = results.filter((result) => result.status === "rejected");
  // A change that is invalid for one client is invalid for all.
  if (failed[0]?.reason instanceof BadRequest) {
    throw failed[0].reason;
  }

  const reached = keys.length - failed.length;
  const keptLongerBans = results.filter((result) => "value" in result && result.value.keptLongerBan).length;
  const kept = keptLongerBans > 0 && { keptLongerBans };
  const entry = { ...change, key: JSON.stringify(common), clients: reached - keptLongerBans };
  writeAuditLog({ ...entry, ...kept }, failed.length === 0 ? "done" : "unknown");
  if (entry.clients > 0) {
    api.hubs.publishChange(entry);
  }
  return { reached, failed: failed.length, ...kept };
}

function decodeRuleName({ params }: IRequest): string {
  try {
    return decodeURIComponent(params.rule ?? "");
  } catch {
    throw new BadRequest(
      "the path is not valid percent-encoded UTF-8; encode the rule with encodeURIComponent",
    );
  }
}

/** Reads the client that the dashboard has selected from the query, if there is one. */
function parseQuerySelector(query: IRequest["query"]): ClientSelector | undefined {
  const { rule, key } = parseLiveQuery(query);
  if (rule === undefined && key === undefined) {
    return undefined;
  }
  if (rule !== undefined && key !== undefined) {
    return { rule, key, byHash: parseHashQuery(query).by === "hash" };
  }
  throw new BadRequest('expected both "rule" and "key", or neither');
}

const asObject = (body: unknown): Readonly<Record<string, unknown>> =>
  typeof body === "object" && body !== null ? { ...body } : {};
