/**
 * Counts the calls to owners since the start. This is module state of the core service, so it outlives the owners,
 * and reading it wakes none of them.
 */
import { decodeLeaseRequests } from "../../../shared/protocol/lease-codec.ts";
import type { Traffic } from "../types.ts";
import { pops } from "./placement.ts";

interface Calls {
  calls: number;
  repeated: number;
  /** The ids of the lease requests in the previous call. A retry has the same ids. */
  last: string;
}

const callsByPop = new Map<string, Calls>(
  pops.map(({ name }) => [name, { calls: 0, repeated: 0, last: "" }]),
);
let running = 0;

/** Records that a call from a POP has reached an owner. */
export function callStarted(pop: string, frame: Uint8Array): void {
  const counts = callsByPop.get(pop);
  if (counts === undefined) {
    return;
  }
  counts.calls += 1;
  const ids = listRequestIds(frame);
  if (ids === counts.last) {
    counts.repeated += 1;
  }
  counts.last = ids;
  running += 1;
}

export function callEnded(): void {
  running -= 1;
}

function listRequestIds(frame: Uint8Array): string {
  const decoded = decodeLeaseRequests(frame);
  return decoded.ok ? decoded.value.map(({ source, seq }) => `${source}#${seq}`).join(" ") : "";
}

export const getTraffic = (): Traffic => ({
  now: Date.now(),
  pops: Array.from(callsByPop, ([name, { calls, repeated }]) => ({ name, calls, repeated })),
  running,
});
