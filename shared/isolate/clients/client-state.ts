import type { Rule } from "../../rules/rule.ts";
import type { EpochMs } from "../../time.ts";
import type { LeaseState } from "../leases/lease-state.ts";

/** A client's identity and lease state. `Client` adds the sender, which reads both. */
export interface ClientState {
  /** The plan of the first request, if plans share the counter. `lease.limits` has the latest one. */
  readonly rule: Rule;
  /** The 128-bit key hash that names the owner. The first 64 bits are the tag. */
  readonly key: string;
  /** The readable key, only where `KEY_DISPLAY` allows it. */
  label: string | undefined;
  /**
   * Identifies this record to the owner: the isolate's id, and a number that changes whenever the record is
   * recreated.
   */
  readonly source: string;
  /** The client's entry in the table, or −1 once the entry has been removed. */
  slot: number;
  readonly lease: LeaseState;
  /**
   * Returns the amount by which the client's local allowance is reduced because entries were evicted from its
   * set.
   */
  readonly floor: (now: EpochMs) => number;
}
