/** The highest cost that a client was allowed in one window. */

export interface AllowedRequest {
  /** When the request arrived, and when it was allowed. */
  readonly arrivedAt: number;
  readonly allowedAt: number;
  readonly cost: number;
}

/** Returns the highest cost of the requests that both arrived and were allowed within one interval of this length. */
export function getPeakInAnyInterval(lengthMs: number, admitted: readonly AllowedRequest[]): number {
  // A request is within each interval that ends between these two times.
  const changes = admitted
    .filter(({ arrivedAt, allowedAt }) => allowedAt < arrivedAt + lengthMs)
    .flatMap(({ arrivedAt, allowedAt, cost }) => [
      { at: allowedAt, cost },
      { at: arrivedAt + lengthMs, cost: -cost },
    ])
    .sort((a, b) => a.at - b.at || a.cost - b.cost);
  let [highest, sum] = [0, 0];
  for (const { cost } of changes) {
    sum += cost;
    highest = Math.max(highest, sum);
  }
  return highest;
}

/**
 * Returns the highest cost in a window, for windows that start at multiples of their length. A request that was in
 * flight when a window ended may count in either window, so it is assigned to give the lowest peak. That peak is the
 * highest average, over any consecutive windows, of the cost that can count only in those windows.
 */
export function getPeakInAlignedWindows(lengthMs: number, admitted: readonly AllowedRequest[]): number {
  const within = new Map<number, number>();
  /** The cost that was in flight at the end of each window. */
  const spanning = new Map<number, number>();
  for (const { arrivedAt, allowedAt, cost } of admitted) {
    const [from, to] = [Math.floor(arrivedAt / lengthMs), Math.floor(allowedAt / lengthMs)];
    const counts = from === to ? within : spanning;
    counts.set(from, (counts.get(from) ?? 0) + cost);
  }
  const windows = [...within.keys(), ...spanning.keys()];
  const end = Math.max(...windows) + 1;
  let highest = 0;
  for (const first of windows) {
    let sum = 0;
    for (let last = first; last <= end; last += 1) {
      sum += within.get(last) ?? 0;
      highest = Math.max(highest, Math.ceil(sum / (last - first + 1)));
      const inFlight = spanning.get(last);
      // No request spans this boundary, so later windows are independent.
      if (inFlight === undefined) {
        break;
      }
      sum += inFlight;
    }
  }
  return highest;
}
