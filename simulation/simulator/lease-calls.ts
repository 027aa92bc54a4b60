/**
 * Sends lease requests as encoded frames, as `worker/engine/owners/owner-transport.ts` does in production. An unreadable frame is a
 * bug and ends the run.
 */

import {
  decodeLeaseRequests,
  decodeReply,
  encodeLeaseRequests,
  encodeReply,
} from "../../shared/protocol/lease-codec.ts";
import type { LeaseRequest } from "../../shared/protocol/messages.ts";
import type { CallResult, Owner } from "./owner.ts";

/** The result of a call. */
export type FrameResult = Uint8Array | "failed" | "overloaded";
type Call = (frame: Uint8Array, end: (result: FrameResult) => void) => void;

/** @param call delivers a frame to the owner, and returns its reply */
export function sendEncoded(
  leaseRequests: readonly LeaseRequest[],
  call: Call,
  end: (result: CallResult) => void,
): void {
  call(encodeLeaseRequests(leaseRequests), (result) => {
    if (typeof result === "string") {
      end(result);
      return;
    }
    const reply = decodeReply(result, leaseRequests);
    if (!reply.ok) {
      throw new Error(`an isolate cannot decode its owner's reply: ${reply.error}`);
    }
    end(reply.replies);
  });
}

/** Decodes a frame at the owner, and encodes the reply. */
export function receiveEncoded(owner: Owner, frame: Uint8Array, reply: (result: FrameResult) => void): void {
  const read = decodeLeaseRequests(frame);
  if (!read.ok) {
    throw new Error("an owner cannot decode a lease request");
  }
  owner.receiveRequests(read.value, (result) =>
    reply(typeof result === "string" ? result : encodeReply(result)),
  );
}
