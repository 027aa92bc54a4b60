/**
 * What an owner records in an account's `pluginData`: the grants of slow clients, charges, the settled cost of
 * reservations, and how usage is paid for. Each function returns its input if the row need not change.
 */
import { getCalendarWindow, getUsageCalendar } from "../../../shared/calendar.ts";
import type { Figures } from "../../../shared/owner/account.ts";
import type { ActionByKind } from "../../../shared/protocol/commands.ts";
import type { GrantReply, LeaseRequest } from "../../../shared/protocol/messages.ts";
import type { RulePolicy } from "../../../shared/protocol/policy.ts";
import {
  after,
  type DurationMs,
  durationMs,
  type EpochMs,
  epochMs,
  NEVER,
  soonest,
} from "../../../shared/time.ts";
import { addToBook, type Book, type BookedUsage, openBook } from "./book.ts";
import { getPeriodStartLog, isPeriodStartHour } from "./collectors.ts";
import { HOUR_MS, toEpochHour } from "./parts.ts";
import { NO_SPLIT, type Split } from "./split.ts";

const DAY: DurationMs = durationMs(24 * HOUR_MS);

/**
 * An owner opens a book at this number of offers within a day. A book costs about seven rows a day, so
 * isolates can record a one-time client more cheaply. Made-up keys must not cause calls to the collectors
 * either.
 */
const OFFERS_MIN = 3;

/** The daily deliveries of all owners are spread over this time. */
const DELIVERY_SPREAD_MS = 30 * 60_000;

/**
 * The number of grants that can still be corrected, and of reservations that can still be settled. The oldest
 * are dropped.
 */
const GRANTS_MAX = 128;
const RESERVATIONS_MAX = 4_096;

/** An isolate's last recorded grant. */
type RecordedGrant = readonly [source: string, seq: number, cost: number, hour: number];
/** Only a concurrency slot has `expiresAt`. It is recorded then, unless it has been settled. */
type OpenReservation = readonly [ticket: string, cost: number, expiresAt?: EpochMs];

export interface AccountUsage {
  /** The names of the rule and of the client in usage records. */
  readonly rule: string;
  readonly key: string;
  /** The name of the Durable Object, which an alarm may not know. */
  readonly owner: string;
  /** By the name under which the collectors store usage. */
  readonly books: Readonly<Record<string, Book>>;
  readonly grants: readonly RecordedGrant[];
  readonly reservations: readonly OpenReservation[];
  /** The number of offers that were declined since a time, because there was no book. */
  readonly offers: readonly [count: number, since: number];
}

export const createAccountUsage = (rule: string, key: string, owner: string): AccountUsage => ({
  rule,
  key,
  owner,
  books: {},
  grants: [],
  reservations: [],
  offers: [0, 0],
});

export function setBook(usage: AccountUsage, log: string, book: Book | undefined): AccountUsage {
  const { [log]: previous, ...books } = usage.books;
  return book === previous
    ? usage
    : { ...usage, books: book === undefined ? books : { ...books, [log]: book } };
}

/** A rule may have a name such as `constructor`. */
export const getBook = ({ books }: AccountUsage, log: string): Book | undefined =>
  Object.hasOwn(books, log) ? books[log] : undefined;

const addUsage = (
  usage: AccountUsage,
  log: string,
  hour: number,
  cost: number,
  now: EpochMs,
  split: Split = NO_SPLIT,
): AccountUsage => {
  if (cost === 0 && split.every((figure) => figure === 0)) {
    return usage;
  }
  const added: BookedUsage = split.some(Number.isNaN) ? [cost] : [cost, split];
  return setBook(usage, log, addToBook(getBook(usage, log), hour, added, now));
};

function findGrant(
  { grants }: AccountUsage,
  source: string,
  seq: number | undefined,
): { readonly cost: number; readonly hour: number } | undefined {
  for (const [grantSource, grantSeq, cost, hour] of grants) {
    if (grantSource === source && grantSeq === seq) {
      return { cost, hour };
    }
  }
  return undefined;
}

const listOtherGrants = ({ grants }: AccountUsage, source: string): readonly RecordedGrant[] =>
  grants.filter(([other]) => other !== source);

/** Returns the cost that was recorded for a lease request. */
export const getRecordedCost = (usage: AccountUsage, { source, seq }: LeaseRequest): number =>
  findGrant(usage, source, seq)?.cost ?? 0;

/** Applies a lease request's `usageSpent`. */
export function correctGrant(usage: AccountUsage, request: LeaseRequest, now: EpochMs): AccountUsage {
  const [seq, spent = 0] = request.usageSpent ?? [];
  const grant = findGrant(usage, request.source, seq);
  if (grant === undefined || grant.cost <= spent) {
    return usage;
  }
  const corrected = addUsage(usage, usage.rule, grant.hour, spent - grant.cost, now);
  return { ...corrected, grants: listOtherGrants(usage, request.source) };
}

/**
 * Records the grant for a lease request with `usageKey`, if both collectors know of the book. Otherwise a
 * period could become final without it. Isolates also record the hour in which a period starts, because they
 * keep a second record of it.
 */
