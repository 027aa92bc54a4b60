/**
 * Calls of an isolate to owners as bytes, as `coordinator/lease-client.ts` makes them in production. What either end cannot read is a
 * fault of the code, so it ends the run, unless one of them is of a release that says it otherwise.
 */

import { encode } from "../../shared/protocol/codec.ts";
import {
  decodeLeaseRequests,
  decodeReply,
  encodeLeaseRequests,
  encodeRefusal,
  encodeReply,
} from "../../shared/protocol/lease-codec.ts";
import type { LeaseRequest } from "../../shared/protocol/messages.ts";
import type { CallResult, Owner } from "./owner.ts";

/** How a call ends for its caller. */
export type FrameResult = Uint8Array | "failed" | "overloaded";
type Call = (frame: Uint8Array, end: (result: FrameResult) => void) => void;

/** @param call carries a frame to the owner, and its reply back */
export function askInBytes(
  asks: readonly LeaseRequest[],
  isOlder: boolean,
  call: Call,
  end: (result: CallResult) => void,
): void {
  call(isOlder ? encode(asks) : encodeLeaseRequests(asks), (result) => {
    if (typeof result === "string") {
      end(result);
      return;
    }
    const reply = decodeReply(result, asks);
    if (reply.ok) end(reply.replies);
    else if (reply.speaks !== undefined) end("failed");
    else throw new Error(`an isolate cannot read its owner: ${reply.error}`);
  });
}

/** An owner gets such a frame. */
export function hearAsks(owner: Owner, frame: Uint8Array, reply: (result: FrameResult) => void): void {
  const read = decodeLeaseRequests(frame);
  if (!read.ok && read.error === "malformed") throw new Error("an owner cannot read what it is asked");
  if (!read.ok || owner.isOlder) reply(encodeRefusal("unknown-schema"));
  else owner.ask(read.value, (result) => reply(typeof result === "string" ? result : encodeReply(result)));
}
