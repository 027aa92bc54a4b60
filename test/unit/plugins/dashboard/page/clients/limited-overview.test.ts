/** The dashboard's overview of limited clients during an attack. */
import { describe, expect, it } from "vitest";
import {
  listDenialPeriods,
  listLimitedNow,
} from "../../../../../../plugins/dashboard/page/clients/denial-history.ts";
import {
  getCurrentOverview,
  getPastOverview,
} from "../../../../../../plugins/dashboard/page/clients/limited-overview.ts";
import { createState, type State } from "../../../../../../plugins/dashboard/page/stream/state.ts";
import { applyMessage } from "../../../../../../plugins/dashboard/page/stream/state-updates.ts";
import { REGIONS } from "../../../../../../shared/places/region.ts";
import { epochMs } from "../../../../../../shared/time.ts";
import {
  createHash,
  createLimitedMessage,
  createPeriod,
  createStateWith,
  customer,
  NOW,
  RULES,
  T0,
} from "../denial-fixtures.ts";

const getOverview = (state: State, ruleName?: string) =>
  getCurrentOverview(state, listLimitedNow(state, NOW), NOW, ruleName);

describe("the overview of limited clients", () => {
  const bots = Array.from({ length: 60 }, (_, client) => createPeriod(client));

  it("has no count until a region has reported, or a few seconds have passed", () => {
    const state = createState();
    applyMessage(state, { kind: "hello", mayChange: true, now: T0, pop: "LHR", rules: RULES });
    expect(getCurrentOverview(state, [], T0 + 100).clients).toBeUndefined();
    // The page stops waiting for hubs that report no count.
    expect(getCurrentOverview(state, [], T0 + 5_000).clients).toBe(0);
  });

  it("groups similar clients before any hub has sent its set of limited clients", () => {
    const overview = getOverview(createStateWith([...bots, customer]));
    expect(overview).toMatchObject({ clients: 61, more: 0, isAtLeast: false });
    expect(overview.lines.map(({ kind }) => kind)).toEqual(["client", "group"]);
    expect(overview.lines[0]).toMatchObject({ row: { key: "header:x-api-key=ac*", denied: 80 } });
    const common = { path: "GET /search", agent: "botnet/1", network: "ip=203.0.113.*" };
    expect(overview.lines[1]).toMatchObject({ clients: 60, common });
  });

  it("can be filtered by rule", () => {
    const state = createStateWith([...bots, customer]);
    expect(getOverview(state, "api")).toMatchObject({ clients: 1, more: 0, lines: [{ kind: "client" }] });
    expect(getOverview(state, "search")).toMatchObject({ clients: 60, lines: [{ kind: "group" }] });
    expect(getOverview(state, "login")).toMatchObject({ clients: 0, lines: [] });
  });

  it("takes its count from the regions' sets of limited clients, and its details from their denial periods", () => {
    const state = createStateWith([customer]);
    const { hash } = customer;
    const [search = "", api = ""] = RULES.map(({ version }) => version);
    const texts = ["", api, search, "GET /search"];
    // id, level, age in ms, remaining ms, ms since the first rejection, rejections, regular, and indexes into `texts`.
    const numbers = [7, 0, 0, 60_000, 70_000, 80, 1, 1, 0, 0, 0, 0];
    const others = Array.from({ length: 300 }, (_, bot) => [
      100 + bot,
      0,
      0,
      60_000,
      9_000,
      1,
      0,
      2,
      3,
      0,
      0,
      0,
    ]);
    for (const region of REGIONS) {
      applyMessage(state, {
        kind: "roster",
        at: epochMs(NOW),
        region,
        texts,
        hashes: region === "weur" ? [hash, ...others.map((_, bot) => createHash((1 + bot) * 2 ** 80))] : [],
        numbers: region === "weur" ? [numbers, ...others].flat() : [],
      });
    }
    const overview = getOverview(state);
    expect(overview).toMatchObject({ clients: 301, isAtLeast: false });
    expect(overview.lines).toMatchObject([
      { kind: "client", why: "regular", row: { key: "header:x-api-key=ac*", denied: 80 } },
      { kind: "group", clients: 300, common: { path: "GET /search" } },
    ]);
  });

  it("can be built for a past time range from the history", () => {
    const past = getPastOverview(createStateWith([...bots, customer]), T0 - 60_000, T0, undefined);
    expect(past).toMatchObject({ clients: 1, lines: [{ kind: "client" }] });
  });
});

it("an attack from many IP addresses keeps the history bounded, and the most rejected client stays in it", () => {
  const state = createStateWith([customer]);
  const [minutes, bots] = [120, 100];
  for (let minute = 0; minute < minutes; minute += 1) {
    const since = T0 + 60_000 * minute;
    const periods = Array.from({ length: bots }, (_, bot) =>
      createPeriod(1_000 + minute * bots + bot, { since, last: since + 9_000 }),
    );
    applyMessage(state, createLimitedMessage(since + 10_000, periods));
  }
  const known = listDenialPeriods(state);
  expect(known.length).toBeLessThanOrEqual(5_000 + bots);
  expect(known.at(-1)).toMatchObject({ key: customer.key, denied: 80 });
  const [first, last] = [0, minutes - 1].map((minute) => T0 + 60_000 * minute);
  // Clients were evicted from this range, so its count is a lower bound.
  expect(getPastOverview(state, first ?? 0, (first ?? 0) + 60_000).isAtLeast).toBe(true);
  expect(getPastOverview(state, last ?? 0, (last ?? 0) + 60_000).clients).toBe(bots);
});

it("an unblock separates two denial periods, however short the pause between them", () => {
  const first = createPeriod(1, { letInAt: T0 + 10_000 });
  const second = createPeriod(1, { since: T0 + 43_000, last: T0 + 50_000, denied: 7 });
  const state = createStateWith([first, second]);
  const elsewhere = { ...second, since: T0 + 44_000, denied: 5 };
  applyMessage(state, { ...createLimitedMessage(T0 + 50_000, [elsewhere]), region: "enam" });
  expect(listDenialPeriods(state).map(({ denied }) => denied)).toEqual([12, 2]);
  const withoutUnblock = { ...first, letInAt: undefined as never };
  expect(listDenialPeriods(createStateWith([withoutUnblock, second])).map(({ denied }) => denied)).toEqual([
    9,
  ]);
});
