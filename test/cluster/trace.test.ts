/** The manual tells the way of two requests as it is: `npm run trace` prints it, to be copied there. */
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { trace } from "../../loadtest/trace/trace.ts";

it("the manual tells which functions decide a request", async () => {
  const page = readFileSync(new URL("../../docs/contributing/development.md", import.meta.url), "utf8");
  const told = page.split(/^```(?:text)?\n/m).find((block) => block.startsWith("Request 4"));
  expect(told).toBe(await trace());
});
