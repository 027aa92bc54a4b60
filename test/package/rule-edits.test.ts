/**
 * In workerd with persistent storage, state survives an edit of every field that does not change how a rule counts, and
 * the rollback of that edit. Each field has its own rules, so that three starts of the Worker test all fields.
 */
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { EXPECTED_VALUES, type Field } from "../unit/shared/rules/expected-values.ts";
import { EDITS, type Table } from "../unit/shared/rules/rule-edits.ts";
import { ADMIN_TOKEN, callAdminApi, DAY_MS, KEY_SECRET, send, TIME_ZONE, WEEK_SECONDS } from "./admin-api.ts";
import { buildConfig, createProject, type DevServer } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const FIELDS = (Object.keys(EXPECTED_VALUES) as Field[]).filter((field) => EDITS[field].resets !== true);
const [COUNTED, BANNED, OVERRIDDEN, REPEATING] = ["192.0.3.1", "192.0.3.2", "192.0.3.3", "192.0.3.4"];

/** A full month would hide the end of a ban, so bans escalate under a second rule with a shorter window. */
const GROUPS = {
  monthly: { window: "month", time_zone: TIME_ZONE },
  escalating: { window: "1d", block_for: ["1s", "7d"] },
} as const;
type Group = keyof typeof GROUPS;

function buildRule(group: Group, field: Field, isEdited: boolean): Table {
  const { given, set } = EDITS[field];
  const window = group === "monthly" && given?.window ? { window: given.window, time_zone: undefined } : {};
  const base = { match: { path: "/api/*" }, limit: 100, lease: 0, deadline: "10s" };
  const rule = { ...base, threshold: 1, ...given, ...GROUPS[group], ...window, ...(isEdited && set) };
  return JSON.parse(JSON.stringify(rule).replaceAll("/api/", `/${field}/`));
}

/** One group of rules is in a file, and one in the code. */
function writeProject(isEdited: boolean): string {
  const buildTable = (group: Group): string =>
    JSON.stringify(
      Object.fromEntries(FIELDS.map((field) => [`${group}-${field}`, buildRule(group, field, isEdited)])),
    );
  return createProject("rule-edits", {
    "wrangler.jsonc": buildConfig("rule-edits", { vars: { ADMIN_TOKEN, KEY_SECRET } }),
    "rules.json": buildTable("monthly"),
    "src/index.ts": `
      import { createLimiter } from "onecount";
      import { api } from "onecount/api";
      import rules from "../rules.json";
      export { KeyOwner } from "onecount";

      const app = { fetch: () => new Response("ok") };
      const cost = (request) => Number(request.headers.get("x-weight") ?? 1);
      const groups = {
        monthly: createLimiter({ rules, plugins: [api] }).protect(app, { cost }),
        escalating: createLimiter({ rules: ${buildTable("escalating")}, plugins: [api] }).protect(app, { cost }),
      };
      export default { fetch: (request, env, ctx) => groups[request.headers.get("x-group")].fetch(request, env, ctx) };`,
  });
}

let worker: DevServer | undefined;
afterAll(() => worker?.stop());

async function deploy(isEdited: boolean): Promise<void> {
  await worker?.stop();
  worker = await startInWorkerd(writeProject(isEdited));
}

const request = (group: Group, field: Field, ip: string, weight = 1): Promise<Response> =>
  send(`${worker?.url}/${field}/x?v=1`, ip, { "x-group": group, "x-app": "1", "x-weight": String(weight) });

async function call(action: string, group: Group, field: Field, key: string, fields: object = {}) {
  const [account] = await callAdminApi(
    `${worker?.url}`,
    action,
    { rule: `${group}-${field}`, key, ...fields },
    { "x-group": group },
  );
  return account;
}

/** Works on eight fields at a time, because a busy machine would not create hundreds of objects within the API's time limit. */
async function mapFields<T>(work: (field: Field) => Promise<T>): Promise<readonly T[]> {
  const results: T[] = [];
  for (let at = 0; at < FIELDS.length; at += 8) {
    results.push(...(await Promise.all(FIELDS.slice(at, at + 8).map(work))));
  }
  return results;
}

/** An owner takes 400 ms to collect a client's count, so several clients are inspected concurrently. */
async function readStates(): Promise<ReadonlyMap<Field, object>> {
  const readState = async (field: Field) => {
    const [counted, banned, overridden, repeating] = await Promise.all([
      ...[COUNTED, BANNED, OVERRIDDEN].map((ip) => call("inspect", "monthly", field, ip)),
      call("inspect", "escalating", field, REPEATING),
    ]);
    const bans = { bannedUntil: banned?.blockedUntil, escalatedUntil: repeating?.blockedUntil };
    return [field, { count: counted?.count, override: overridden?.limit, ...bans }] as const;
  };
  return new Map(await mapFields(readState));
}

let states: ReadonlyMap<Field, object>;

beforeAll(async () => {
  await deploy(false);
  const writeState = async (field: Field): Promise<void> => {
    await request("monthly", field, COUNTED, 60);
    await call("block", "monthly", field, BANNED, { seconds: WEEK_SECONDS });
    await call("override", "monthly", field, OVERRIDDEN, { limit: 700, seconds: WEEK_SECONDS });
  };
  await mapFields(writeState);
  let pending = FIELDS;
  const countPending = async (): Promise<number> => {
    const responses = await Promise.all(pending.map((field) => request("escalating", field, REPEATING, 100)));
    pending = pending.filter((_, at) => Number(responses[at]?.headers.get("retry-after")) < WEEK_SECONDS / 2);
    return pending.length;
  };
  await vi.waitUntil(async () => (await countPending()) === 0, { timeout: 90_000, interval: 500 });
  states = await readStates();
}, 240_000);

it.each(FIELDS)("before the edit of %s, clients have a count, bans and an override", (field) => {
  const inSixDays = expect.toSatisfy((time: number) => time > Date.now() + 6 * DAY_MS);
  expect(states.get(field)).toEqual({
    count: 60,
    bannedUntil: inSixDays,
    override: 700,
    escalatedUntil: inSixDays,
  });
});

describe.each([
  ["the edit", true],
  ["the rollback", false],
])("after %s", (_, isEdited) => {
  let found: ReadonlyMap<Field, object>;
  beforeAll(async () => {
    await deploy(isEdited);
    found = await readStates();
  }, 120_000);

  it.each(FIELDS)("of %s, clients keep their count, bans and override", async (field) => {
    expect(found.get(field)).toEqual(states.get(field));
    const { mode, action } = buildRule("monthly", field, isEdited) as {
      mode?: string;
      action?: { kind: string; status?: number };
    };
    const denied = mode === "shadow" || action?.kind === "tag" ? 200 : (action?.status ?? 429);
    const responses = [
      await request("monthly", field, BANNED),
      await request("escalating", field, REPEATING),
    ];
    expect(responses.map(({ status }) => status)).toEqual([denied, denied]);
  });

  it("every rule was valid", () => {
    expect(worker?.printed().match(/.*bad-config.*/g)).toBeNull();
  });
});
