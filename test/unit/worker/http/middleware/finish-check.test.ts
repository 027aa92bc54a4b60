import { expect, it } from "vitest";
import { epochMs } from "../../../../../shared/time.ts";
import {
  FinishStageCheck,
  UNFINISHED_FOR,
  UNFINISHED_MIN,
} from "../../../../../worker/http/middleware/finish-check.ts";

/** Sends `count` requests, the last of them `lastAfterMs` after the others. Returns the result for the last. */
function sendRequests(check: FinishStageCheck, count: number, lastAfterMs: number): boolean {
  for (let index = 1; index < count; index += 1) {
    check.onRequest(epochMs(1_000));
  }
  return check.onRequest(epochMs(1_000 + lastAfterMs));
}

it("reports the finally stage as missing if it has not run for enough requests and enough time", () => {
  expect(sendRequests(new FinishStageCheck(), UNFINISHED_MIN, UNFINISHED_FOR)).toBe(true);
});

it("does not report the stage while the requests may all be cancelled or still running", () => {
  expect(sendRequests(new FinishStageCheck(), UNFINISHED_MIN - 1, UNFINISHED_FOR)).toBe(false);
  expect(sendRequests(new FinishStageCheck(), UNFINISHED_MIN, UNFINISHED_FOR - 1)).toBe(false);
});

it("does not report a stage that has run once", () => {
  const check = new FinishStageCheck();
  check.onStageSeen();
  expect(sendRequests(check, UNFINISHED_MIN, UNFINISHED_FOR)).toBe(false);
});
