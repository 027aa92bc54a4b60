/** The cases of `npm run bench -- --only crowded-hub`, at a smaller scale. */
import { expect, it } from "vitest";
import { type CrowdCase, listGoals, measureCrowd } from "../../../loadtest/bench/crowded-hub.ts";

it.each<CrowdCase>([
  { isolates: 800, scale: 20, hasDashboard: true },
  { isolates: 2_000, scale: 25, hasDashboard: true },
  { isolates: 3_000, scale: 25 },
  { isolates: 1_000, scale: 25, hasDashboard: true, recordsUsage: true },
  { isolates: 7_000, scale: 50, isTooLarge: true },
])("a hub serves its isolates, or logs that it cannot: %j", async (crowd) => {
  const result = await measureCrowd(crowd);
  expect(listGoals("", crowd, result).filter(({ met }) => !met)).toEqual([]);
});
