/** Sends an owner's announcements to the hubs of all regions. */

import type { Env } from "../platform/env.ts";
import { getHub } from "../platform/hub.ts";
import { withTimeout } from "../platform/timer.ts";
import { REGIONS, type Region } from "../shared/places/region.ts";
import { encodeAnnouncements } from "../shared/protocol/announcements.ts";
import type { Announcement } from "../shared/protocol/messages.ts";
import { LEASE_SCHEMA } from "../shared/protocol/schema.ts";
import { type DurationMs, durationMs, epochMs } from "../shared/time.ts";
import { RefusedAnnouncements } from "./owner/refused-announcements.ts";

/**
 * With the shortest window, an owner deletes an account 4 s after a command, and a hub ignores older
 * announcements for as long (`shared/hub/feed.ts`). A delivery has to be confirmed before that.
 */
const CONFIRM_TIMEOUT: DurationMs = durationMs(3_000);

const isOverloadError = (result: PromiseSettledResult<unknown> | undefined): boolean =>
  result?.status === "rejected" && Object(result.reason).overloaded === true;

export class Announcer {
  readonly #env: Env;
  /** The calls to the hubs that have not ended. Each ends after `CALL_TIMEOUT` at the latest. */
  readonly #inFlight = new Set<Promise<unknown>>();
  readonly #refused: RefusedAnnouncements;

  constructor(env: Env) {
    this.#env = env;
    this.#refused = new RefusedAnnouncements(env, (region, again) => this.#send([region], again));
  }

  /**
   * Sends announcements to all hubs in parallel. Returns false if any hub missed them. A missed announcement
   * reduces accuracy, but never increases the maximum overshoot.
   */
  async announce(announcements: readonly Announcement[]): Promise<boolean> {
    const onRefused = this.#refused.track(announcements, epochMs(Date.now()));
    const results = await this.#send(REGIONS, announcements);
    onRefused(REGIONS.filter((_, index) => isOverloadError(results[index])));
    return results.every((result) => result.status === "fulfilled" && result.value >= LEASE_SCHEMA);
  }

  async #send(
    regions: readonly Region[],
    announcements: readonly Announcement[],
  ): Promise<readonly PromiseSettledResult<number>[]> {
    const frame = encodeAnnouncements(announcements);
    const calls = Promise.allSettled(
      regions.map(async (region) => getHub(this.#env, region).announce(frame)),
    );
    this.#inFlight.add(calls);
    const results = await calls;
    this.#inFlight.delete(calls);
    return results;
  }

  /**
   * Returns true if all hubs have received the announcements in time, and all earlier calls have ended too.
   * Otherwise an older announcement may still arrive and replace them.
   * @param sent the result of the latest call of `announce`
   */
  async confirm(sent: Promise<boolean>): Promise<boolean> {
    const pending = [...this.#inFlight];
    const ended = sent.then((reachedAllHubs) => reachedAllHubs && Promise.all(pending).then(() => true));
    return (await withTimeout(ended, CONFIRM_TIMEOUT)) ?? false;
  }
}
