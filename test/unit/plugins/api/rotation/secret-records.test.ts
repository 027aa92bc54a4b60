import { expect, it, vi } from "vitest";
import type { Kv } from "../../../../../coordinator/kv.ts";
import { SecretRecords } from "../../../../../plugins/api/rotation/secret-records.ts";

it("reads its row once, and writes it only when a secret changes", () => {
  const rows = new Map<string, unknown>();
  const kv = { get: vi.fn(rows.get.bind(rows)), put: vi.fn(rows.set.bind(rows)) } as unknown as Kv;
  const records = new SecretRecords(kv);
  for (const [now, secret] of ["a", "a", "b", "b"].entries()) {
    records.record(new URLSearchParams({ secret, rule: "api" }), now);
  }
  expect(kv.get).toHaveBeenCalledTimes(1);
  expect(kv.put).toHaveBeenCalledTimes(2);
  expect(new SecretRecords(kv).list()).toEqual([{ rule: "api", id: "b", since: 2, previousId: "a" }]);
});
