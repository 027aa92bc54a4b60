/** A hub that receives no calls deletes personal data only in its alarm, so `add` reports whether data is left. */
import { expect, it } from "vitest";
import { ErasedClients } from "../../../../coordinator/plugin-data/erased-clients.ts";
import { durationMs, epochMs } from "../../../../shared/time.ts";
import { CountingStorage } from "../../plugins/metrics/test-hub.ts";

const T0 = epochMs(Date.UTC(2026, 11, 24));
const at = (ms: number) => epochMs(T0 + ms);
const HASH = "0123456789abcdef0123456789abcdef";
const DAY = durationMs(86_400_000);

it("the hash of an erased client is stored for a week", () => {
  const kv = new CountingStorage();
  expect(new ErasedClients({ kv }).add([HASH], T0)).toBe(true);
  expect([new ErasedClients({ kv }).add([], at(7 * DAY - 1)), kv.rows.size]).toEqual([true, 1]);
  expect([new ErasedClients({ kv }).add([], at(7 * DAY)), kv.rows.size]).toEqual([false, 0]);
});
