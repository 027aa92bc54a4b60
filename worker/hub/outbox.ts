/**
 * Sends all that this isolate has to tell its hub and auditors; `shared/hub/letters.ts` says what and when. Counts and usage go over the
 * connection to the hub, at a twentieth of the price of a call. Without a connection they go by calls, like everything else.
 *
 * An isolate stays with one hub, in the region from which its first request came. Counts are cumulative, and would count twice at two
 * hubs.
 */

import type { Env } from "../../coordinator/env.ts";
import { sleep, within } from "../../coordinator/timer.ts";
import { Observations } from "../../shared/accuracy/observations.ts";
import { auditorName } from "../../shared/accuracy/report.ts";
import { type Letter, Letters, LOOK_PAUSE, type UsageTopic } from "../../shared/hub/letters.ts";
import type { Clients } from "../../shared/isolate/clients.ts";
import type { Judged } from "../../shared/isolate/notes.ts";
import type { Region } from "../../shared/places/region.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { type Sighting, SightingBox } from "../../shared/spread/sightings.ts";
import type { ReportedKey, Situation } from "../../shared/telemetry/report.ts";
import { Reporting } from "../../shared/telemetry/reporting.ts";
import type { Tally } from "../../shared/telemetry/tally.ts";
import { after, type DurationMs, durationMs, type EpochMs, epochMs, NEVER } from "../../shared/time.ts";
import { USAGE_PAUSE } from "../../shared/usage/parts.ts";
import { writeLog } from "../log.ts";
import { canCall, countCall } from "../owners/call-budget.ts";
import type { Background } from "../owners/courier.ts";

/** How long a context without a connection sends. The platform ends it 30 s after the response. */
export const TELLING_MAX: DurationMs = durationMs(27_000);

/** How long a call may take. A hub that has to start far away needs a few hundred ms. */
const CALL_MAX: DurationMs = durationMs(5_000);

/** The hub answers once usage is stored, and gathers it for USAGE_PAUSE before. */
const USAGE_CALL_MAX: DurationMs = durationMs(USAGE_PAUSE + CALL_MAX);

/** A context that has missed its timer for this long counts as cancelled. A wrong guess costs one more connection to the hub. */
const SILENCE_MAX: DurationMs = durationMs(3 * LOOK_PAUSE);

/** The sources of what a report says besides counts. */
export interface Surroundings {
  /** The isolate's id. */
  readonly isolate: string;
  readonly clients: Clients;
  /** Milliseconds since the last connection to the hub; null before the first. */
  watchAgeMs(now: EpochMs): number | null;
  /** Denied clients and unreachable owners. @param since the hub knows everything before */
  told(since: EpochMs, now: EpochMs): Pick<Situation, "denied" | "roster" | "adrift">;
  /** The busiest clients. @param wanted clients that a live page shows: rule version, dot, tag */
  busiest(wanted: ReadonlySet<string>, now: EpochMs): ReportedKey[];
}

/** The context of a request, which sends until it ends or another one begins. */
export interface Telling {
  readonly hub: Region;
  readonly endsAt: EpochMs;
  readonly background: Background;
  /** The connection of this context. The platform lets no other context use it. */
  socket: WebSocket | undefined;
  /** When the context last ran. */
  aliveAt: EpochMs;
}

/** The platform cancels a context without running any of its code, so the only sign is that its timer stops firing. */
export const isCancelled = ({ aliveAt }: Telling, now: EpochMs): boolean => now - aliveAt > SILENCE_MAX;

export class Outbox {
  readonly #env: Env;
  readonly #rules: readonly Rule[];
  readonly #counts: Reporting;
  readonly #sightings = new SightingBox();
  readonly #observations: Observations;
  readonly #letters: Letters;
  /** The hub of this isolate, once it listens to one. */
  #hub: Region | undefined;
  #telling: Telling | undefined;
  #wanted: ReadonlySet<string> = new Set();

