/**
 * Turns at an owner. Whoever asks for one by name has his place in the order of asking, and holds what he is given until he says what
 * became of it:
 *
 *    asked ──no room──▶ waits, first come first served ──room──▶ held ──settled──▶ charged from then on
 *      └───────────────────────room──────────────────────────────▲  └──silence────▶ charged, when its time is over
 *
 * What is held counts all the while, and what it is charged counts from when it was settled: so whoever counts at the far end of a call, by
 * its arrival, never counts more than the limit. Waiters have tickets. They come again with them every few seconds, also to an owner that
 * has died in between, which knows from its row who was there before them.
 */
import type { Spending } from "../spending.ts";
import { after, type DurationMs, durationMs, type EpochMs, earlier, later, NEVER } from "../time.ts";
import type { StatedLimit } from "./request-limit.ts";

/** Turns of one client, given and awaited. A row has room for them. */
export const TURNS_MAX = 4_096;

/** A caller that is about to come again is waited for so long: or those behind it would go first whenever an owner dies. */
export const RETURN_MAX: DurationMs = durationMs(1_000);

/** A caller that does not come again keeps its place for so long, and lets others go first meanwhile. */
export const PLACE_KEPT: DurationMs = durationMs(60_000);

export interface Turn {
  /** 16 hex digits, of whoever asked. */
  readonly ticket: string;
  readonly cost: number;
  readonly askedAt: EpochMs;
  /** For so long it may be held. */
  readonly holdMs: DurationMs;
  /** NEVER while it waits. */
  heldAt: EpochMs;
  /** Somebody stands there until then, or is about to come again. NEVER after a restart: until it is looked at. */
  presentUntil: EpochMs;
  /** The caller knows that it holds the turn. A turn that nobody knows of is free again. */
  isTold: boolean;
  /** The limit of the caller's request. It is not stored, so it is missing after a restart until the caller asks again. */
  limit?: StatedLimit | undefined;
}

/** Turns that were given in one look. */
export interface Given {
  /** The tickets of those that are held from now on. */
  readonly tickets: readonly string[];
  /** The first that waits lacks what isolates hold. */
  readonly needsRecall: boolean;
}

/** What the account says of a cost. */
export interface Room {
  /** Whether it fits beside all that is spent, lent and held. */
  fits(cost: number): boolean;
  /** Whether it would, if isolates returned what they hold, or said when they spent it. */
  wouldFit(cost: number): boolean;
  /** When it would, if nobody spends anything more. */
  fitsAt(cost: number): EpochMs;
}

export class Turns {
  /** In the order of asking. */
  all: Turn[] = [];
  /** When to look again although nobody comes; NEVER for no need. */
  wakeAt: EpochMs = NEVER;

  of(ticket: string): Turn | undefined {
    return this.all.find((turn) => turn.ticket === ticket);
  }

  /** Cost that is held. */
  get held(): number {
    return this.all.reduce((sum, { cost, heldAt }) => (heldAt === NEVER ? sum : sum + cost), 0);
  }

  /** What is held, as it counts. */
  spent(now: EpochMs): Spending[] {
    const cost = this.held;
    return cost === 0 ? [] : [{ at: now, cost }];
  }

  /** The turns of callers that wait and are still connected. */
  waiting(now: EpochMs): readonly Turn[] {
    return this.all.filter((turn) => isWaiting(turn) && turn.presentUntil > now);
  }

  /** Their cost: it is not there for others. */
  awaited(now: EpochMs): number {
    return this.waiting(now).reduce((sum, { cost }) => sum + cost, 0);
  }

  /** The last moment at which a turn is held. Callers only wait while something else of the account counts. */
  get endsAt(): EpochMs {
    return this.all.map(heldUntil).reduce(later, NEVER);
  }

  /**
   * Somebody asks, or comes again.
   * @param waitMs so long he stands there: he gets his turn if it comes by then
   * @returns false if there is no place for one more
   */
  ask(
    asked: Pick<Turn, "ticket" | "cost" | "askedAt" | "holdMs" | "limit">,
    waitMs: DurationMs,
    now: EpochMs,
  ): boolean {
    const presentUntil = after(now, durationMs(waitMs + RETURN_MAX));
    const known = this.of(asked.ticket);
    if (known !== undefined) {
      known.presentUntil = later(known.presentUntil, presentUntil);
      // After a restart the turn may have been given under another request's limit, so it is judged again.
      if (known.limit === undefined && !known.isTold) known.heldAt = NEVER;
      known.limit = asked.limit;
      return true;
    }
    if (this.all.length >= TURNS_MAX) return false;
    const behind = this.all.findIndex(({ askedAt }) => askedAt > asked.askedAt);
    const turn = { ...asked, heldAt: NEVER, presentUntil, isTold: false };
    this.all.splice(behind < 0 ? this.all.length : behind, 0, turn);
    return true;
  }

  /** Takes a turn out: it is settled, or nobody waits for it any more. `undefined` for one that is not known, or no more. */
  take(ticket: string): Turn | undefined {
    const turn = this.of(ticket);
    if (turn !== undefined) this.all = this.all.filter((one) => one !== turn);
    return turn;
  }

  /** Held turns count no more. Callers that wait keep their places. */
  forgive(): void {
    this.all = this.all.filter(isWaiting);
  }

  /** Forgets those whose time is over. Returns what was held and never settled: it is to be charged. */
  expire(now: EpochMs): readonly Spending[] {
    for (const turn of this.all) if (turn.presentUntil === NEVER) turn.presentUntil = after(now, RETURN_MAX);
    const over = this.all.filter((turn) => endOf(turn) <= now);
    if (over.length > 0) this.all = this.all.filter((turn) => !over.includes(turn));
    return over.filter(({ isTold }) => isTold).map((turn) => ({ at: heldUntil(turn), cost: turn.cost }));
  }

  /** Gives turns to those who are first, as far as there is room under each one's own limit. */
  give(getRoom: (limit: StatedLimit | undefined) => Room, now: EpochMs): Given {
    this.wakeAt = NEVER;
    const tickets: string[] = [];
    let needsRecall = false;
    for (const turn of this.waiting(now)) {
      const room = getRoom(turn.limit);
      if (room.fits(turn.cost)) {
        turn.heldAt = now;
        tickets.push(turn.ticket);
        continue;
      }
      // Nobody goes before the first: a large cost would never get its turn.
      needsRecall = room.wouldFit(turn.cost);
      // Before it fits, callers may have gone: of those who wait, or of those who were given a turn.
      this.wakeAt = earlier(later(room.fitsAt(turn.cost), after(now, durationMs(1))), after(now, RETURN_MAX));
      break;
    }
    return { tickets, needsRecall };
  }
}

const isWaiting = ({ heldAt }: Turn): boolean => heldAt === NEVER;

/** When what is held has to be settled at the latest; NEVER for one that waits. */
const heldUntil = ({ heldAt, holdMs }: Turn): EpochMs => (heldAt === NEVER ? NEVER : after(heldAt, holdMs));

/** Of one that is held, but for nobody who knows of it, or that waits: when it is forgotten. */
function endOf(turn: Turn): EpochMs {
  if (isWaiting(turn)) return after(turn.presentUntil, PLACE_KEPT);
  return turn.isTold ? heldUntil(turn) : turn.presentUntil;
}
