/**
 * The events of a model world. A party is an isolate or an owner. An event includes everything that its party does
 * immediately, such as writing a row.
 *
 *    request    the script's next request arrives
 *    arrive     any message in flight arrives, so messages may be reordered freely
 *    wake       a party's due timers fire
 *    pass       the clock jumps to the next relevant time
 *    finish     no other event is possible
 *
 * The script limits the number of these faults:
 *
 *    lose, fail                   a message is lost, and its caller gets no result, or an error
 *    copy                         a message arrives, and a duplicate stays in flight
 *    end                          an isolate is evicted, or an owner crashes
 *    before, written, answered    an owner crashes while it handles a lease request
 */
import type { CrashPoint } from "../simulator/owner.ts";
import type { FaultKind } from "./scripts.ts";

export const CRASH_POINTS = ["before", "written", "answered"] as const satisfies readonly CrashPoint[];

export type Action =
  | ("request" | "arrive" | "wake" | "pass" | "finish")
  | ("lose" | "fail" | "copy" | "end" | (typeof CRASH_POINTS)[number]);

export interface WorldEvent {
  readonly action: Action;
  /** Identifies a request, a message, a party or a time. Events at other parties do not change this number. */
  readonly of: number;
  /** A bit mask of the parties and the shared state that the event reads or writes. */
  readonly touches: number;
}

/** All faults share one budget, and the clock affects all parties. The lower bits stand for the parties. */
export const BUDGET = 1 << 8;
export const EVERYTHING = -1;

export const FAULT_BY_ACTION: Partial<Record<Action, FaultKind>> = {
  lose: "loss",
  fail: "loss",
  copy: "copy",
  end: "death",
  before: "death",
  written: "death",
  answered: "death",
};
