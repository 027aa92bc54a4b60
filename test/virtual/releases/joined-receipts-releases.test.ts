/** Version 0.8.0 reserved under each value of a key, and joined the receipts. A job may keep one across an upgrade. */
import { expect, it } from "vitest";
import { deploy } from "../support/deployment.ts";
import { COMMITS, loadRecording } from "./recording.ts";

it("a joined receipt of version 0.8.0 settles each of its keys", async () => {
  const site = await deploy({
    rules: { api: { match: false, key: ["query:key"], limit: 10, window: "month" } },
  });
  const receipt = await loadRecording(site, {
    name: "joined-receipt",
    commit: COMMITS["0.8.0"],
    async write() {
      const request = new Request("https://example.com/?key=k1&key=k2");
      const { receipt } = await site.startIsolate().limiter.reserve("api", request, { cost: 8, hold: "10m" });
      return receipt;
    },
  });
  const { limiter } = site.startIsolate();
  expect(await limiter.settle(receipt as string, 3)).toBe(true);
  for (const key of ["k1", "k2"]) {
    expect((await limiter.peek("api", `query:key=${key}`)).remaining).toBe(7);
  }
});
