/** What each kind of token may do in the HTTP API. */
import { describe, expect, it } from "vitest";
import { api } from "../../plugins/api/isolate.ts";
import { router } from "../../plugins/api/routes.ts";
import { createLimiter } from "../../presets/core.ts";
import document from "../../schema/openapi.json";
import { captureLog, serializeResponse } from "./black-box.ts";
import { createApiClient } from "./fresh-api.ts";
import { freshApp, getFetch } from "./fresh-app.ts";
import { createRule, type FreshWorker, freshWorker } from "./fresh-worker.ts";

const KINDS = ["ADMIN_TOKEN", "VIEW_TOKEN", "COUNT_TOKEN"] as const;
const [ADMIN, VIEW, COUNT] = KINDS;
const NAMES = KINDS.flatMap((kind) => [kind, `${kind}_NEXT`]);
const getToken = (name: string): string => `the secret ${name} of this test`;
const TOKENS = Object.fromEntries(NAMES.map((name) => [name, getToken(name)]));

const exact = { threshold: 1, usage: true };
const RULES = { mail: createRule({ ...exact, limit: 100 }), login: createRule({ ...exact }) };
const createWorker = (overrides: object = {}) =>
  freshWorker({ RULES, ...TOKENS, KEY_SECRET_PREVIOUS: "the previous secret", ...overrides });

type Caller = Pick<FreshWorker, "fetch">;

function send(worker: Caller, name: string | undefined, route: string, body?: object): Promise<Response> {
  const [method = "", path = ""] = route.replace("{rule}", "mail").split(" ");
  const headers: Record<string, string> =
    name === undefined ? {} : { Authorization: `Bearer ${getToken(name)}` };
  return worker.fetch(`/_onecount${path}`, { method, headers, ...(body && { body: JSON.stringify(body) }) });
}

/** Returns `200`, or the status and the code of an error. */
async function getOutcome(...args: Parameters<typeof send>): Promise<string> {
  const response = await send(...args);
  if (!response.ok) {
    return `${response.status} ${(await response.json<{ code: string }>()).code}`;
  }
  await response.body?.cancel();
  return "200";
}

const ann = { rule: "mail", key: "ann" };
const login = { rule: "login", key: "ann" };
const hash = "0".repeat(32);
const FORBIDDEN = "403 forbidden";

/** Not generated, so that a changed permission must be confirmed here. */
const TABLE: readonly [route: string, permitted: readonly string[], body?: object][] = [
  ["GET /healthz", KINDS],
  ["GET /v1/openapi.json", KINDS],
  ["POST /v1/peek", KINDS, ann],
  ["POST /v1/limit", [ADMIN, COUNT], ann],
  ["POST /v1/acquire", [ADMIN, COUNT], ann],
  ["POST /v1/settle", [ADMIN, COUNT], { receipt: `${"0".repeat(16)}.${hash}.${"1".repeat(16)}` }],
  ["POST /v1/charge", [ADMIN, COUNT], { ...ann, cost: 1 }],
  ["POST /v1/record", [ADMIN, COUNT], { ...ann, amount: 1 }],
  ["GET /metrics", [ADMIN, VIEW]],
  ["GET /v1/live", [ADMIN, VIEW]],
  ["POST /v1/live", [ADMIN, VIEW], ann],
  ["GET /v1/history", [ADMIN, VIEW]],
  ["GET /v1/rules", [ADMIN, VIEW]],
  ["GET /v1/claims", [ADMIN, VIEW]],
  ["GET /v1/usage?rule=mail", [ADMIN, VIEW]],
  ["POST /v1/usage", [ADMIN, VIEW], ann],
  ["POST /v1/find", [ADMIN, VIEW], { key: "ann" }],
  ["POST /v1/status", [ADMIN, VIEW], { clients: [ann] }],
  ["POST /v1/inspect", [ADMIN, VIEW], ann],
  ["POST /v1/rules/{rule}", [ADMIN], { seconds: 0, confirm: true }],
  ["POST /v1/forget", [ADMIN], { rule: "*", key: "ann" }],
  ["GET /v1/blocks", [ADMIN, VIEW]],
  ["GET /v1/overrides", [ADMIN, VIEW]],
  ["GET /v1/credits", [ADMIN, VIEW]],
  ["POST /v1/import", [ADMIN], { overrides: [{ ...ann, limit: 1, until: "forever" }] }],
  ["GET /v1/derived-secret", [ADMIN]],
  ["POST /v1/previous-hashes", [ADMIN, VIEW], { rule: "mail", keys: ["ann"] }],
  ["POST /v1/prune", [ADMIN], { rule: "removed" }],
  ["POST /v1/top-up", [ADMIN], { ...ann, amount: 1 }],
  ["POST /v1/set-count", [ADMIN], { ...ann, count: 1 }],
  ["POST /v1/refund", [ADMIN], ann],
  ["POST /v1/reset", [ADMIN], ann],
  ["POST /v1/block", [ADMIN], { ...ann, seconds: 600 }],
  ["POST /v1/unban", [ADMIN], ann],
  ["POST /v1/unblock", [ADMIN], ann],
  ["POST /v1/override", [ADMIN], { ...ann, limit: 1, seconds: 600 }],
  ["POST /v1/together", [ADMIN], { what: "block", rule: "mail", keys: [hash], common: {}, seconds: 600 }],
];

