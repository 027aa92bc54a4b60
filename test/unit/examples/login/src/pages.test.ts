import { expect, it } from "vitest";
import { renderRejection } from "../../../../../examples/login/src/pages.ts";

it("advises a retry only if waiting helps", async () => {
  expect(await renderRejection(90).text()).toContain("try again</a> in 2 minutes");
  expect(await renderRejection(0).text()).not.toMatch(/again|0 seconds/);
});