export function recordGrant(
  usage: AccountUsage,
  request: LeaseRequest,
  reply: GrantReply,
  policy: RulePolicy,
  now: EpochMs,
): AccountUsage {
  const wanted = request.want.reduce((sum, cost) => sum + cost, 0);
  const cost = Math.min(wanted, reply.credit - request.spent - request.kept);
  if (cost <= 0) {
    return usage;
  }
  const state = getBook(usage, usage.rule)?.state;
  if (state === undefined) {
    return countOffer(usage, now);
  }
  if (state !== "open" || isPeriodStartHour(getUsageCalendar(policy), now)) {
    return usage;
  }
  const hour = toEpochHour(now);
  const others = listOtherGrants(usage, request.source);
  const grant: RecordedGrant = [request.source, request.seq, cost, hour];
  return { ...addUsage(usage, usage.rule, hour, cost, now), grants: [...others, grant].slice(-GRANTS_MAX) };
}

function countOffer(usage: AccountUsage, now: EpochMs): AccountUsage {
  const [, firstOfferAt] = usage.offers;
  const [count, since] = now - firstOfferAt < DAY ? usage.offers : [0, Math.floor(now)];
  if (count + 1 < OFFERS_MIN) {
    return { ...usage, offers: [count + 1, since] };
  }
  return { ...setBook(usage, usage.rule, openBook(undefined, now)), offers: [0, 0] };
}

/** Remembers a reservation, so that its settlement is recorded once. */
export function addReservation(
  usage: AccountUsage,
  { ticket, cost }: ActionByKind<"acquire">,
  now: EpochMs,
  expiresAt?: EpochMs,
): AccountUsage {
  if (usage.reservations.some(([other]) => other === ticket)) {
    return usage;
  }
  const added: OpenReservation = expiresAt === undefined ? [ticket, cost] : [ticket, cost, expiresAt];
  const [, oldestCost = 0, oldestExpiry] = usage.reservations.at(-RESERVATIONS_MAX) ?? [];
  return {
    ...addUsage(usage, usage.rule, toEpochHour(now), oldestExpiry === undefined ? 0 : oldestCost, now),
    reservations: [...usage.reservations, added].slice(-RESERVATIONS_MAX),
  };
}

/** Returns when the next concurrency slot expires, or NEVER. */
export const getSlotExpiry = ({ reservations }: AccountUsage): EpochMs =>
  reservations.reduce((at, [, , expiresAt = NEVER]) => soonest(at, expiresAt), NEVER);

/** A slot is recorded when it ends. Otherwise its cancellation could change a period that is already final. */
export function recordExpiredSlots(usage: AccountUsage, now: EpochMs): AccountUsage {
  const isExpired = ([, , expiresAt]: OpenReservation): boolean =>
    expiresAt !== undefined && expiresAt <= now;
  const expired = usage.reservations.filter(isExpired);
  if (expired.length === 0) {
    return usage;
  }
  const total = expired.reduce((sum, [, cost]) => sum + cost, 0);
  const reservations = usage.reservations.filter((reservation) => !isExpired(reservation));
  return addUsage({ ...usage, reservations }, usage.rule, toEpochHour(now), total, now);
}

export function recordSettlement(
  usage: AccountUsage,
  { ticket, cost }: ActionByKind<"settle">,
  policy: RulePolicy,
  now: EpochMs,
): AccountUsage {
  const reservation = usage.reservations.find(([other]) => other === ticket);
  if (reservation === undefined) {
    return usage;
  }
  const [, reservedCost] = reservation;
  const finalCost = policy.atOnce && cost !== 0 ? reservedCost : (cost ?? reservedCost);
  const reservations = usage.reservations.filter((other) => other !== reservation);
  return recordCost({ ...usage, reservations }, finalCost, policy, now);
}

/** Records the final cost of a reservation, or a charge. */
export function recordCost(
  usage: AccountUsage,
  cost: number,
  policy: RulePolicy,
  now: EpochMs,
  split?: Split,
): AccountUsage {
  const logs = isPeriodStartHour(getUsageCalendar(policy), now)
    ? [usage.rule, getPeriodStartLog(usage.rule)]
    : [usage.rule];
  return logs.reduce((next, log) => addUsage(next, log, toEpochHour(now), cost, now, split), usage);
}

/** @param chargedAt the time of the charge, if the figures have a refund */
export function recordFigures(
  usage: AccountUsage,
  figures: Figures,
  chargedAt: EpochMs,
  policy: RulePolicy,
  now: EpochMs,
): AccountUsage {
  // A book keeps increases and corrections apart.
  const recorded = [Math.max, Math.min].reduce(
    (next, clamp) => recordCost(next, 0, policy, now, figures.map((figure) => clamp(0, figure)) as never),
    usage,
  );
  return addUsage(recorded, usage.rule, toEpochHour(chargedAt), 0, now, [0, 0, 0, figures[0]]);
}

/** Returns when to deliver next: shortly after midnight UTC, or after the hour in which the client's period ends. */
export function getNextDeliveryAt({ key }: AccountUsage, policy: RulePolicy, now: EpochMs): EpochMs {
  const delayMs = Number.parseInt(key.slice(0, 8), 16) % DELIVERY_SPREAD_MS;
  const midnight = now - (now % DAY) + DAY;
  const calendar = getUsageCalendar(policy);
  const periodEnd = calendar === undefined ? midnight : getCalendarWindow(calendar, now).end;
  return after(epochMs(Math.min(midnight, Math.ceil(periodEnd / HOUR_MS) * HOUR_MS)), durationMs(delayMs));
}
