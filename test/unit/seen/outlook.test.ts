/** How long a client stays admitted that is let in, and which limit would do. */
import { expect, it } from "vitest";
import { forecastUnblock } from "../../../plugins/dashboard/logic/unblock-forecast.ts";

const MINUTE = { limit: 100, windowMs: 60_000, algorithm: "sliding-window" };

it("says that whoever asks 180 a minute of 100 is out again after 33 seconds, and would do with 200", () => {
  expect(forecastUnblock(MINUTE, 80 / 60)).toEqual({
    demand: 180,
    allowedForMs: 33_333,
    sufficientLimit: 200,
  });
});

it("goes by the limit that the client has, not by its rule's", () => {
  expect(forecastUnblock({ ...MINUTE, limit: 500 }, 100 / 60)).toEqual({
    demand: 600,
    allowedForMs: 50_000,
    sufficientLimit: 660,
  });
});

it("lets a client in for good that was kept out by hand and asks for less than it may", () => {
  expect(forecastUnblock(MINUTE, 20 / 60, true)).toEqual({
    demand: 20,
    allowedForMs: null,
    sufficientLimit: 100,
  });
});

it("counts what a token bucket gets back while it is emptied", () => {
  expect(forecastUnblock({ ...MINUTE, algorithm: "token-bucket" }, 50 / 60).allowedForMs).toBe(120_000);
});
