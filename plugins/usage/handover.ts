/**
 * The isolate's side of usage that an owner records. A slow client has one lease request for each of its
 * requests, and the owner writes a row for each. The isolate offers that grant to the owner, and records only
 * what the owner has not.
 *
 * The owner records a grant before the isolate has used it. If the reply is lost or the grant stays unused,
 * the isolate has to report that for the counter's sake anyway. That lease request also corrects the usage.
 */
import type { UsageHandover } from "../../shared/isolate/leases/usage-handover.ts";
import type { LeaseRequest } from "../../shared/protocol/messages.ts";

interface Offer {
  readonly seq: number;
  /** The cost that the owner has recorded, or `undefined` if that is unknown. */
  recorded: number | undefined;
  /** The part of it for which requests were allowed. */
  spent: number;
  /** False once the next lease request has started. */
  isOpen: boolean;
}

export class Handover implements UsageHandover {
  readonly usageKey: string;
  readonly #usageId: LeaseRequest["usageId"];
  readonly #mayOffer: boolean;
  #offer: Offer | undefined;

  /** @param mayOffer false if the owner only records how the usage is paid for */
  constructor(rule: string, usageKey: string, mayOffer: boolean) {
    this.usageKey = usageKey;
    this.#usageId = { rule, key: usageKey };
    this.#mayOffer = mayOffer;
  }

  getFields(seq: number, isOnce: boolean): Pick<LeaseRequest, "usageId" | "usageKey" | "usageSpent"> {
    return { usageId: this.#usageId, ...this.#makeOffer(seq, isOnce && this.#mayOffer) };
  }

  #makeOffer(seq: number, isOnce: boolean): Pick<LeaseRequest, "usageKey" | "usageSpent"> {
    const offer = this.#offer;
    if (offer !== undefined && offer.spent !== offer.recorded) {
      offer.isOpen = false;
      // The owner remembers one grant of each isolate, so there is no new offer until it has confirmed this correction.
      return { usageSpent: [offer.seq, offer.spent] };
    }
    this.#offer = isOnce ? { seq, recorded: undefined, spent: 0, isOpen: true } : undefined;
    return isOnce ? { usageKey: this.usageKey } : {};
  }

  onGrant(seq: number, recorded: number): void {
    if (this.#offer?.seq === seq) {
      this.#offer.recorded = recorded;
    } else {
      this.#offer = undefined;
    }
  }

  take(cost: number): boolean {
    const offer = this.#offer;
    if (!offer?.isOpen || offer.spent + cost > (offer.recorded ?? 0)) {
      return false;
    }
    offer.spent += cost;
    return true;
  }
}
