/** The bans and customers of a site whose dashboard is measured. */
import type { Actor, Clock } from "../virtual-platform/clock.ts";
import type { WorkerInstance } from "./limiters.ts";
import { DAY, MINUTE, SECOND } from "./traffic.ts";

export const BANS = 2_000;
export const CUSTOMERS = 200;

/** The Usage view then reads most of a month. */
const DAYS_OF_USAGE = 20;

const IMPORT_BATCH = 100;

/** Imports the bans, and lets each customer make one call on each of the days before the measurement. */
export async function addOperatorData(
  clock: Clock,
  isolate: Actor & WorkerInstance,
  onError: (error: unknown) => void,
): Promise<void> {
  for (let day = 0; day < DAYS_OF_USAGE; day++) {
    for (let customer = 0; customer < CUSTOMERS; customer++) {
      const visit = { at: 0, isolate: 0, client: 0, customer };
      clock.at(clock.now + 10 * customer, isolate, () => isolate.handle(visit, () => {}).catch(onError));
    }
    await clock.runUntil(clock.now + DAY);
  }

  for (let start = 0; start < BANS; start += IMPORT_BATCH) {
    const blocks = Array.from({ length: IMPORT_BATCH }, (_, index) => ({
      rule: "main",
      key: `2001:db8:${(start + index + 1).toString(16)}::1`,
      until: "forever",
    }));
    clock.at(clock.now, isolate, () => isolate.callApi?.("import", { blocks }).catch(onError));
    await clock.runUntil(clock.now + 10 * SECOND);
  }
  await clock.runUntil(clock.now + 10 * MINUTE);
}
