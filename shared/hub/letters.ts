/**
 * Says what an isolate has to send, and when: its counts, the usage of clients, sightings of clients that are spread thinly, and
 * observations of clients that are counted exactly. Each topic gathers news for a pause of its own. Unconfirmed news is sent again:
 *
 *    nothing ──news──▶ gathering ──pause──▶ sent ──confirmed──▶ nothing
 *                          ▲                 │
 *                          └──lost, refused──┘
 *
 * Letters are numbered, so a repeated one counts once. Only sightings are not: a repeated one claims a client a little sooner.
 */
import { OBSERVE_PAUSE, type Observations } from "../accuracy/observations.ts";
import { encodeSightings, type Sighting, type SightingBox } from "../spread/sightings.ts";
import { decodeReceipt, readReceipt } from "../telemetry/report.ts";
import type { Reporting } from "../telemetry/reporting.ts";
import { between, type DurationMs, durationMs, type EpochMs, NEVER } from "../time.ts";

/** The pause between two looks at what there is to send. */
export const LOOK_PAUSE: DurationMs = durationMs(1_000);

/** The platform ends a context sooner. */
const CONTEXT_MAX: DurationMs = durationMs(30_000);

const AT_ONCE: DurationMs = durationMs(0);

/** A message. `method` is the receiver's: `observe` of an auditor, or one of the hub's. */
export type Letter =
  | { readonly method: "report"; readonly body: Uint8Array }
  | { readonly method: "usage"; readonly body: string }
  | { readonly method: "sighted"; readonly body: Uint8Array; readonly sightings: readonly Sighting[] }
  | { readonly method: "observe"; readonly body: Uint8Array; readonly ruleIndex: number };

/** The usage of clients, under rules that keep it. */
export interface UsageTopic {
  /** How long it may gather; `undefined` if there is nothing to send. */
  readonly pause: DurationMs | undefined;
  /** Returns all unconfirmed usage as messages. */
  tell(): readonly string[];
  heard(text: string): void;
}

export interface Topics {
  readonly counts: Reporting;
  readonly usage: UsageTopic | undefined;
  readonly sightings: SightingBox;
  readonly observations: Observations;
}

export class Letters {
  readonly #topics: Topics;
  #begunAt: EpochMs = NEVER;
  #endsAt: EpochMs = NEVER;
  /** When a topic was last sent, or had nothing to send. */
  readonly #quietAt = new Map<Letter["method"], EpochMs>();

  constructor(topics: Topics) {
    this.#topics = topics;
  }

  /** The context of a request looks once a second from now on, in place of the one before. */
  begin(now: EpochMs, endsAt: EpochMs): void {
    if (!this.#isLooking(now)) {
      // There was a gap without looks, which does not count as gathering.
      this.#begunAt = now;
      this.#quietAt.clear();
    }
    this.#endsAt = endsAt;
    this.#topics.counts.lost();
  }

  /** The context has stopped looking before its time, so another one may begin. */
  abandon(): void {
    this.#endsAt = NEVER;
  }

  /** A context that seems to last for longer has ended, and the clock was put back: usage would wait until it is as late again. */
  #isLooking(now: EpochMs): boolean {
    const left = between(now, this.#endsAt);
    return left > 0 && left <= CONTEXT_MAX;
  }

  /** True if there is something to send and no context looks any more. Counts alone wait for the next request. */
  isLeft(now: EpochMs): boolean {
    if (this.#isLooking(now)) return false;
    const { usage, sightings, observations } = this.#topics;
    return usage?.pause !== undefined || sightings.size > 0 || observations.due(now).length > 0;
  }

  /**
   * Returns what to send now. The last look of a context sends everything, as the next request may be far away.
   * @param withCounts false if the hub is not to know of them
   */
  take(now: EpochMs, withCounts: boolean = true): readonly Letter[] {
    const isLast = now >= this.#endsAt;
    const { counts, usage, sightings, observations } = this.#topics;
    const letters: Letter[] = [];
    const isDue = (method: Letter["method"], pause: DurationMs | undefined): boolean =>
      this.#isDue(method, isLast && pause !== undefined ? AT_ONCE : pause, now);
    if (withCounts && isDue("report", counts.pause(now)))
      letters.push({ method: "report", body: counts.report(now) });
    if (isDue("usage", usage?.pause))
      for (const body of usage?.tell() ?? []) letters.push({ method: "usage", body });
    if (sightings.size > 0) {
      const seen = sightings.empty();
      letters.push({ method: "sighted", body: encodeSightings(seen), sightings: seen });
    }
    const observed = observations.due(now);
    if (isDue("observe", observed.length > 0 ? OBSERVE_PAUSE : undefined))
      for (const ruleIndex of observed) {
        const body = observations.take(ruleIndex, now);
        if (body !== undefined) letters.push({ method: "observe", body, ruleIndex });
      }
    return letters;
  }

  #isDue(method: Letter["method"], pause: DurationMs | undefined, now: EpochMs): boolean {
    const quietAt = this.#quietAt.get(method) ?? this.#begunAt;
    if (pause !== undefined && between(quietAt, now) < pause) return false;
    this.#quietAt.set(method, now);
    return pause !== undefined;
  }

  /**
   * Takes the end of a call.
   * @param reply what it returned; `undefined` if it failed or took too long
   * @returns the error, if the hub could not read a report
   */
  answered(letter: Letter, reply: { readonly value: unknown } | undefined, now: EpochMs): string | undefined {
    const { counts, usage, sightings, observations } = this.#topics;
    switch (letter.method) {
      case "report": {
        const receipt = decodeReceipt(reply?.value);
        counts.lost();
        return receipt.ok ? counts.answered(receipt.value) : undefined;
      }
      case "usage":
        usage?.heard(String(reply?.value));
        return undefined;
      case "sighted":
        if (reply === undefined) sightings.putBack(letter.sightings, now);
        return undefined;
      case "observe":
        if (reply?.value === true) observations.acknowledged(letter.ruleIndex, letter.body);
        else if (reply !== undefined) observations.refused(letter.ruleIndex, letter.body, now);
        return undefined;
    }
  }

  /** Takes a confirmation over a connection. Returns the error, if the hub could not read a report. */
  hear(text: string): string | undefined {
    const receipt = readReceipt(text);
    if (receipt !== undefined) return this.#topics.counts.answered(receipt);
    this.#topics.usage?.heard(text);
    return undefined;
  }

  /** The connection has ended, and the last report may not have arrived. */
  lost(): void {
    this.#topics.counts.lost();
  }
}
