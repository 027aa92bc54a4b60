/** The capacity of the idempotency keys of charges. `test/virtual/billing/charge.test.ts` covers their lifetime. */
import { expect, it } from "vitest";
import type { Kv } from "../../../../coordinator/kv.ts";
import {
  addChargeKey,
  checkChargeKey,
  deleteExpiredChargeKeys,
} from "../../../../coordinator/owner/charge-keys.ts";
import { epochMs } from "../../../../shared/time.ts";
import { hashIdempotencyKey } from "../../../../worker/operations/adjustments/idempotency-key.ts";
import { isFull } from "../../../length.ts";

const NOW = epochMs(Date.UTC(2027, 0, 5));
const WEEK = 7 * 86_400_000;

function createKv(): Kv {
  const rows = new Map<string, unknown>();
  return {
    get: (name) => rows.get(name),
    put: (name, value) => void rows.set(name, value),
    delete: (name) => rows.delete(name),
    list: <T>({ prefix, limit }: { prefix: string; limit?: number }) =>
      [...rows.keys()]
        .filter((name) => name.startsWith(prefix))
        .sort()
        .slice(0, limit)
        .map((name) => [name, rows.get(name) as T] as const),
  };
}

const createId = (index: number): string => `abc${index.toString(16).padStart(13, "0")}`;

it("a full row refuses only new keys of its own client and week", () => {
  const kv = createKv();
  for (let index = 0; index < 512; index += 1) {
    expect(checkChargeKey(kv, "ann", createId(index), 1, NOW)).toBeUndefined();
    addChargeKey(kv, "ann", createId(index), 1, NOW);
  }

  expect(checkChargeKey(kv, "ann", createId(512), 1, NOW)).toBe("too-many-charges");
  expect(checkChargeKey(kv, "ann", createId(0), 1, NOW)).toBe("duplicate");
  expect(checkChargeKey(kv, "bob", createId(512), 1, NOW)).toBeUndefined();
  expect(checkChargeKey(kv, "ann", createId(512), 1, epochMs(NOW + WEEK))).toBeUndefined();
});

it.runIf(isFull)("a million consecutive keys fill no row", () => {
  const counts = new Map<string, number>();
  for (let job = 0; job < 1_000_000; job += 1) {
    const row = hashIdempotencyKey(`job-${job}`).slice(0, 3);
    counts.set(row, (counts.get(row) ?? 0) + 1);
  }
  expect(Math.max(...counts.values())).toBeLessThan(512);
});

it("the alarm deletes only the weeks that have expired, and returns when the next one does", () => {
  const kv = createKv();
  const firstExpiry = addChargeKey(kv, "ann", createId(1), 1, NOW);
  const secondExpiry = addChargeKey(kv, "ann", createId(2), 1, epochMs(NOW + WEEK));

  expect(deleteExpiredChargeKeys(kv, epochMs(firstExpiry - 1))).toBe(firstExpiry);
  expect(deleteExpiredChargeKeys(kv, firstExpiry)).toBe(secondExpiry);
  expect(checkChargeKey(kv, "ann", createId(2), 1, epochMs(secondExpiry - 1))).toBe("duplicate");
  expect(deleteExpiredChargeKeys(kv, secondExpiry)).toBeUndefined();
});
