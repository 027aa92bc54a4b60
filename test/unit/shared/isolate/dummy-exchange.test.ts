/** The warm-up ignores failures, so only this test notices if the exchange stops halfway. */
import { expect, it } from "vitest";
import { runDummyExchange } from "../../../../shared/isolate/dummy-exchange.ts";

it("the dummy exchange ends with a request that its owner has allowed", () => {
  expect(runDummyExchange()).toMatchObject({ admitted: true, how: "owner" });
});