describe("the routes", () => {
  const tested = Object.fromEntries(
    TABLE.map(([route, permitted]) => [route.replace(/\?.*/, ""), permitted]),
  );
  const documented = Object.fromEntries(
    Object.entries(document.paths).flatMap(([path, methods]) =>
      Object.entries<{ security: object[] }>(methods).map(([method, { security }]) => [
        `${method.toUpperCase()} ${path}`,
        security.flatMap(Object.keys),
      ]),
    ),
  );

  it("of the router are exactly those of the OpenAPI document (else: npm run generate)", () => {
    const routed = router.routes.map(([method, , , path]) => `${method} ${path?.replace(/:(\w+)/g, "{$1}")}`);
    expect(Object.keys(documented).sort()).toEqual(routed.sort());
  });

  it("are all in this table, with the tokens that the document names", () => {
    expect(tested).toEqual(documented);
  });

  it.each(TABLE)("%s accepts only %j and their successors", async (route, permitted, body) => {
    captureLog("log");
    const worker = await createWorker();
    const outcomes = await Promise.all(
      NAMES.map(async (name) => [name, await getOutcome(worker, name, route, body)]),
    );
    expect(outcomes).toEqual(
      NAMES.map((name) => [name, permitted.includes(name.replace("_NEXT", "")) ? "200" : FORBIDDEN]),
    );

    const notFound = await serializeResponse(await send(worker, undefined, "GET /nothing"));
    expect(notFound).toMatch(/^\[404,/);
    for (const name of [undefined, "wrong"]) {
      expect(await serializeResponse(await send(worker, name, route, body))).toBe(notFound);
    }
  });

  it.each(TABLE)(
    "%s applies COUNT_TOKEN_RULES to COUNT_TOKEN and its successor",
    async (route, permitted, body) => {
      const namesRule = body !== undefined && "rule" in body;
      for (const COUNT_TOKEN_RULES of ["mail", "login"]) {
        const worker = await createWorker({ COUNT_TOKEN_RULES });
        const isPermitted = permitted.includes(COUNT) && (!namesRule || COUNT_TOKEN_RULES === "mail");
        for (const name of [COUNT, `${COUNT}_NEXT`]) {
          expect(await getOutcome(worker, name, route, body)).toBe(isPermitted ? "200" : FORBIDDEN);
        }
        if (!isPermitted) {
          expect(worker.ownerCalls()).toBe(0);
        }
      }
    },
  );
});

describe("COUNT_TOKEN", () => {
  const limit = (worker: Caller, body: object, name: string = COUNT) =>
    getOutcome(worker, name, "POST /v1/limit", body);
  const getCount = async (worker: Caller, client: object) =>
    (await (await send(worker, ADMIN, "POST /v1/inspect", client)).json<{ accounts: [{ count: number }] }>())
      .accounts[0].count;

  it("can tell an unknown rule, an unknown route and a missing permission apart", async () => {
    const worker = await createWorker({ COUNT_TOKEN_RULES: ["mail"] });
    expect(await limit(worker, { ...ann, rule: "mial" })).toBe("404 unknown-rule");
    expect(await getOutcome(worker, COUNT, "POST /v1/limits", ann)).toBe("404 unknown-route");
    expect(await limit(worker, login)).toBe(FORBIDDEN);
    expect(await limit(worker, { rule: 5, key: "ann" })).toBe("400 bad-request");
    expect(await limit(worker, login, ADMIN)).toBe("200");
  });

  it("cannot reach another rule through a list", async () => {
    const worker = await createWorker({ COUNT_TOKEN_RULES: ["mail"] });
    expect(await limit(worker, { all: [ann, login] })).toBe(FORBIDDEN);
    expect(await limit(worker, { ...login, all: [ann] })).toBe("400 bad-request");
    const requests = [ann, login, { all: [ann, login] }, { ...login, holdMs: 1_000 }];
    const error = { error: { code: "forbidden" } };
    expect(await (await send(worker, COUNT, "POST /v1/limit", { requests })).json()).toMatchObject({
      decisions: [{ success: true }, error, error, error],
    });
    expect(await Promise.all([getCount(worker, ann), getCount(worker, login)])).toEqual([1, 0]);
  });

  it("settles only the reservations of its rules", async () => {
    const worker = await createWorker({ COUNT_TOKEN_RULES: ["mail"] });
    const reserve = async (client: object) => {
      const response = await send(worker, ADMIN, "POST /v1/acquire", client);
      return {
        receipt: (await response.json<{ decision: { receipt: string } }>()).decision.receipt,
        cost: 3,
      };
    };
    expect(await getOutcome(worker, COUNT, "POST /v1/settle", await reserve(login))).toBe(FORBIDDEN);
    expect(await (await send(worker, COUNT, "POST /v1/settle", await reserve(ann))).json()).toEqual({
      found: true,
    });
  });

  it("cannot lower a counter with a refund", async () => {
    const worker = await createWorker();
    await limit(worker, { ...ann, cost: 5 });
    const refund = { ...ann, cost: -5 };
    expect(await getOutcome(worker, COUNT, "POST /v1/refund", { ...ann, cost: 5 })).toBe(FORBIDDEN);
    expect(await limit(worker, refund)).toBe("400 bad-request");
    expect(await limit(worker, { all: [refund] })).toBe("400 bad-request");
    await limit(worker, { requests: [refund] });
    expect(await getCount(worker, ann)).toBe(5);
  });

  it.each<[unknown, string]>([
    [undefined, "200"],
    [["login", "mail"], "200"],
    ["login, mail", "200"],
    ['["login","mail"]', "200"],
    ["mails", FORBIDDEN],
    ["", FORBIDDEN],
    [[], FORBIDDEN],
    [["mail", 1], FORBIDDEN],
    [{ mail: true }, FORBIDDEN],
    [true, FORBIDDEN],
  ])(
    "with COUNT_TOKEN_RULES = %j gets %s, also without the dashboard",
    async (COUNT_TOKEN_RULES, expected) => {
      captureLog("error");
      const app = freshApp(getFetch(createLimiter({ plugins: [api] }).protect(() => new Response())), {
        RULES: { mail: createRule() },
        ...TOKENS,
        COUNT_TOKEN_RULES,
      });
      expect(await limit(app as Caller, ann)).toBe(expected);
      expect(await limit(await createWorker({ COUNT_TOKEN_RULES }), ann)).toBe(expected);
    },
  );

  it("works with the Node client, which reports a missing permission as unauthorized", async () => {
    const client = createApiClient(await createWorker({ COUNT_TOKEN_RULES: ["mail"] }), getToken(COUNT));
    const refused = { kind: "failed", reason: "unauthorized" };
    expect(await client.limitBatch([ann, login])).toMatchObject([{ kind: "admitted" }, refused]);
    expect(await client.reset("mail", "ann")).toMatchObject(refused);
  });
});

describe("a rotation", () => {
  it.each(KINDS)("of %s always accepts the value that callers have, and ends the old one", async (kind) => {
    const [before, after] = [getToken("before"), getToken("after")];
    const steps = [
      { [kind]: before },
      { [kind]: before, [`${kind}_NEXT`]: after },
      { [kind]: after, [`${kind}_NEXT`]: after },
      { [kind]: after },
    ];
    const accepted = [];
    for (const secrets of steps) {
      const worker = await freshWorker({ RULES, ...secrets });
      accepted.push(
        await Promise.all(
          ["before", "after"].map(async (name) => (await send(worker, name, "GET /healthz")).ok),
        ),
      );
    }
    expect(accepted).toEqual([
      [true, false],
      [true, true],
      [false, true],
      [false, true],
    ]);
  });

  it("reads a successor from the Secrets Store", async () => {
    const worker = await createWorker({ COUNT_TOKEN_NEXT: { get: async () => getToken("stored") } });
    expect(await getOutcome(worker, "stored", "POST /v1/limit", ann)).toBe("200");
    expect(await getOutcome(worker, "stored", "GET /v1/rules")).toBe(FORBIDDEN);
  });

  it("gives the two values different ids in the audit log", async () => {
    const lines = captureLog("log");
    const worker = await createWorker();
    for (const name of [ADMIN, `${ADMIN}_NEXT`]) {
      await send(worker, name, "POST /v1/block", { ...ann, seconds: 600 });
    }
    expect(new Set(lines.filter(({ event }) => event === "audit").map(({ by }) => by)).size).toBe(2);
  });
});

it.each([
  [undefined, "/_onecount", "/_onecount"],
  ["/limits/", "/limits", "/limits"],
  ["", "", "/"],
])("with API_PREFIX = %j, the served document names its own path", async (API_PREFIX, prefix, url) => {
  const headers = { Authorization: `Bearer ${getToken(COUNT)}` };
  const response = await (await createWorker({ API_PREFIX })).fetch(`${prefix}/v1/openapi.json`, { headers });
  expect(await response.json()).toEqual({ ...document, servers: [{ url }] });
});
