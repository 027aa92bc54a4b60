/**
 * Connects this isolate to its hub. The isolate hears over the connection what owners announce, and `outbox.ts` sends counts and usage.
 * A connection lives under the `waitUntil` of the request that opened it; `shared/hub/watching.ts` says when it opens and closes. An
 * isolate without requests hears nothing: that costs accuracy, never the bound.
 *
 * The platform may cancel that request at any moment, and then none of its code runs again. A connection therefore counts as open only
 * while its request shows signs of life (`isCancelled`). Otherwise the next request opens a new one.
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
import { after, between, durationMs, type EpochMs, epochMs, later, NEVER } from "../../shared/time.ts";
import { canCall } from "../owners/call-budget.ts";
import type { Background } from "../owners/courier.ts";
import type { OwnerClient } from "../owners/owner-client.ts";
import { isCancelled, type Outbox, type Telling } from "./outbox.ts";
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
  /** The contexts with an open connection. Read it through `#isConnected`, which drops cancelled ones. */
  readonly #connected = new Set<Telling>();
  /** The latest context, while it listens or tries to connect. */
  #listener: Telling | undefined;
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
    if (this.#isConnected(now)) return 0;
    // The clock may have been put back.
    return this.#lastAt === NEVER ? null : Math.max(0, between(this.#lastAt, now));
  }

  /** True if `keep` is to be called. Every request asks. */
  isDue(now: EpochMs): boolean {
    return this.#watching.isDue(now) || this.#isListenerCancelled(now);
  }

  #isListenerCancelled(now: EpochMs): boolean {
    return this.#listener !== undefined && isCancelled(this.#listener, now);
  }

  #isConnected(now: EpochMs): boolean {
    for (const telling of this.#connected) {
      if (!isCancelled(telling, now)) continue;
      this.#connected.delete(telling);
      this.#lastAt = later(this.#lastAt, telling.aliveAt);
    }
    return this.#connected.size > 0;
  }

  /** Opens a connection, as there is none, or none that lasts much longer. */
  keep(region: Region, now: EpochMs, background: Background): void {
    if (!canCall(background, now)) return;
    if (this.#isListenerCancelled(now)) this.#watching.abandon();
    const until = this.#watching.open(now, Math.random());
    if (until === undefined) return;
    if (!this.#isConnected(now)) {
      if (this.#lastAt !== NEVER && between(this.#lastAt, now) > DEAF_MAX) this.#clients.doubt(now);
      this.catchesUpBy = after(now, FIRST_FRAME_MAX);
    }
    const telling = this.#outbox.begin(region, after(until, LAST_LOOK), now, background);
    this.#listener = telling;
    background.waitUntil(this.#run(until, telling));
  }

  /** Listens until WATCH_OVERLAP after `until`, and connects again if a connection breaks. */
  async #run(until: EpochMs, telling: Telling): Promise<void> {
    for (;;) {
      const how = await this.#listen(until, telling);
      const now = epochMs(Date.now());
      if (how === "lost") this.catchesUpBy = NEVER;
      if (telling === this.#listener && !canCall(telling.background, now)) this.#watching.abandon();
      const again = this.#watching.ended(how, until, now, Math.random());
      if (again === undefined) break;
      await sleep(between(now, again));
    }
    if (telling === this.#listener) this.#listener = undefined;
    await this.#leave(telling.background);
  }

  /**
   * Returns credit if no request opened the next connection. Owners cannot recall it from a deaf isolate: they would count it as spent,
   * and deny clients that have room.
   */
  async #leave(background: Background): Promise<void> {
    await sleep(SUCCESSOR_MAX);
    const now = epochMs(Date.now());
    if (this.#isConnected(now) || !this.#watching.isDue(now) || !canCall(background, now)) return;
    for (const client of this.#clients.records()) {
      client.credit.leave(now);
      this.#owners.drive(client, background);
    }
  }

  /** Opens one connection, and returns why it ended. */
  async #listen(until: EpochMs, telling: Telling): Promise<WatchEnd> {
    const socket = await this.#connect(telling);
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
    this.#connected.add(telling);
    telling.socket = socket;
    const closeAt = after(until, WATCH_OVERLAP);
    const outcome = (await within(ended, between(epochMs(Date.now()), closeAt))) ?? "expired";
    this.#connected.delete(telling);
    this.#outbox.disconnected(telling);
    this.#lastAt = epochMs(Date.now());
    socket.close(1000, "a successor follows");
    return outcome;
  }

  #connect({ hub, background }: Telling): Promise<WebSocket | undefined> {
    const { feed, number } = this.#watching.place;
    return hubSocket(
      this.#env,
      hub,
      `/watch?feed=${feed}&number=${number}&schema=${CREDIT_SCHEMA}&source=${this.#outbox.source}`,
      background,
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
