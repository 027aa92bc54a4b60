/** A collector keeps its data in tables, which the other objects' check for a dropped alarm does not see. */
import { expect, it } from "vitest";
import { deploy, HOUR, MINUTE } from "../support/deployment.ts";

it("a usage query replaces a collector's dropped alarm", async () => {
  const site = await deploy({ rules: { api: { limit: 1_000, window: "1m", usage: true } } });
  await site.startIsolate().limiter.limit("api", "ann");
  await site.advance(MINUTE);
  site.evictIsolates();
  const storages = site.objects("collector").map(({ storage }) => storage);
  for (const storage of storages) {
    storage.alarm = null;
  }
  site.resetObjects();
  await site.advance(2 * HOUR);

  const { usage } = await site.startIsolate().service.usage({ rule: "api" });
  await site.advance(MINUTE);
  expect(usage).toMatchObject([{ allowed: 1 }]);
  expect(storages.map(({ alarm }) => alarm)).toEqual([expect.any(Number), expect.any(Number)]);
});
