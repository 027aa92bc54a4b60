/**
 * What people are shown of an account. It is an interface of its own, not made of its schema: the package's API answers with it,
 * and declarations of the package need no types of valibot.
 */
import type { EpochMs } from "../time.ts";

/** What became of a turn. `none`: nobody waits for it, or it was settled before, or its time was over. */
export interface TurnResult {
  readonly state: "held" | "waits" | "settled" | "none";
  /** When there may be room; left out for what never fits. */
  readonly retryAt?: EpochMs;
}

/** The account as people are shown it. */
export interface CommandResult {
  /** The rule's name. */
  readonly rule: string;
  /** The readable key where it was told, else its hash. */
  readonly key: string;
  /** The plan of the client's latest request, if the rule's plans share one counter. */
  readonly plan?: string;
  /** 0 for a key that no account is kept of. */
  readonly epoch: number;
  readonly window: number;
  /** Cost that weighs against the limit now. */
  readonly count: number;
  /** Besides `count`, what isolates held ahead after their last Asks: they may have used it since, or hand it back. */
  readonly lent?: number;
  /** Cost that a strict rule keeps back for sources that have not reported in this window. */
  readonly reserved?: number;
  /** Whether the owner has so much to do that it lends more at a time. Owners of older releases say none of the three. */
  readonly busy?: boolean;
  /** The key's limit: the override's if it has one. */
  readonly limit: number;
  /** Only in a message, as a policy has it. Who reads it gets a `limit` of 0. */
  readonly none?: boolean;
  /** Cost that fits now: of a token bucket it may be more than `limit`. Only of a `refund`, and if a cost was asked about, as `retryAt`. */
  readonly remaining?: number;
  /**
   * Null if a request of that cost would be admitted now, else when it would be told to come back. Owners of older releases
   * say neither of the two.
   */
  readonly retryAt?: EpochMs | null;
  /** When quota comes back. */
  readonly resetAt: EpochMs;
  /** Whether sources that know it have no credit of their own for the key. */
  readonly claimed: boolean;
  /** The data centre that asked first; empty if none did. */
  readonly claimedBy: string;
  /** How many sources it knows. */
  readonly sources: number;
  /** The end of a block, of a penalty, or of being full. */
  readonly blockedUntil: EpochMs | null;
  readonly override: { readonly limit: number; readonly until: EpochMs } | null;
  /**
   * Of a command that takes something back, whether there was anything: a block, a penalty or a used-up limit; for a `reset` also a
   * count, and for an override that one. Owners of older releases do not say it, nor the next.
   */
  readonly found?: boolean;
  /** Of `reset` and `unblock`: from then on every isolate that listens lets the key in. It is past, unless a hub was not reached in time. */
  readonly everywhereBy?: EpochMs;
  /** Of what is said about a turn. */
  readonly turn?: TurnResult;
}
