/**
 * Connects this isolate to its hub. The isolate hears over the connection what owners announce, and `outbox.ts` sends counts and usage.
 * A connection lives under the `waitUntil` of the request that opened it; `shared/hub/watching.ts` says when it opens and closes. An
 * isolate without requests hears nothing: that costs accuracy, never the bound.
 */

import type { Env } from "../../coordinator/env.ts";
import { sleep, within } from "../../coordinator/timer.ts";
import { follow } from "../../shared/hub/feed.ts";
import {
  FIRST_FRAME_MAX,
  LAST_LOOK,
  WATCH_OVERLAP,
  type WatchEnd,
  Watching,
} from "../../shared/hub/watching.ts";
import type { Clients } from "../../shared/isolate/clients.ts";
import type { Region } from "../../shared/places/region.ts";
import type { RuleChange } from "../../shared/protocol/change.ts";
import { decodeFeed } from "../../shared/protocol/news.ts";
import type { KeyHash } from "../../shared/protocol/policy.ts";
import { CREDIT_SCHEMA } from "../../shared/protocol/schema.ts";
import type { DurationMs } from "../../shared/time.ts";
import { after, between, durationMs, type EpochMs, epochMs, NEVER } from "../../shared/time.ts";
import type { Background } from "../owners/courier.ts";
import type { OwnerClient } from "../owners/owner-client.ts";
import type { Outbox, Telling } from "./outbox.ts";
import { hubSocket } from "./socket.ts";

/** After a longer gap between connections the isolate may have missed the end of a block, or a recall of its credit. */
export const DEAF_MAX: DurationMs = durationMs(100);

/** How long an isolate waits for a request that opens the next connection. Owners wait longer for credit that they recall. */
const SUCCESSOR_MAX: DurationMs = durationMs(200);

/** Further uses of news. */
export interface Hearing {
  /** A client was let in by hand. */
  letIn(hash: KeyHash, now: EpochMs): void;
  heard(news: number): void;
  changes(changes: readonly RuleChange[], now: EpochMs): void;
}

export class Watch {
  readonly #clients: Clients;
  readonly #owners: OwnerClient;
  readonly #env: Env;
  readonly #outbox: Outbox;
  readonly #watching = new Watching();
  readonly #hearing: Hearing;
  /** When the last connection closed; NEVER before that. */
  #lastAt: EpochMs = NEVER;
  #open = 0;
  /** Until then the isolate expects to hear what it has missed, such as a change of a rule; NEVER once it has. */
  catchesUpBy: EpochMs = NEVER;

  constructor(clients: Clients, owners: OwnerClient, env: Env, outbox: Outbox, hearing: Hearing) {
    this.#clients = clients;
    this.#owners = owners;
    this.#env = env;
    this.#outbox = outbox;
    this.#hearing = hearing;
  }

  /** Milliseconds since the last connection; 0 during one, null before the first. */
  ageMs(now: EpochMs): number | null {
    if (this.#open > 0) return 0;
    // The clock may have been put back.
    return this.#lastAt === NEVER ? null : Math.max(0, between(this.#lastAt, now));
  }

  /** True if `keep` is to be called. Every request asks. */
  isDue(now: EpochMs): boolean {
    return this.#watching.isDue(now);
  }

  /** Opens a connection, as there is none, or none that lasts much longer. */
  keep(region: Region, now: EpochMs, background: Background): void {
    const until = this.#watching.open(now, Math.random());
    if (until === undefined) return;
    if (this.#open === 0 && this.#lastAt !== NEVER && between(this.#lastAt, now) > DEAF_MAX)
      this.#clients.doubt(now);
    if (this.#open === 0) this.catchesUpBy = after(now, FIRST_FRAME_MAX);
    const telling = this.#outbox.begin(region, after(until, LAST_LOOK), now, background);
    background.waitUntil(this.#run(until, telling));
  }

  /** Listens until WATCH_OVERLAP after `until`, and connects again if a connection breaks. */
  async #run(until: EpochMs, telling: Telling): Promise<void> {
    for (;;) {
      const how = await this.#listen(until, telling);
      const now = epochMs(Date.now());
      if (how === "lost") this.catchesUpBy = NEVER;
      const again = this.#watching.ended(how, until, now, Math.random());
      if (again === undefined) return this.#leave(telling.background);
      await sleep(between(now, again));
    }
  }

  /**
   * Returns credit if no request opened the next connection. Owners cannot recall it from a deaf isolate: they would count it as spent,
   * and deny clients that have room.
   */
  async #leave(background: Background): Promise<void> {
    await sleep(SUCCESSOR_MAX);
    const now = epochMs(Date.now());
    if (this.#open > 0 || !this.#watching.isDue(now)) return;
    for (const client of this.#clients.records()) {
      client.credit.leave(now);
      this.#owners.drive(client, background);
    }
  }

  /** Opens one connection, and returns why it ended. */
  async #listen(until: EpochMs, telling: Telling): Promise<WatchEnd> {
    const socket = await this.#connect(telling.hub);
    if (socket === undefined) return "lost";
    this.#watching.connected();
    const ended = new Promise<"gap" | "lost">((resolve) => {
      socket.addEventListener("message", (event) => {
        if (this.#hear(event.data, telling.background) === "gap") resolve("gap");
      });
      socket.addEventListener("close", () => resolve("lost"));
      socket.addEventListener("error", () => resolve("lost"));
    });
    socket.binaryType = "arraybuffer";
    socket.accept();
    this.#open += 1;
    telling.socket = socket;
    const closeAt = after(until, WATCH_OVERLAP);
    const outcome = (await within(ended, between(epochMs(Date.now()), closeAt))) ?? "expired";
    this.#open -= 1;
    this.#outbox.disconnected(telling);
    this.#lastAt = epochMs(Date.now());
    socket.close(1000, "a successor follows");
    return outcome;
  }

  #connect(hub: Region): Promise<WebSocket | undefined> {
    const { feed, number } = this.#watching.place;
    return hubSocket(
      this.#env,
      hub,
      `/watch?feed=${feed}&number=${number}&schema=${CREDIT_SCHEMA}&source=${this.#outbox.source}`,
    );
  }

  #hear(data: string | ArrayBuffer, background: Background): "next" | "gap" {
    if (typeof data === "string") {
      this.#outbox.hear(data);
      return "next";
    }
    const now = epochMs(Date.now());
    const frame = decodeFeed(new Uint8Array(data));
    if (!frame.ok) {
      console.error(JSON.stringify({ event: "unreadable-frame", error: frame.error }));
      return "next";
    }
    const { watched, changes } = frame.value;
    this.catchesUpBy = NEVER;
    if (changes !== undefined) this.#hearing.changes(changes, now);
    if (watched !== undefined) this.#outbox.watched(after(now, watched.forMs), watched.keys);
    for (const news of frame.value.news) {
      if (news.released === true) this.#hearing.letIn(news.key, now);
      const client = this.#clients.hear(news, now, Math.random());
      if (client !== undefined) this.#owners.drive(client, background);
    }
    this.#hearing.heard(frame.value.news.length);
    this.#outbox.stirred();
    return follow(this.#watching.place, frame.value);
  }
}
