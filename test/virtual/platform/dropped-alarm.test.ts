/** The runtime drops an alarm that keeps failing. The object's next call must bring the cleanup back. */
import { expect, it, vi } from "vitest";
import { DAY, deploy, HOUR, MINUTE, SECOND } from "../support/deployment.ts";

const rules = { login: { limit: 5, window: "1m", exact: true } } as const;

it.each(["ann", "bob"])(
  "deletes an expired counter after an outage of storage, when %s is read",
  async (key) => {
    const site = await deploy({ rules: { login: { ...rules.login, owners: 1 } } });
    await site.startIsolate().limiter.limit("login", "ann");
    await site.advance(20 * SECOND);
    site.evictIsolates();
    const storages = site.objects("owner").map(({ storage }) => storage);
    const outages = storages.map(({ kv }) =>
      vi.spyOn(kv, "list").mockImplementation(() => {
        throw new Error("storage is unavailable");
      }),
    );
    await site.advance(HOUR);
    expect(site.takeErrors()).toHaveLength(7);
    for (const outage of outages) {
      outage.mockRestore();
    }
    expect(storages.map(({ rows, alarm }) => [rows.size, alarm])).toEqual([[1, null]]);

    await site.startIsolate().limiter.peek("login", key);
    await site.advance(11 * SECOND);
    expect(storages.map(({ rows, alarm }) => [rows.size, alarm])).toEqual([[0, null]]);
  },
);

it("does not keep an expired counter for as long as another client's ban", async () => {
  const site = await deploy({ rules: { login: { ...rules.login, owners: 1 } } });
  await site.startIsolate().limiter.limit("login", "ann");
  site.evictIsolates();
  for (const { storage } of site.objects("owner")) {
    storage.alarm = null;
  }
  await site.advance(HOUR);

  await site.startIsolate().limiter.block("login", "bob", "24h");
  await site.advance(MINUTE);
  expect(site.objects("owner").map(({ storage }) => storage.rows.size)).toEqual([1]);
});

it("resumes the daily cleanup of hubs", async () => {
  const site = await deploy({ rules });
  const { limiter } = site.startIsolate();
  const countBans = (): number =>
    site
      .objects("hub")
      .flatMap(({ storage }) => [...storage.rows.keys()].filter((name) => name.startsWith("list:"))).length;
  await limiter.block("login", "ann", "1h");
  await site.advance(MINUTE);
  for (const { storage } of site.objects("hub")) {
    storage.alarm = null;
  }
  await site.advance(2 * DAY);
  expect(countBans()).toBeGreaterThan(0);

  // The owner announces to every hub that this client is over the limit.
  for (let request = 0; request < 10; request++) {
    await limiter.limit("login", "bob");
  }
  await limiter.reset("login", "bob");
  await site.advance(DAY + MINUTE);
  expect(countBans()).toBe(0);
});
