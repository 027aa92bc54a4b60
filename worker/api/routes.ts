/**
 * The calls of the HTTP API. A handler returns what is answered as JSON, or a response, and throws `BadRequest` or `Unavailable`: `api.ts`
 * makes answers of them.
 */
import type { IRequest, IttyRouterType } from "itty-router";
import { IttyRouter } from "itty-router/IttyRouter";
import type { Env } from "../../coordinator/env.ts";
import type { Region } from "../../shared/places/region.ts";
import { quote } from "../../shared/quote.ts";
import type { ChangedTogether } from "../../shared/telemetry/live.ts";
import type { Configured } from "../config.ts";
import type { Background } from "../owners/courier.ts";
import { accuracyOf } from "./accuracy.ts";
import type { LimitDecision } from "./answers.ts";
import type { ByName } from "./by-name.ts";
import { logged, told, write } from "./change-log.ts";
import { describeDeployment } from "./details.ts";
import { toUnavailable } from "./faults.ts";
import { history } from "./history.ts";
import { jsonOf } from "./json-body.ts";
import {
  BadRequest,
  type Chosen,
  readBatch,
  readClient,
  readKey,
  readOrder,
  readPerson,
  readTogether,
} from "./limit-request.ts";
import { live } from "./live.ts";
import { metrics } from "./metrics.ts";
import { changeRule, changesInForce } from "./rule-change.ts";
import { csvOf } from "./usage.ts";

/** A call of the API, once its token is known: everything that a handler works with. */
export interface ApiCall {
  readonly byName: ByName;
  readonly config: Configured;
  /** The token's name. */
  readonly by: string;
  readonly mayChange: boolean;
  readonly pop: string;
  readonly region: Region;
  readonly env: Env;
  readonly background: Background;
}

type ApiHandler = (request: IRequest, call: ApiCall) => unknown;

/** Calls that change nothing. They are posted because they name a client, and URLs stand in logs. */
export const ONLY_LOOKS: RegExp = /^\/v1\/(live|find|inspect|peek|usage)$/;

export const router: IttyRouterType<IRequest, [ApiCall], unknown> = IttyRouter<
  IRequest,
  [ApiCall],
  unknown
>();
/** All paths, to be told to a caller who has the token and asks for another one. */
export const known: string[] = [];
const on = (method: "get" | "post" | "put" | "delete", path: string, handler: ApiHandler): void => {
  router[method](path, handler);
  known.push(`${method.toUpperCase()} ${path.replace("+", "")}`);
};

on("get", "/healthz", (_, { byName, pop }) => ({ ok: true, pop, rules: byName.rules.summaries().length }));
on("get", "/metrics", async (_, call) => {
  const changes = changesInForce(call);
  return metrics(call.env, await accuracyOf(call.env, call.byName.rules.summaries()), changes);
});
on("get", "/v1/live", ({ query }, call) => live(call, chosen(query)));
on("get", "/v1/history", ({ query }, { env }) => history(env, query));
on("get", "/v1/rules", async ({ query }, call) => ({
  rules: call.byName.rules.summaries(),
  changes: await changesInForce(call),
  ...(query.details !== undefined && { details: await describeDeployment(call.env, call.config) }),
}));
on("post", "/v1/rules/:rule", async (request, call) =>
  changeRule(named(request).rule, await jsonOf(request), call),
);
on("get", "/v1/claims", async ({ query: { rule } }, { byName }) => {
  if (Array.isArray(rule))
    throw new BadRequest(`the query, "rule": found ${quote(rule)}; allowed is the name of a rule, or none`);
  return { claims: await byName.claims(rule) };
});
on("post", "/v1/limit", async (request, { byName }) =>
  each(await jsonOf(request), (one) => byName.requests.limit(one)),
);
on("post", "/v1/peek", async (request, { byName }) =>
  each(await jsonOf(request), (one) => byName.requests.peek(one)),
);

on("post", "/v1/acquire", async (request, { byName }) => ({
  decision: await byName.requests.acquire(await jsonOf(request)),
}));
on("post", "/v1/settle", async (request, { byName }) => byName.requests.settle(await jsonOf(request)));

const usage = async (asked: Readonly<Record<string, unknown>>, { byName }: ApiCall): Promise<unknown> => {
  const { rule, key, format, ...query } = asked;
  if (typeof rule !== "string" || (key !== undefined && typeof key !== "string"))
    throw new BadRequest('the query: found no "rule", or several; allowed is one, and one "key" or none');
  const report = await byName.usage(rule, key, query);
  if (format !== "csv") return report;
  return new Response(csvOf(report), {
    headers: {
      "Content-Type": "text/csv; charset=utf-8",
      "Content-Disposition": 'attachment; filename="usage.csv"',
    },
  });
};
on("get", "/v1/usage", ({ query }, call) => usage(query, call));
// A key may be a secret.
on("post", "/v1/usage", async (request, call) => usage(tableOf(await jsonOf(request)), call));
on("post", "/v1/record", async (request, { byName }) => {
  byName.record(await jsonOf(request));
  return { recorded: true };
});

/** Looks at one client, or changes something. @param order the rest of the call, such as `{ seconds }` */
type ClientAction = (client: Chosen, order: unknown, call: ApiCall) => Promise<unknown>;

