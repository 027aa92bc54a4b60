import { readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { LogEntry } from "../../../../../../cli/traffic/logs/entry.ts";
import { EntryPacker } from "../../../../../../cli/traffic/replay/collections/packed.ts";
import { SortedLog } from "../../../../../../cli/traffic/replay/collections/sorted.ts";
import { epochMs } from "../../../../../../shared/time.ts";
import { cases } from "../../../../../length.ts";
import { codePoint } from "../../../../support/code-point.ts";

const optional = <T>(generated: fc.Arbitrary<T>) => fc.option(generated, { nil: undefined });
const entries: fc.Arbitrary<LogEntry[]> = fc.array(
  fc
    .record({
      at: fc.nat(50).map(epochMs),
      wholeSecond: fc.boolean(),
      client: fc.string(),
      request: fc.oneof(
        fc.record({ method: fc.string(), target: fc.string({ unit: codePoint }) }),
        fc.constant({ method: "GET", target: "/", changed: "malformed" as const }),
      ),
      host: optional(fc.string()),
      userAgent: optional(fc.string({ unit: codePoint })),
      status: optional(fc.nat(599)),
      country: optional(fc.constant("DE")),
      pop: optional(fc.constant("FRA")),
      headers: optional(fc.dictionary(fc.constantFrom("a", "b"), fc.string())),
    })
    // Remove the fields that are undefined.
    .map((entry) => JSON.parse(JSON.stringify(entry)) as LogEntry),
  { maxLength: 300 },
);

const listTempFiles = (): string[] =>
  readdirSync(tmpdir()).filter((name) => name.startsWith(`onecount-replay-${process.pid}-`));

describe("SortedLog", () => {
  it("yields a stable sort by time, whatever fits in memory, and can be iterated repeatedly", async () => {
    await fc.assert(
      fc.property(entries, fc.integer({ min: 1, max: 400 }), (all, inMemory) => {
        const log = new SortedLog(inMemory);
        for (const entry of all) {
          log.add(entry);
        }
        const sorted = all.toSorted((a, b) => a.at - b.at);
        expect([...log]).toEqual(sorted);
        expect([...log]).toEqual(sorted);
        expect(log.count).toBe(all.length);
        // The temporary files are already unlinked, so no log data is left behind if the process crashes.
        expect(listTempFiles()).toEqual([]);
        log.close();
      }),
      { seed: 1, numRuns: cases(200) },
    );
  });
});

it("EntryPacker restores its entries, including values that do not fit in its in-memory dictionary", async () => {
  await fc.assert(
    fc.property(entries, fc.nat(5), (generated, keptMax) => {
      const all = [...generated, ...generated];
      const packer = new EntryPacker(keptMax);
      const block = Buffer.from(Uint8Array.from(packer.pack(all)).buffer);
      expect(packer.unpack(block, all.length)).toEqual(all);
    }),
    { seed: 1, numRuns: cases(50) },
  );
});
