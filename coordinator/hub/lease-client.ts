/** Sends lease requests from a hub to owners. */

import type { Env } from "../../platform/env.ts";
import { decodeReply, encodeLeaseRequests } from "../../shared/protocol/lease-codec.ts";
import type { LeaseReply, LeaseRequest } from "../../shared/protocol/messages.ts";

export class HubLeaseClient {
  readonly #env: Pick<Env, "KEY_OWNER">;
  /** An unreadable reply is logged only once, because a deployment affects all objects alike. */
  #hasWarned = false;

  constructor(env: Pick<Env, "KEY_OWNER">) {
    this.#env = env;
  }

  /**
   * Returns one reply for each lease request, or `undefined` if the owner runs an incompatible release.
   * Throws if the call fails.
   */
  async requestLeases(
    name: string,
    requests: readonly LeaseRequest[],
  ): Promise<readonly LeaseReply[] | undefined> {
    // A stub can remain unusable after an error, so each call gets a new one.
    const reply = decodeReply(
      await this.#env.KEY_OWNER.getByName(name).ask(encodeLeaseRequests(requests)),
      requests,
    );
    if (reply.ok) {
      return reply.replies;
    }

    const { error, speaks } = reply;
    if (!this.#hasWarned) {
      console.warn(JSON.stringify({ event: "unreadable-reply", error, speaks }));
    }
    this.#hasWarned = true;
    return undefined;
  }
}
