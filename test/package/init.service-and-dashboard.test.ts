import { expect, it } from "vitest";
import { createApplication, followInit, measureKiB } from "./init-flags.ts";
import { onecount } from "./tools.ts";

it("init --service leads to a 429 in a Worker that stays below 2 KiB", async () => {
  const folder = createApplication("service", "plain");
  await followInit(folder, "--service", "--no-verify");
  expect(await measureKiB(folder)).toBeLessThan(2);
});

it("init --dashboard after init leads to a 429, and to a ban from a browser", async () => {
  const folder = createApplication("dashboard", "hono");
  expect(await onecount(folder, "init", "--no-verify")).toMatchObject({ code: 0 });
  await followInit(folder, "--dashboard", "--no-verify");
});
