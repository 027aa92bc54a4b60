import { expect, it } from "vitest";
import { createApplication, followInit } from "./init-flags.ts";
import { onecount } from "./tools.ts";

it.each(["plain", "pages"] as const)("init --service leads to a 429 in a %s project", async (kind) => {
  await followInit(createApplication(`service-${kind}`, kind), "--service", "--no-verify");
});

it("init --dashboard after init leads to a 429, and to a ban from a browser", async () => {
  const folder = createApplication("dashboard", "hono");
  expect(await onecount(folder, "init", "--no-verify")).toMatchObject({ code: 0 });
  await followInit(folder, "--dashboard", "--no-verify");
});
