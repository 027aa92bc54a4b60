/** The data of a plug-in expires on time, and can be erased, after the plug-in is removed from `KeyOwner`. */
import { describe, expect, it } from "vitest";
import { DAY, deploy, HOUR, MINUTE, type Scope, SECOND } from "../support/deployment.ts";

const [ANN, BOB] = ["203.0.113.77", "203.0.113.88"];
const ADMIN_TOKEN = "0123456789abcdef0123456789abcdef";
const headers = { Authorization: `Bearer ${ADMIN_TOKEN}` };

const CORE = { objects: ({ load }: Scope) => load("core") };

/** A row's bytes become text, so that a search finds the keys in it. */
const toText = (value: unknown): string =>
  JSON.stringify(value, (_, part) =>
    part instanceof Uint8Array ? Buffer.from(part).toString("latin1") : part,
  );

async function start(fields: object) {
  const rules = { api: { match: { path: "/*" }, limit: 2, window: "1m", ...fields } } as const;
  const site = await deploy({ rules, env: { KEY_DISPLAY: "plain", ADMIN_TOKEN } });

  /** Sends requests until the client is rejected, and waits for the reports. */
  async function visit(ip: string): Promise<void> {
    const isolate = site.startIsolate();
    for (let sent = 0; sent < 8; sent += 1) {
      await isolate.fetch("/", { ip });
      await site.advance(2 * SECOND);
    }
    await site.advance(20 * MINUTE);
  }

  const readStorage = (prefix: string): string =>
    toText(
      site
        .objects()
        .filter(({ name }) => name.startsWith(prefix))
        .map(({ storage }) => {
          const sql = storage.sql as SqlStorage;
          const tables = sql.exec("SELECT name FROM sqlite_master WHERE type = 'table'").toArray();
          return [...storage.rows, tables.map(({ name }) => sql.exec(`SELECT * FROM ${name}`).toArray())];
        }),
    );

  const callApi = (route: string, body?: object): Promise<Response> =>
    site.startIsolate().fetch(`/_onecount/v1/${route}`, {
      headers,
      ...(body && { method: "POST", body: JSON.stringify(body) }),
    });

  const listStored = (prefix: string): string[] =>
    [ANN, BOB].filter((ip) => readStorage(prefix).includes(ip));
  return { site, visit, callApi, listStored };
}

describe.each([
  { data: "the history of rejected clients", fields: {}, prefix: "weur", days: 7, gapDays: 4 },
  { data: "usage", fields: { usage: true }, prefix: "usage:", days: 400, gapDays: 70 },
])("$data", ({ fields, prefix, days, gapDays }) => {
  it.each([
    ["with the plug-ins", {}],
    ["after a switch to the core", CORE],
  ])("expires client by client %s", async (_, version) => {
    const { site, visit, listStored } = await start(fields);
    await visit(ANN);
    await site.advance(gapDays * DAY);
    await visit(BOB);
    await site.redeploy(version);

    await site.advance((days - gapDays) * DAY - 2 * HOUR);
    expect(listStored(prefix)).toEqual([ANN, BOB]);
    await site.advance(2.5 * DAY);
    expect(listStored(prefix)).toEqual([BOB]);
    await site.advance(gapDays * DAY);
    expect(listStored("")).toEqual([]);
    expect(site.objects().filter(({ storage }) => storage.alarm != null)).toEqual([]);
  });

  it("can be erased for one client after a switch to the core", async () => {
    const { site, visit, callApi, listStored } = await start(fields);
    await visit(ANN);
    await site.advance(3 * DAY);
    await visit(ANN);
    await visit(BOB);
    await site.advance(DAY);
    await visit(ANN);
    await site.redeploy(CORE);

    expect(await (await callApi("forget", { rule: "*", key: ANN })).json()).toMatchObject({ complete: true });
    expect([listStored(""), listStored(prefix)]).toEqual([[BOB], [BOB]]);
  });
});

it("the other clients' usage is complete when the plug-in is back", async () => {
  const { site, visit, callApi } = await start({ usage: true });
  await visit(ANN);
  await visit(BOB);
  await site.redeploy(CORE);
  await site.advance(5 * DAY);
  await callApi("forget", { rule: "*", key: ANN });

  await site.redeploy({ objects: (scope) => scope });
  expect(await (await callApi("usage?rule=api")).json()).toMatchObject({
    usage: [{ key: `ip=${BOB}`, allowed: 2, rejected: 6 }],
  });
});
