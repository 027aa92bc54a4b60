import { it } from "vitest";
import { createApplication, expectTypesAndTestsToPass, followInit } from "./init-flags.ts";

it.each([
  ["plain", "--service"],
  ["plain", "--dashboard"],
  ["hono", "--service"],
  ["hono", "--dashboard"],
  ["hono", "--service --dashboard"],
] as const)(
  "a %s Worker with %s responds with 429, and its types and tests pass",
  { timeout: 240_000 },
  async (kind, flags) => {
    const folder = createApplication(kind + flags.replace(" ", ""), kind);
    await expectTypesAndTestsToPass(folder, await followInit(folder, ...flags.split(" ")));
  },
);
