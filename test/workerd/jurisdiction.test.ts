/** With `JURISDICTION`, neither the Worker nor a Durable Object addresses an object outside that jurisdiction. */

import { env } from "cloudflare:workers";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { resolveNamespaces } from "../../coordinator/objects.ts";
import { toEpochHour } from "../../plugins/usage/logic/parts.ts";
import { UsageRelay } from "../../plugins/usage/usage-relay.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { epochMs } from "../../shared/time.ts";
import { getStatuses } from "./black-box.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

type GetByName = (name: string, options?: { readonly locationHint?: string }) => unknown;

/** All namespaces share this prototype, including those inside Durable Objects. */
const prototype = Object.getPrototypeOf(env.KEY_OWNER) as Record<string, (...args: unknown[]) => unknown>;
const METHODS = ["get", "getByName", "newUniqueId"] as const;

let inside: string[] = [];
let outside: string[] = [];
let hints: (string | undefined)[] = [];
beforeEach(() => {
  [inside, outside, hints] = [[], [], []];
  const getByName = prototype.getByName as GetByName;
  for (const method of METHODS) {
    const real = prototype[method] as (...args: unknown[]) => unknown;
    vi.spyOn(prototype, method).mockImplementation(function (this: unknown, ...args) {
      outside.push(String(args[0]));
      return Reflect.apply(real, this, args);
    });
  }
  // The local runtime does not implement jurisdictions.
  vi.spyOn(prototype, "jurisdiction").mockImplementation(function (this: unknown, where) {
    const getInside: GetByName = (name, options) => {
      inside.push(`${where} ${name}`);
      // The Worker of an earlier test may still deliver usage.
      if (where === (env as { JURISDICTION?: string }).JURISDICTION) {
        hints.push(options?.locationHint);
      }
      return Reflect.apply(getByName, this, [name, options]);
    };
    return { getByName: getInside, idFromName: env.KEY_OWNER.idFromName.bind(this) };
  });
});
afterEach(() => {
  vi.restoreAllMocks();
  Object.assign(env, { JURISDICTION: undefined });
});

const ADMIN_TOKEN = "correct horse battery staple";
const headers = { Authorization: `Bearer ${ADMIN_TOKEN}` };
const RULES = { api: createRule({ threshold: 1, usage: true }) };

it.each([
  ["eu", ["weur", "eeur"]],
  ["us", ["wnam", "enam"]],
])(
  "every object is in the jurisdiction %s, with a location hint inside it",
  async (JURISDICTION, regions) => {
    Object.assign(env, { JURISDICTION });
    const worker = await freshWorker({ JURISDICTION, ADMIN_TOKEN, RULES });
    // Enough requests for a claim and a block, which the owner announces to the hubs.
    for (let times = 0; times < 8; times += 1) {
      await worker.fetch("/");
    }
    const call = async (path: string, body?: object): Promise<number> => {
      const init = body === undefined ? { headers } : { headers, method: "POST", body: JSON.stringify(body) };
      const { status } = await worker.fetch(`/_onecount${path}`, init);
      return status;
    };
    const client = { rule: "api", key: "203.0.113.9" };
    const statuses = [
      await call("/metrics"),
      await call("/v1/claims"),
      await call("/v1/history?from=0"),
      await call("/v1/usage?rule=api"),
      await call("/v1/inspect", client),
      await call("/v1/block", { ...client, seconds: 60 }),
      await call("/v1/forget", { rule: "*", key: client.key }),
    ];
    expect(statuses).toEqual(statuses.map(() => 200));
    // Objects also call each other: a hub calls both collectors, and each collector calls the other.
    const objects = resolveNamespaces(env, undefined) as typeof env;
    const hour = toEpochHour(epochMs(Date.now()));
    const parts = [{ source: "isolate", seq: 1, hour, rows: [["a", 1, 0]] as const }];
    await new Promise<unknown>((resolve) => {
      new UsageRelay(objects).enqueue({ rule: JURISDICTION, parts }, resolve);
    });
    const expected = [...REGIONS, "accuracy:", `usage:a:${JURISDICTION}`, `usage:b:${JURISDICTION}`];
    await vi.waitFor(() => {
      for (const name of expected) {
        expect(
          inside.some((call) => call.startsWith(`${JURISDICTION} ${name}`)),
          name,
        ).toBe(true);
      }
    });
    // The client's owner.
    expect(inside).toContainEqual(expect.stringMatching(/ [0-9a-f]{16}\.[0-9a-f]{32}$/));
    expect(outside).toEqual([]);
    expect(new Set(hints)).toEqual(new Set([undefined, ...regions]));
  },
);

it("limiting works in a local runtime, which does not implement jurisdictions", async () => {
  vi.restoreAllMocks();
  const worker = await freshWorker({ JURISDICTION: "eu", RULES });
  expect(await getStatuses(worker, 6)).toEqual([200, 200, 200, 200, 200, 429]);
});

it.each(["EU", "", "de"])(
  "with the invalid value %o, the isolate counts alone, no object is called, and the error lists the valid values",
  async (JURISDICTION) => {
    const worker = await freshWorker({ JURISDICTION, ADMIN_TOKEN, RULES });
    const statuses = new Set<number>();
    for (let times = 0; times < 8; times += 1) {
      statuses.add((await worker.fetch("/")).status);
    }
    expect([...statuses]).toEqual([200, 429]);
    const response = await worker.fetch("/_onecount/v1/rules", { headers });
    expect(response.status).toBe(503);
    const { detail } = await response.json<{ detail: string }>();
    expect(detail).toBe(
      `JURISDICTION: expected one of eu, us, fedramp, fedramp-high, got ${JSON.stringify(JURISDICTION)}`,
    );
    const guess = { headers: { Authorization: "Bearer wrong" } };
    expect((await worker.fetch("/_onecount/v1/rules", guess)).status).toBe(404);
    expect([inside, outside]).toEqual([[], []]);
  },
);
