/**
 * The runtime fires alarms by the real clock, but objects calculate them from `Date`, which a test may set to the past.
 * Such an alarm would fire at once, find nothing due, and be set again without end.
 */
import { readRealClock } from "./native.ts";

const getDateLagMs = (): number => Math.max(0, readRealClock() - Date.now());

/** Postpones an object's alarms by as much as `Date` is behind the real clock. */
export function alignAlarms(storage: DurableObjectStorage): void {
  // A test runner may construct several instances on one storage, so the originals come from the prototype.
  const { getAlarm, setAlarm } = Object.getPrototypeOf(storage) as DurableObjectStorage;
  let lagMs = 0;
  storage.setAlarm = (time, options) => {
    lagMs = getDateLagMs();
    return setAlarm.call(storage, Number(time) + lagMs, options);
  };
  storage.getAlarm = async (options) => {
    const time = await getAlarm.call(storage, options);
    return time === null ? null : time - lagMs;
  };
}
