/** Loads the history of all regions for the dashboard. */
import { expect, it } from "vitest";
import { listDenialPeriods } from "../../../../../../plugins/dashboard/page/clients/denial-history.ts";
import { HistoryLoader } from "../../../../../../plugins/dashboard/page/traffic/history-loader.ts";
import { REGIONS } from "../../../../../../shared/places/region.ts";
import { createPeriod, createStateWith, NOW } from "../denial-fixtures.ts";

it("the history is requested again soon if a hub did not respond, and later only after a gap", async () => {
  const state = createStateWith([]);
  const queries: string[] = [];
  let now = NOW;
  let unreachable: string | undefined = "weur";
  const history = { minutes: [], hours: [], episodes: [createPeriod(1)] };
  const loader = new HistoryLoader({
    state,
    query: async <T>(query: string) => {
      if (query.startsWith("from=")) {
        queries.push(query);
      }
      const regions = REGIONS.filter((region) => region !== unreachable);
      const reply = (region: string) =>
        query.startsWith("at=") ? [] : region === "weur" ? history : { ...history, episodes: [] };
      return Object.fromEntries(regions.map((region) => [region, reply(region) as T]));
    },
    now: () => now,
    onUpdate: () => undefined,
  });
  const refreshAfter = async (ms: number): Promise<number> => {
    now += ms;
    loader.refreshIfDue();
    await new Promise((done) => setImmediate(done));
    return listDenialPeriods(state).length;
  };
  expect(await refreshAfter(0)).toBe(0);
  unreachable = undefined;
  expect(await refreshAfter(4_000)).toBe(1);
  await refreshAfter(4_000);
  await refreshAfter(56_000);
  expect(queries).toEqual(["from=0", "from=0"]);
  state.gaps.traffic += 1;
  await refreshAfter(60_000);
  expect(queries).toEqual(["from=0", "from=0", `from=${NOW + 4_000 - 120_000}`]);
});
