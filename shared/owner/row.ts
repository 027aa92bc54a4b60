/**
 * The row: one client's account as it is kept in a Durable Object's storage. What is not in it is found out again: an
 * isolate that was asked to return credit is asked anew, and claims and blocks are announced under the higher epoch.
 *
 * A row without `slots` is one of an older release (`older-row.ts`).
 *
 * Behind the row stands until when it is worth keeping, for older code that an object is rolled back to: it may not be able
 * to read the row, and must neither delete it too early nor keep it for good.
 */
import * as v from "valibot";
import { termsSchema } from "../protocol/change-fields.ts";
import { decode, encode, openEnvelope, seal } from "../protocol/codec.ts";
import { overrideSchema } from "../protocol/commands.ts";
import { count, flag, hex, length, positive, time } from "../protocol/fields.ts";
import { policySchema, type RulePolicy } from "../protocol/policy.ts";
import { SCHEMA } from "../protocol/schema.ts";
import type { Spending } from "../spending.ts";
import { after, type DurationMs, durationMs, type EpochMs, epochMs, NEVER } from "../time.ts";
import { Account, expiresAt } from "./account.ts";
import { FOR_ROLLBACK, meterSchema, slotsOf, toldUntil } from "./older-row.ts";
import { getRequestLimit } from "./quota.ts";
import { type Share, SOURCES_HARD_MAX } from "./shares.ts";
import { TURNS_MAX, type Turn } from "./turns.ts";

/**
 * How far ahead an alarm is set, and how long a row that this code cannot read may ask to be kept. No account is
 * kept for longer than five windows of 30 days: a token bucket in debt is full for two, claimed for one more, and
 * one idle window follows. A block or an override of 90 days is followed by two of them. A later time is damage: the platform refuses alarms after the year 2189, and a row
 * that nobody can read would stay for good.
 */
export const ROW_KEEP_MAX: DurationMs = durationMs(200 * 86_400_000);

/** What was spent, oldest first: how long after the one before, the first since 1970; cost; and within how long, if that is known. */
const spendings = v.object({
  afterMs: v.array(count),
  costs: v.array(positive),
  spansMs: v.optional(v.array(count)),
});

const rowSchema = v.object({
  key: v.string(),
  policy: policySchema,
  label: v.exactOptional(v.string()),
  claimedBy: v.string(),
  epoch: count,
  penaltyUntil: time,
  penalty: v.exactOptional(
    v.object({
      until: time,
      forgottenAt: time,
      limit: v.exactOptional(count),
      changedLimit: v.exactOptional(count),
      shadow: flag,
    }),
  ),
  override: v.exactOptional(overrideSchema),
  change: v.exactOptional(termsSchema),
  former: v.exactOptional(v.array(v.object({ limit: positive, burst: positive, until: time })), []),
  meter: meterSchema,
  slots: v.exactOptional(spendings),
  /** Source, seq, spent, unused, until, last seen; paid, if anything was. */
  shares: v.exactOptional(
    v.pipe(
      v.array(
        v.union([
          v.strictTuple([v.string(), count, count, count, time, time]),
          v.strictTuple([v.string(), count, count, count, time, time, time, positive]),
        ]),
      ),
      v.maxLength(SOURCES_HARD_MAX),
    ),
    [],
  ),
  /** Ticket, cost, when it was asked for, for how long it may be held, since when it is, and whether somebody knows of that. */
  turns: v.exactOptional(
    v.pipe(
      v.array(v.strictTuple([hex(16), positive, time, length, time, v.boolean()])),
      v.maxLength(TURNS_MAX),
    ),
    [],
  ),
  warnedUntil: v.exactOptional(time, NEVER),
  foldedUntil: v.exactOptional(time, NEVER),
  forgivenUntil: v.exactOptional(time, NEVER),
  commandedAt: v.exactOptional(time, NEVER),
});

/**
 * Writes the account's row. A denial needs none, unless it bars the client, or its Ask has told something new.
 * @param keptUntil until when it is worth keeping
 */
export function encodeRow(account: Account, now: EpochMs, keptUntil = expiresAt(account, now)): Uint8Array {
  const { key, policy, label, claimedBy, epoch, slots, shares, override, former } = account;
  const { barredUntil, penalty, forgivenUntil, commandedAt, change } = account;
  const row = {
    ...FOR_ROLLBACK,
    ...{ key, policy, label, claimedBy, epoch, former, override },
    penalty,
    penaltyUntil: barredUntil > now ? barredUntil : NEVER,
    change,
    slots: writeSpendings(slots),
    shares: Array.from(shares.all, ([source, { seq, spent, unused, until, seenAt, paid }]) => [
      ...[source, seq, spent, unused, until, seenAt],
      ...(paid === undefined ? [] : [paid.at, paid.cost]),
    ]),
    turns: shares.turns.all.map(writtenTurn),
    foldedUntil: shares.foldedUntil > now ? shares.foldedUntil : undefined,
    forgivenUntil: forgivenUntil || undefined,
    warnedUntil: account.warnedUntil || undefined,
    commandedAt: commandedAt || undefined,
  };
  return encode(row, SCHEMA, keptUntil);
}

