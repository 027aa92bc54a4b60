/** The recipe of docs/guides/testing.md, tried. */
import { expect, it } from "vitest";
import { recipeIn } from "./recipe.ts";
import { bin, run } from "./tools.ts";

it("tests limits with new counts each time, and the rest without limits", async () => {
  // A busy machine takes longer, and that is all.
  const tested = await run(recipeIn("testing"), bin("vitest"), "run", "--silent", "--testTimeout", "60000");
  expect(tested).toMatchObject({ code: 0, stdout: expect.stringMatching(/Tests +12 passed \(12\)/) });
}, 600_000);
