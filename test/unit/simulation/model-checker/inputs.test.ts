import { expect, it } from "vitest";
import { VERSION } from "../../../../shared/version.ts";
import { bundleSearchCode, hashInputs } from "../../../../simulation/model-checker/inputs.ts";
import type { WorldSpec } from "../../../../simulation/model-checker/scripts.ts";
import { SLOWEST_WORLD, WORLDS } from "../../../../simulation/model-checker/worlds.ts";

it("the inputs of a world are its definition and the code, but not its description", () => {
  const world = WORLDS.find(({ name }) => name === SLOWEST_WORLD) as WorldSpec;
  const hash = hashInputs("code", world);
  expect(hashInputs("code", { ...world, about: "Another description" })).toBe(hash);
  expect(hashInputs("code", { ...world, requests: world.requests + 1 })).not.toBe(hash);
  expect(hashInputs("other code", world)).not.toBe(hash);
});

it("the code includes the core and the search, but not the package's version", async () => {
  const code = await bundleSearchCode();
  const texts = ["token-bucket", "isTimeUp", `"${VERSION}"`];
  expect(texts.map((text) => code.includes(text))).toEqual([true, true, false]);
});