/** Reads a row as a new incarnation: one epoch higher. `undefined` when it is no row that this code can read. */
export function decodeRow(bytes: unknown): Account | undefined {
  const row = decode(rowSchema, bytes);
  if (!row.ok) return undefined;
  // The other fields have the same names and shapes in an account.
  const { epoch, penaltyUntil, penalty, meter, slots, shares, turns, foldedUntil, ...same } = row.value;
  const { key, policy } = same;
  const account: Account = Object.assign(new Account({ rule: policy, key, epochSeen: epoch }), same);
  account.barredUntil = penaltyUntil;
  // Older releases did not store the limit of a penalty.
  const changedLimit = penalty?.limit === undefined ? account.change?.limit : undefined;
  account.penalty = penalty && {
    limit: getRequestLimit(account),
    ...(changedLimit !== undefined && { changedLimit }),
    ...penalty,
  };
  account.slots = slots === undefined ? slotsOf(meter, policy) : readSpendings(slots);
  account.shares.foldedUntil = slots === undefined ? toldUntil(meter, policy) : foldedUntil;
  for (const share of shares) account.shares.all.set(share[0], shareOf(share, policy));
  account.shares.turns.all = turns.map(turnOf);
  return account;
}

const writtenTurn = ({ ticket, cost, askedAt, holdMs, heldAt, isTold }: Turn) =>
  [ticket, cost, askedAt, holdMs, heldAt, isTold] as const;

const turnOf = ([ticket, cost, askedAt, holdMs, heldAt, isTold]: ReturnType<typeof writtenTurn>): Turn => ({
  ...{ ticket, cost, askedAt, holdMs, heldAt, isTold },
  presentUntil: NEVER,
});

function writeSpendings(slots: readonly Spending[]): v.InferInput<typeof spendings> {
  return {
    afterMs: slots.map(({ at }, place) => at - (slots[place - 1]?.at ?? 0)),
    costs: slots.map(({ cost }) => cost),
    spansMs: slots.some(({ spanMs }) => spanMs !== undefined)
      ? slots.map(({ spanMs = 0 }) => spanMs)
      : undefined,
  };
}

function readSpendings({ afterMs, costs, spansMs }: v.InferOutput<typeof spendings>): Spending[] {
  let at = 0;
  return costs.map((cost, place) => {
    at += afterMs[place] ?? 0;
    const spanMs = spansMs?.[place] ?? 0;
    return { at: epochMs(at), cost, ...(spanMs > 0 && { spanMs: durationMs(spanMs) }) };
  });
}

type Written = readonly [string, number, number, number, EpochMs, EpochMs, EpochMs?, number?];

const shareOf = (
  [source, seq, spent, unused, until, seenAt, at, cost]: Written,
  { atOnce }: RulePolicy,
): Share => ({
  ...{ seq, spent, unused, seenAt },
  // Isolates of commit 314bc4d spent at once what they were granted, and say no more of it. Their shares have a colon in the name.
  until: at !== undefined && source.includes(":") ? at : until,
  // What of it may come back is not in the row. A place always does: so isolates are asked before anybody is denied for it.
  paid: at === undefined || cost === undefined ? undefined : { at, cost, ...(atOnce && { open: cost }) },
  recalledAt: NEVER,
  isTelling: false,
  lateMs: durationMs(0),
  isLost: false,
});

/** A row that no release reads, and each leaves alone for so long. */
export const rowKeptFor = (ms: DurationMs, now: EpochMs): Uint8Array =>
  seal(2 ** 31 - 1, null, after(now, ms));

/**
 * Until when to keep a row that `decodeRow` cannot read: newer code may come back to it, unless this object replaces it
 * with a row of its own before. NEVER for one that nobody can read, because it is damaged.
 */
export function keepUnreadableUntil(bytes: unknown, now: EpochMs): EpochMs {
  const envelope = openEnvelope(bytes);
  if (envelope === undefined || envelope.schema <= SCHEMA) return NEVER;
  const [until] = envelope.rest;
  return typeof until === "number" && until <= after(now, ROW_KEEP_MAX) ? epochMs(until) : NEVER;
}