  constructor(
    env: Env,
    tally: Tally,
    usage: UsageTopic | undefined,
    { isolate, clients, watchAgeMs, told, busiest }: Surroundings,
  ) {
    this.#env = env;
    this.#rules = tally.rules;
    this.#observations = new Observations(isolate, tally.rules);
    this.#counts = new Reporting(tally, isolate, (watched, now, since) => ({
      pop: clients.pop,
      watchAgeMs: watchAgeMs(now),
      entries: clients.table.size,
      capacity: clients.table.capacity,
      replacements: clients.table.replacements,
      paidByLoan: clients.paidByLoan,
      thresholds: clients.automaticThresholds(now),
      keys: watched ? busiest(this.#wanted, now) : [],
      ...told(since, now),
    }));
    this.#letters = new Letters({
      counts: this.#counts,
      usage,
      sightings: this.#sightings,
      observations: this.#observations,
    });
  }

  /** Takes outcomes of requests of clients that are counted exactly. */
  judged(judged: readonly Judged[]): void {
    for (const one of judged) this.#observations.note(one);
  }

  /** Takes a sighting of a client that may be spread thinly. */
  saw(sighting: Sighting): void {
    this.#sightings.put(sighting);
  }

  /** The source of the current reports, by which the hub finds the last receipt. */
  get source(): string {
    return this.#counts.source;
  }

  /** Sends from the context of a request that listens to the hub, in place of the one before. @param region where the request came from */
  begin(region: Region, endsAt: EpochMs, now: EpochMs, background: Background): Telling {
    this.#hub ??= region;
    return this.#begin(this.#hub, endsAt, now, background);
  }

  /** Sends from the context of this request if there is something to send and no other context does. Called after every decision. */
  keep(region: Region, now: EpochMs, background: Background): void {
    if (this.#telling !== undefined && isCancelled(this.#telling, now)) this.#abandon();
    if (this.#letters.isLeft(now) && canCall(background, now))
      this.#begin(this.#hub ?? region, after(now, TELLING_MAX), now, background);
  }

  #begin(hub: Region, endsAt: EpochMs, now: EpochMs, background: Background): Telling {
    const telling: Telling = { hub, endsAt, background, socket: undefined, aliveAt: now };
    this.#telling = telling;
    this.#letters.begin(now, endsAt);
    background.waitUntil(this.#run(telling));
    return telling;
  }

  async #run(telling: Telling): Promise<void> {
    for (let now = NEVER; now < telling.endsAt; ) {
      await sleep(Math.min(LOOK_PAUSE, telling.endsAt - Date.now()));
      if (telling !== this.#telling) return;
      now = epochMs(Date.now());
      telling.aliveAt = now;
      if (telling.socket === undefined && !canCall(telling.background, now)) return this.#abandon();
      // Guesses at the admin token have a limiter that does not listen. They are no requests of the site, which hubs count.
      for (const letter of this.#letters.take(now, this.#hub !== undefined)) this.#send(letter, telling);
    }
    // Nothing of a request is to stay in memory after it.
    this.#telling = undefined;
  }

  /** Lets the next request take over. Unconfirmed letters are sent again. */
  #abandon(): void {
    this.#telling = undefined;
    this.#letters.abandon();
  }

  #send(letter: Letter, { hub, socket, background }: Telling): void {
    const isForHub = letter.method === "report" || letter.method === "usage";
    if (socket === undefined || !isForHub) background.waitUntil(this.#call(letter, hub, background));
    else
      try {
        socket.send(letter.body);
      } catch {
        // The connection has just ended. Unconfirmed letters are sent again.
      }
  }

  async #call(letter: Letter, region: Region, background: Background): Promise<void> {
    const longest = letter.method === "usage" ? USAGE_CALL_MAX : CALL_MAX;
    // A hub of an older release may lack the method, which counts as a failed call.
    const call = async () => ({ value: await countCall(background, () => this.#carry(letter, region)) });
    const reply = await within(call(), longest).catch(() => undefined);
    this.#refused(this.#letters.answered(letter, reply, epochMs(Date.now())));
  }

  /** Takes a new stub for every call, as one can stay broken after an error. */
  #carry(letter: Letter, region: Region): Promise<unknown> {
    if (letter.method === "observe") {
      const { version } = this.#rules[letter.ruleIndex] as Rule;
      return this.#env.KEY_OWNER.getByName(auditorName(version)).observe(letter.body);
    }
    const hub = this.#env.REGION_HUB.getByName(region, { locationHint: region });
    if (letter.method === "report") return hub.report(letter.body);
    return letter.method === "usage" ? hub.usage(letter.body) : hub.sighted(letter.body);
  }

  /** Takes a message of the hub over a connection. */
  hear(text: string): void {
    this.#refused(this.#letters.hear(text));
  }

  #refused(error: string | undefined): void {
    if (error !== undefined) writeLog("error", () => ({ event: "report-refused", error }));
  }

  /** The connection of a context has ended. */
  disconnected(telling: Telling): void {
    telling.socket = undefined;
    if (telling === this.#telling) this.#letters.lost();
  }

  /** A live page is open. @param until when it has to ask again @param wanted clients that it shows */
  watched(until: EpochMs, wanted: readonly string[]): void {
    this.#wanted = new Set(wanted);
    this.#counts.watched(until, epochMs(Date.now()));
  }

  /** Something that live pages show has changed without a request. */
  stirred(): void {
    this.#counts.stirred();
  }
}
