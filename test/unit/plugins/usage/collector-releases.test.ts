/** A rollback to version 0.12.0 while a collector is adding a large day to its month. */
import { describe, expect, it } from "vitest";
import type { Collector } from "../../../../plugins/usage/collector.ts";
import type { HourChecksums, UsageQuery } from "../../../../plugins/usage/logic/usage-query.ts";
import { runAtOnce } from "../../../../plugins/usage/steps.ts";
import { importPrevious, PREVIOUS } from "../../../previous-release.ts";
import { INTERRUPTIONS, LargeDays, MONTH, NOW, sumByKey, toKey } from "./large-days.ts";

interface PreviousCollector extends Collector {
  readChecksums(query: UsageQuery): HourChecksums;
}

describe.runIf(PREVIOUS).each(INTERRUPTIONS)("after step %i,", (steps) => {
  async function rollBack(): Promise<[LargeDays, PreviousCollector]> {
    const days = new LargeDays();
    days.work(steps);
    const previous = await importPrevious<{ Collector: new (database: unknown) => PreviousCollector }>(
      "plugins/usage/collector.ts",
    );
    return [days, new previous.Collector(days.database)];
  }

  it("version 0.12.0 reports the same usage and checksums, and adds the days itself", async () => {
    const [days, previous] = await rollBack();
    const { checksums } = runAtOnce(days.collector.scan(MONTH));
    expect(sumByKey(previous.read(MONTH))).toEqual(days.expected);
    previous.flush(NOW);
    expect(sumByKey(previous.read(MONTH))).toEqual(days.expected);
    expect(previous.readChecksums(MONTH)).toEqual(checksums);

    days.restart();
    days.expectFinished();
  });

  it("the late usage that version 0.12.0 stores is in the month after the next upgrade", async () => {
    const [days, previous] = await rollBack();
    days.useLate(1, previous);
    days.restart();
    days.expectFinished();
  });

  it("an erasure by version 0.12.0 leaves no trace of the client", async () => {
    const [days, previous] = await rollBack();
    days.erase(3, previous);
    for (const table of ["usage", "usage_months", "usage_state"]) {
      expect(JSON.stringify(days.database.exec(`SELECT * FROM ${table}`))).not.toContain(`"${toKey(3)}`);
    }
    days.restart();
    days.expectFinished();
  });
});
