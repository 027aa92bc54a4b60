/** A variant that is measured by a server's CPU time. Requests per second would depend on the machine's other load. */
import { median } from "../../simulation/tools/statistics.ts";
import { readCpuNanoseconds } from "./cpu.ts";
import type { Variant } from "./interleave.ts";

export interface ServerVariant extends Variant {
  /** The median operations per second of the runs so far. */
  perSecond(): number;
}

export function createServerVariant(
  name: string,
  pid: number,
  operations: number,
  run: () => Promise<void>,
): ServerVariant {
  const rates: number[] = [];
  return {
    name,
    operations,
    now: () => readCpuNanoseconds(pid),
    perSecond: () => median(rates),
    async run() {
      const start = performance.now();
      await run();
      rates.push((1000 * operations) / (performance.now() - start));
    },
  };
}
