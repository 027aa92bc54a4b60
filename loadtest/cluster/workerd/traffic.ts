/** What reached owners since the start. Module state of the core service: it outlives objects, and asking disturbs none. */
import { decodeLeaseRequests } from "../../../shared/protocol/lease-codec.ts";
import type { Traffic } from "../shapes.ts";
import { pops } from "./places.ts";

interface Calls {
  calls: number;
  repeated: number;
  /** What the last one said: an Ask that is sent again differs in its times alone. */
  last: string;
}

const callsBy = new Map<string, Calls>(pops.map(({ name }) => [name, { calls: 0, repeated: 0, last: "" }]));
let running = 0;

/** A call from a POP reaches an owner. */
export function callStarted(pop: string, frame: Uint8Array): void {
  const known = callsBy.get(pop);
  if (known === undefined) return;
  known.calls += 1;
  const said = namesOf(frame);
  if (said === known.last) known.repeated += 1;
  known.last = said;
  running += 1;
}

export function callEnded(): void {
  running -= 1;
}

function namesOf(frame: Uint8Array): string {
  const read = decodeLeaseRequests(frame);
  return read.ok ? read.value.map(({ source, seq }) => `${source}#${seq}`).join(" ") : "";
}

export const traffic = (): Traffic => ({
  now: Date.now(),
  pops: Array.from(callsBy, ([name, { calls, repeated }]) => ({ name, calls, repeated })),
  running,
});
