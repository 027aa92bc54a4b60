/**
 * What has become of the grants that the owner has charged to one client in this isolate. Each lease request lists the
 * grants that were not simply spent, so that the owner can refund them (`owner/leases/grant-charges.ts`).
 */
import type { GrantOutcome } from "../../protocol/messages.ts";

/** The grant for the waiting requests of one lease request. The part that is neither released nor held is spent. */
export interface ChargedGrant {
  readonly seq: number;
  released: number;
  /** The cost of the requests that are not decided yet. */
  held: number;
}

export class GrantLedger {
  #grants: readonly ChargedGrant[] = [];

  /**
   * Returns the outcomes for a new lease request. Its own grant counts as released until its reply arrives, because the
   * reply may be lost.
   * @param wanted the total cost of its waiting requests
   */
  onRequest(seq: number, wanted: number): GrantOutcome[] {
    const unsettled = this.#grants.filter(({ released, held }) => released + held > 0);
    this.#grants = [...unsettled, { seq, released: wanted, held: 0 }];
    return unsettled.map((grant) => [grant.seq, grant.released, grant.held]);
  }

  /** Forgets the final outcomes that the owner has received, and returns the entry for the reply's grant. */
  onReply(seq: number, reported: readonly GrantOutcome[]): ChargedGrant {
    const wasHeld = (grant: ChargedGrant): boolean =>
      reported.some(([other, , held]) => other === grant.seq && held > 0);
    const grant = { seq, released: 0, held: 0 };
    this.#grants = [...this.#grants.filter(wasHeld), grant];
    return grant;
  }
}
