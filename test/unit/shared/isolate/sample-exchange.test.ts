/** The warm-up ignores failures, so only this test notices if the exchange stops halfway. */
import { expect, it } from "vitest";
import { runSampleExchange } from "../../../../shared/isolate/sample-exchange.ts";

it("the sample exchange ends with a request that its owner has allowed", () => {
  expect(runSampleExchange()).toMatchObject({ admitted: true, how: "owner" });
});