const inspect: ClientAction = async ({ rule, key, byHash }, _, { byName }) => ({
  rule,
  accounts: await byName.accounts.inspect(rule, key, byHash),
});
/** Changes what is known of a client, and says so in the log. */
const changing =
  (what: "reset" | "block" | "unblock" | "override"): ClientAction =>
  async ({ rule, key, byHash, who }, order, { byName, by }) => {
    const accounts = await logged(
      () => ({
        ...{ by, ...(who && { who }), what },
        ...(what === "override" && order === null ? { limit: null } : told(order)),
        ...{ rule, key: byName.accounts.hashOf(rule, key, byHash) },
      }),
      () =>
        what === "block" || what === "override"
          ? byName.accounts[what](rule, key, order, byHash)
          : byName.accounts[what](rule, key, byHash),
      (done, shown) => byName.hubs.tell(done, shown),
    );
    const found = accounts.filter((account) => account.found !== undefined);
    return { rule, ...(found.length > 0 && { found: found.some((account) => account.found) }), accounts };
  };
const reset: ClientAction = changing("reset");
const block: ClientAction = changing("block");
const unblock: ClientAction = changing("unblock");
/** Its order is `null` to take the override back. */
const override: ClientAction = changing("override");

// A key may be a session or a token, and URLs stand in logs: the body says who is meant.
on("post", "/v1/live", async (request, call) => live(call, readClient(await jsonOf(request))));
on("post", "/v1/find", async (request, { byName }) => {
  const { key } = ((await jsonOf(request)) ?? {}) as { readonly key?: unknown };
  return { found: await byName.people.find(readKey(key)) };
});
on("post", "/v1/forget", async (request, { byName, by }) => {
  const { key, who } = readPerson(await jsonOf(request));
  // The log is not to name whom it forgets.
  const line = { event: "audit", at: new Date().toISOString(), by, who, what: "forget" };
  const ended = (outcome: "done" | "partial" | "unknown"): void =>
    console.log(JSON.stringify({ ...line, outcome }));
  try {
    const erasure = await byName.people.forget(key);
    ended(erasure.complete ? "done" : "partial");
    return erasure;
  } catch (error) {
    // Some objects may have forgotten it.
    if (!(error instanceof BadRequest)) ended("unknown");
    throw error;
  }
});
for (const [what, action] of Object.entries({ inspect, reset, unblock }))
  on("post", `/v1/${what}`, async (request, call) =>
    action(readClient(await jsonOf(request)), undefined, call),
  );
on("post", "/v1/block", async (request, call) => {
  const { client, order } = readOrder(await jsonOf(request));
  return block(client, order, call);
});
on("post", "/v1/override", async (request, call) => {
  const { client, order } = readOrder(await jsonOf(request));
  const isBack = order.limit === null && order.seconds === undefined;
  return override(client, isBack ? null : order, call);
});

on("post", "/v1/together", async (request, { byName, by }): Promise<ChangedTogether> => {
  const { keys, common, ...order } = readTogether(await jsonOf(request));
  const { what, rule, seconds } = order;
  const ended = await Promise.allSettled(
    keys.map((key) =>
      what === "block"
        ? byName.accounts.block(rule, key, { seconds }, true)
        : byName.accounts.unblock(rule, key, true),
    ),
  );
  const failed = ended.filter((one) => one.status === "rejected");
  // An order that is wrong for one client is wrong for all.
  if (failed[0]?.reason instanceof BadRequest) throw failed[0].reason;
  const done = { ...order, by, key: JSON.stringify(common), clients: keys.length - failed.length };
  write(done, failed.length === 0 ? "done" : "unknown");
  byName.hubs.tell(done);
  return { reached: done.clients, failed: failed.length };
});

// The same with the client in the path, as the first release had it.
const onPath = (method: "get" | "put" | "delete", what: string, action: ClientAction): void =>
  on(method, `/v1/${what}/:rule/:key+`, async (request, call) => {
    const order = method === "put" ? await jsonOf(request) : null;
    return action(named(request), order, call);
  });
onPath("get", "keys", inspect);
onPath("delete", "keys", reset);
onPath("put", "blocks", block);
onPath("delete", "blocks", unblock);
onPath("put", "overrides", (client, order, call) => override(client, order ?? undefined, call));
onPath("delete", "overrides", override);

/** Rule and key in a path. A key may have slashes in it, escaped or not. */
function named({ params, query }: IRequest): Chosen {
  const decoded = (text: string | undefined): string => {
    try {
      return decodeURIComponent(text ?? "");
    } catch {
      throw new BadRequest(
        "the path: found an escape that is no UTF-8; allowed is a key as encodeURIComponent writes it",
      );
    }
  };
  return { rule: decoded(params.rule), key: decoded(params.key), byHash: isByHash(query) };
}

type Query = IRequest["query"];

function isByHash({ by }: Query): boolean {
  if (by === undefined || by === "hash") return by === "hash";
  throw new BadRequest(`the query, "by": found ${quote(by)}; allowed is "hash", or none`);
}

/** The client that a live page looks at, if it says one. */
function chosen(query: Query): Chosen | undefined {
  const { rule, key } = query;
  if (rule === undefined && key === undefined) return undefined;
  if (typeof rule === "string" && typeof key === "string") return { rule, key, byHash: isByHash(query) };
  throw new BadRequest(
    'the query: found "rule" or "key", alone or twice; allowed is one of each, or neither',
  );
}

/** One answer for one request, and a list for a batch, in which what could not be done stands in its place. */
async function each(input: unknown, act: (request: unknown) => Promise<LimitDecision>): Promise<unknown> {
  const requests = readBatch(input);
  if (requests === undefined) return { decision: await act(input) };
  const decisions = requests.map((request) =>
    act(request).catch((error: unknown) => {
      if (error instanceof BadRequest) return { error: { code: error.code, message: error.message } };
      // Failing the whole batch would hide that its other requests were counted.
      const { code, message, repeatable } = toUnavailable(error);
      return { error: { code, message, ...(!repeatable && { repeatable }) } };
    }),
  );
  return { decisions: await Promise.all(decisions) };
}

const tableOf = (body: unknown): Readonly<Record<string, unknown>> =>
  typeof body === "object" && body !== null ? { ...body } : {};
