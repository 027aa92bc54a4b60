/** A long list moves between deployments. */
import { expect, it } from "vitest";
import { REGIONS } from "../../../shared/places/region.ts";
import { deployWithLists, RULE } from "../support/ban-lists.ts";
import { writeInput } from "../support/command.ts";
import { DAY } from "../support/deployment.ts";

const { client, cli, now, getSite, deployEmpty, startConnectedIsolate } = deployWithLists({
  api: { ...RULE, owners: 64 },
});

it("exports 10,000 overrides, and imports them into an empty deployment, which enforces them", {
  timeout: 900_000,
}, async () => {
  const count = 10_000;
  const getLimit = (index: number): number => (index % 2 === 0 ? 1 + (index % 3) : 100 + index);
  const overrides = Array.from({ length: count }, (_, index) => ({
    rule: "api",
    key: `user-${index}`,
    limit: getLimit(index),
    who: `author-${index % 7}`,
    until: index % 5 === 0 ? now() + DAY : "forever",
  }));
  expect(await client.importEntries({ overrides })).toEqual({
    kind: "imported",
    imported: count,
    expired: 0,
    failed: [],
  });
  const exported = (await cli("export")).stdout;
  expect(JSON.parse(exported).overrides).toHaveLength(count);

  await deployEmpty();
  expect((await cli("import", writeInput(exported), "--json")).stdout).toContain(`"imported": ${count}`);
  expect((await cli("export")).stdout).toBe(exported);
  // Each entry takes one call, each batch one call per hub, and each page one call. The empty lists of bans and credits have one page each.
  const countCalls = (method: string) => getSite().network.calls({ method }).length;
  expect(["command", "announce", "listEntries"].map(countCalls)).toEqual([
    count,
    (REGIONS.length * count) / 100,
    count / 1_000 + 2,
  ]);

  await getSite().redeploy();
  const isolate = await startConnectedIsolate();
  const wrong: unknown[] = [];
  const queue = overrides.values();
  const check = async (): Promise<void> => {
    for (const { key, limit } of queue) {
      // Without its override, a cost of 4 would be allowed locally, and a cost of 100 would be rejected locally.
      const { success, ...result } = await isolate.code("limit", "api", key, { cost: limit < 4 ? 4 : 100 });
      if (success !== limit > 4 || result.limit !== limit) {
        wrong.push({ key, success, ...result });
      }
    }
  };
  await Promise.all(Array.from({ length: 20 }, check));
  expect(wrong.slice(0, 3)).toEqual([]);
  expect(await isolate.code("limit", "api", "unlisted")).toMatchObject({ success: true, source: "local" });
});
