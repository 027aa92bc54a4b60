/** A fixed window that starts with the client's first request, in the proxy Worker. */

import { expect, it, vi } from "vitest";
import { freshWorker } from "./fresh-worker.ts";

const START = Date.parse("2027-11-08T05:00:17Z");

it("the first request after a window's end starts the next window", async () => {
  vi.useFakeTimers({ toFake: ["Date"], now: START });
  const first = {
    match: { path: "/" },
    limit: 2,
    window: "1m",
    algorithm: "fixed-window",
    align: "first-request",
  };
  const worker = await freshWorker({ RULES: { first } });
  const sendAt = async (ms: number) => {
    vi.setSystemTime(START + ms);
    const { status, headers } = await worker.fetch("/");
    return [status, headers.get("RateLimit")];
  };
  expect(await sendAt(0)).toEqual([200, '"first";r=1;t=60']);
  expect(await sendAt(45_000)).toEqual([200, '"first";r=0;t=15']);
  expect(await sendAt(59_000)).toEqual([429, '"first";r=0;t=1']);
  expect(await sendAt(85_000)).toEqual([200, '"first";r=1;t=60']);
  expect(await sendAt(144_000)).toEqual([200, '"first";r=0;t=1']);
  expect(await sendAt(145_000)).toEqual([200, '"first";r=1;t=60']);
});
