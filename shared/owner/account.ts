/**
 * One client's account at its owner. The owner lends credit to isolates, and never more than the limit.
 *
 * State: what was spent, and when (`slots`); what each isolate holds (`shares`); Asks that wait for an answer (`waiting`).
 *
 *                  what was spent, and all that is lent, leaves room
 *            ┌──────────────────────────────────────────────────────▶ granted
 *    an Ask ─┼─ it would, if others returned what they hold ────────▶ recall, then look again
 *            └─ no: the limit is spent ─────────────────────────────▶ denied; full, if nothing at all fits
 *
 * `take` takes an Ask: it learns what the isolate has spent, and serves. `serve` looks at all that wait: after each Ask, and at `nextAt`.
 * How spending counts is its algorithm's matter (`algorithms.ts`).
 *
 * Invariant: whenever credit is given, spent in the last window + unused credit ≤ limit. So in any interval of one window only
 * what isolates admit silently can go beyond the limit. And nobody is denied while what was spent leaves room, unless an isolate
 * that holds credit does not answer.
 *
 * Failures: an isolate that does not answer a recall has ended or is out of reach. What it holds then counts as spent, as it may
 * have been, until it reports or its time is over. An owner that dies comes back from its row: no answer that gives credit
 * is sent before that is written.
 */

import { longestWindow } from "../calendar.ts";
import type { Terms } from "../protocol/change.ts";
import type { Override } from "../protocol/commands.ts";
import type { Answer, Ask, Granted, News } from "../protocol/messages.ts";
import { ONCE_LIFE, RECALL_MAX } from "../protocol/messages.ts";
import { isHub, isolateOf, type RulePolicy } from "../protocol/policy.ts";
import { capacity } from "../rules/capacity.ts";
import { loanLife } from "../rules/loans.ts";
import type { Spending } from "../spending.ts";
import type { DurationMs, EpochMs } from "../time.ts";
import { after, between, durationMs, earlier, later, NEVER, soonest } from "../time.ts";
import { algorithmOf, type FormerLimit, inTurn } from "./algorithms.ts";
import { AGAIN, type Awaited, budgetOf, type Grant, grant, roomOf } from "./grant.ts";
import { type Announced, isExceeded, NOTHING_ANNOUNCED, newsOf, noticeOf } from "./news.ts";
import { type Penalty, penaltyOf } from "./penalty.ts";
import { asOf, endOverride, fitsFrom, fullUntil, getRequestLimit, quotaOf, usedOf } from "./quota.ts";
import { applyRequestLimit, viewAccount } from "./request-limit.ts";
import { type GrantedCost, heldBy, lastMoment, type Share, Shares } from "./shares.ts";

/** How far a source's clock may run ahead of an owner's. Cloudflare's machines keep NTP time; 1 s is generous. */
export const CLOCK_SKEW_MAX: DurationMs = durationMs(1_000);

/**
 * When nothing may be lent, an isolate asks for a loan no sooner than this. By then it has to report its last requests anyway.
 */
export const NO_LOANS: DurationMs = durationMs(3_000);

export class Account {
  readonly key: string;
  policy: RulePolicy;
  label: string | undefined;
  /** The data centre whose Ask came first; empty before there was one. */
  claimedBy: string;
  /** Rises whenever the account is loaded anew; an answer of an older epoch is void. */
  epoch: number;
  /** Rises with everything that is said. */
  version = 0;
  /** When the client's cost was spent. Only its algorithm reads it. */
  slots: Spending[] = [];
  readonly shares: Shares = new Shares();
  barredUntil: EpochMs = NEVER;
  penalty: Penalty | undefined;
  /** The end of the window for which a warning was given. */
  warnedUntil: EpochMs = NEVER;
  override: Override | undefined;
  /** The newest change of the rule that an Ask or a command has brought. */
  change: Terms | undefined;
  /** Limits that held before, oldest first; only those of a bucket. */
  former: readonly FormerLimit[] = [];
  /** Spending before this time was forgiven by hand, and does not count, however late an isolate reports it. */
  forgivenUntil: EpochMs = NEVER;
  /** When somebody last changed it by hand, and everyone was told. */
  commandedAt: EpochMs = NEVER;
  /** Asks whose answers wait for what others hold, oldest first. Not stored: who asked asks again. */
  waiting: WaitingAsk[] = [];
  /** Not stored: after a restart it is announced anew. */
  announced: Announced = NOTHING_ANNOUNCED;
  /** True until a row with this epoch is written. */
  epochUnwritten = true;
  /** The object that keeps the account has so much to do that isolates should ask less often. Not stored. */
  isBusy = false;

  /** An account nobody has asked for yet. Its epoch is above any that the isolate has heard of. */
  constructor({ rule, key, label, pop = "", epochSeen = 0 }: Opening) {
    this.key = key;
    this.policy = rule;
    this.label = label;
    this.claimedBy = pop;
    this.epoch = epochSeen + 1;
  }
}

/** An Ask that waits for its answer. The requests that it is for wait at their isolate. */
interface WaitingAsk {
  readonly ask: Ask;
  /** The Ask's `kept`, as far as it counts: 0 after a reset. */
  kept: number;
  /** The calls that brought this Ask: each gets the answer. */
  readonly calls: number[];
  readonly answerBy: EpochMs;
  /** When to look at it again if no news comes. */
  readonly wakeAt: EpochMs;
}

export interface AnsweredAsk {
  readonly calls: readonly number[];
  readonly answer: Answer;
}

/** Work for the shell, in this order: store, answer, announce. */
export interface Step {
  readonly answers: readonly AnsweredAsk[];
  /** The row must be durable before anything leaves. */
  readonly store: boolean;
  readonly news: News | undefined;
  /** Tickets of turns that have come. */
  readonly turns?: readonly string[];
}

/** An account is opened for an Ask, or for a command, which comes from no isolate. */
export type Opening = Pick<Ask, "rule" | "key" | "label"> & Partial<Pick<Ask, "pop" | "epochSeen">>;

export const NO_STEP: Step = { answers: [], store: false, news: undefined };

/**
 * Learns from an Ask what its isolate has spent, then serves all that wait. `stale` means that a newer object owns this client, and this one must end.
 * @param call the shell's name for the call that brought it: its answer may be in this step or in a later one
 */
export function take(account: Account, ask: Ask, call: number, now: EpochMs): Step | "stale" {
  if (ask.epochSeen > account.epoch) {
    // Opened or loaded just now: the row that is about to be written proves that this is the object that owns the client.
    if (!account.epochUnwritten) return "stale";
    account.epoch = ask.epochSeen + 1;
  }
  const isChanged = !isHub(ask.source) && applyRequestLimit(account, ask, now);
  account.claimedBy ||= ask.pop;
  account.label ??= ask.label;
  if (isHub(ask.source)) {
    const step = serve(account, now, { isFound: true });
    const answer = answerOf(account, ask, { paid: 0, retryMs: [] }, now);
    return { ...step, answers: [...step.answers, { calls: [call], answer }] };
  }
  const { shares, policy } = account;
  const known = shares.all.get(ask.source);
  if (known !== undefined && ask.seq < known.seq) return only(call, { kind: "replaced", seq: ask.seq });
  if (!shares.hasPlace(ask.source, policy.grid.lengthMs, now))
    return only(call, { kind: "crowded", seq: ask.seq });
  if (known?.seq === ask.seq) {
    const first = account.waiting.find((one) => one.ask.source === ask.source);
    if (first !== undefined) return join(account, first, ask, call, now);
    // A repeated Ask gets the same grant again, and no more: its answer may have been lost, or be under way. If that was nothing
    // and there is room by now, the isolate is to ask anew: it may have heard the first answer, and not look at this one.
    enqueue(account, ask, call, now);
    return serve(account, now, { again: ask.source });
  }
  const credit = known === undefined ? 0 : known.spent + heldBy(known);
  const justSpent = learn(account, ask, known, now);
  enqueue(account, ask, call, after(now, ask.patienceMs));
  const step = serve(account, now);
  // Without this row an owner that restarts would count returned credit as spent, and miss silent credit that the isolate has told.
  return justSpent > 0 || ask.credit !== credit || isChanged ? { ...step, store: true } : step;
}

const only = (call: number, answer: Answer): Step => ({ ...NO_STEP, answers: [{ calls: [call], answer }] });

/**
 * A repeated Ask whose first copy still waits: both get the same answer. If the first copy was told to ask again, this one is told so,
 * too. A grant in this answer could go unheard, and would then keep others out for a window.
 */
function join(account: Account, first: WaitingAsk, ask: Ask, call: number, now: EpochMs): Step {
  if (first.calls.length === 0)
    return only(
      call,
      answerOf(viewAccount(account, ask, now), ask, { paid: 0, retryMs: ask.want.map(() => AGAIN) }, now),
    );
  first.calls.push(call);
  return NO_STEP;
}

/** An isolate that was told to ask again has kept its place. */
function enqueue({ waiting }: Account, ask: Ask, call: number, answerBy: EpochMs): void {
  const place = waiting.findIndex((one) => one.ask.source === ask.source);
  const calls = [...(waiting[place]?.calls ?? []), call];
  waiting[place < 0 ? waiting.length : place] = { ask, kept: ask.kept, calls, answerBy, wakeAt: answerBy };
}

/** Takes what an isolate reports. Returns what it has spent since its last Ask, within the last window. */
function learn(account: Account, ask: Ask, known: Share | undefined, now: EpochMs): number {
  const { shares, policy } = account;
  const unheard = shares.unheard(ask, now);
  let left = unheard;
  let lateMs = known?.lateMs ?? durationMs(0);
  for (const { agoMs, cost } of ask.recent) {
    if (left <= 0) break;
    const at = after(now, durationMs(-agoMs));
    charge(account, { at, cost: Math.min(cost, left) }, now);
    left -= cost;
    // Spending much later than the grant was paid by a loan, or waited for another rule.
    if (known?.paid !== undefined && at >= known.paid.at)
      lateMs = durationMs(Math.min(RECALL_MAX, between(known.paid.at, at)));
  }
  // `recent` covers one window, and a bucket is to be charged for older spending, too: at the time of the isolate's last Ask.
  const given = known === undefined ? 0 : Math.min(left, heldBy(known));
  if (known !== undefined && given > 0) charge(account, { at: known.seenAt, cost: given }, now);
  if (known === undefined) shares.lose(isolateOf(ask.source));
  const isAsked = known !== undefined && (known.isTelling || known.recalledAt !== NEVER);
  shares.all.set(ask.source, {
    ...{ seq: ask.seq, spent: ask.spent, seenAt: now, until: lentUntil(policy, now), lateMs },
    paid: grantedAt(now, ask.kept, ask.keptOpen),
    // Credit that cannot pay for the requests that wait comes back with them.
    unused: ask.want.length > 0 ? 0 : Math.max(0, ask.credit - ask.spent - ask.kept),
    ...{ recalledAt: NEVER, isLost: false, isTelling: ask.keptOpen !== undefined && isAsked },
  });
  // Spending without a time is from long ago: an owner that forgot the client need not store it.
  return unheard - left;
}

const grantedAt = (at: EpochMs, cost: number, open = 0): GrantedCost | undefined =>
  cost > 0 ? { at, cost, ...(open > 0 && { open }) } : undefined;

/** Until when credit that is given now may be used. A place is held for as long as its rule says. */
function lentUntil(policy: RulePolicy, now: EpochMs): EpochMs {
  const mostMs = algorithmOf(policy).lendMs(policy, now);
  return after(now, policy.atOnce === true ? mostMs : loanLife(policy.grid.lengthMs, mostMs));
}

/** @param carries what goes beyond the limit is owed */
export function charge(account: Account, spending: Spending, now: EpochMs, carries = false): void {
  const quota = quotaOf(account);
  if (spending.at < account.forgivenUntil) return;
  const { slots } = account;
  const { isFlow, add } = algorithmOf(quota);
  const isOwed = (carries && !isFlow) || quota.carries === true;
  for (const part of isOwed ? inTurn(slots, spending, quota) : [spending]) add(slots, part, quota, now);
}

interface Serving {
  /** The source whose last answer is given again. */
  readonly again?: string;
  readonly isFound?: boolean;
}

/** An Ask that is answered now. */
interface DecidedAsk {
  readonly one: WaitingAsk;
  /** Undefined if a later Ask of the same isolate has come. */
  readonly said: Grant | undefined;
}

/** Answers every Ask that can be answered. Called after each Ask, and at `nextAt`. */
export function serve(account: Account, now: EpochMs, serving: Serving = {}): Step {
  bringTo(account, now);
  account.version += 1;
  const { shares } = account;
  const { tickets, needsRecall } = shares.turns.give(
    (limit) => roomOf(limit === undefined ? account : viewAccount(account, limit, now), now),
    now,
  );
  // Isolates that need credit of others; an empty name where the account itself does.
  const needy = new Set<string>(needsRecall ? [""] : []);
  const decided = decide(account, needy, serving.again, now);
  // Hundreds of spendings are looked through for that: once for all that is said now.
  const full = fullUntil(account, now);
  // Isolates silently admitted more than the limit: each has to return its credit.
  if (full > now && isExceeded(account, now)) needy.add("");
  const isRecall = needy.size > 0 && shares.recall(needy.size === 1 ? [...needy].join() : "", now);
  const fullFor = (view: Account): EpochMs => (view === account ? full : fullUntil(view, now));
  const denied = decided.find(({ said }) => said?.retryMs.some((ms) => ms > 0));
  const isDenied = denied !== undefined;
  const deniedView = denied && viewAccount(account, denied.one.ask, now);
  const penalty = deniedView && penaltyOf(deniedView, fullFor(deniedView), now);
  if (penalty !== undefined) Object.assign(account, { penalty, barredUntil: penalty.until });
  const news = newsOf(account, { isDenied, isRecall, isFound: serving.isFound === true }, now, full);
  if (decided.length > 0 && full > account.announced.saidFullUntil)
    account.announced = { ...account.announced, saidFullUntil: full };
  const answers = decided.map(({ one: { ask, calls }, said }): AnsweredAsk => {
    if (said === undefined) return { calls, answer: { kind: "replaced", seq: ask.seq } };
    const view = viewAccount(account, ask, now);
    return { calls, answer: answerOf(view, ask, said, now, fullFor(view)) };
  });
  const isGranted = decided.some(({ said }) => said !== undefined && said.paid + said.lent > 0);
  const isBarred = penalty !== undefined;
  const store = isGranted || isBarred || tickets.length > 0 || account.epochUnwritten;
  return { answers, store, news, turns: tickets };
}

/** Looks at each Ask that waits, in order. Those that are not decided wait on. */
function decide(account: Account, needy: Set<string>, again: string | undefined, now: EpochMs): DecidedAsk[] {
  const { shares, policy } = account;
  const awaited: Awaited = new Map();
  const decided: DecidedAsk[] = [];
  const waiting: WaitingAsk[] = [];
  for (const one of account.waiting) {
    const { ask, kept, calls, answerBy } = one;
    const share = shares.all.get(ask.source);
    if (share?.seq !== ask.seq) {
      decided.push({ one, said: undefined });
      continue;
    }
    const given = ask.source === again ? (share.paid?.cost ?? 0) - ask.kept : undefined;
    // An Ask without an answer, or told to ask again, is judged anew: its isolate has not heard of any earlier grant.
    const keptOpen = Math.min(kept, ask.keptOpen ?? 0);
    if (given === undefined) share.paid = grantedAt(now, kept, keptOpen);
    if (calls.length === 0 && answerBy <= now) continue;
    const view = viewAccount(account, ask, now);
    const said = grant(view, ask, { mayLend: waiting.length === 0, given, awaited }, now);
    if (said.needsRecall) needy.add(ask.source);
    if (given === undefined) share.paid = grantedAt(now, kept + said.paid, keptOpen + said.open);
    const isPending = said.retryMs.includes(AGAIN);
    // An isolate can return what its own requests kept only once it has its answer, so that is not put off.
    const isAnswered = calls.length > 0 && (!isPending || said.paid + keptOpen > 0 || answerBy <= now);
    if (isAnswered) decided.push({ one, said });
    if (isAnswered && given === undefined) {
      share.unused += said.lent;
      share.until = lentUntil(policy, now);
      if (ask.once === true) takeForSpent(share, now);
    }
    const { wakeAt } = said;
    if (!isAnswered) waiting.push({ ...one, wakeAt: earlier(answerBy, wakeAt) });
    // An isolate that is told to ask again keeps its place until it does; unless it may have been told something else before.
    else if (isPending && said.paid === 0 && given === undefined)
      waiting.push({ ...one, calls: [], answerBy: after(now, RECALL_MAX), wakeAt });
  }
  account.waiting = waiting;
  return decided;
}

/** The isolate may never report again. So its grant ends soon, and counts as spent at that end unless a report says otherwise. */
function takeForSpent(share: Share, now: EpochMs): void {
  const { paid } = share;
  if (paid === undefined) return;
  // Still in the window in which it was granted.
  share.until = earlier(lastMoment(share), after(now, ONCE_LIFE));
  share.paid = { ...paid, at: share.until };
}

/**
 * Ends what is over by now: an override, credit, turns that nobody has settled. That is not stored: an owner that restarts does the
 * same to its row.
 */
export function bringTo(account: Account, now: EpochMs): void {
  expire(account, now);
  const { shares, policy } = account;
  const isPlace = policy.atOnce === true;
  // Places are never charged: they count only for as long as they may be held.
  const forgotten = shares.review(isPlace ? durationMs(0) : policy.grid.lengthMs, now);
  if (!isPlace) for (const spending of forgotten) charge(account, spending, now);
}

/** Ends an override and turns whose time is over. Turns that nobody settled are charged, and places are free. */
export function expire(account: Account, now: EpochMs): void {
  endOverride(account, now);
  const overdue = account.shares.turns.expire(now);
  if (account.policy.atOnce !== true) for (const spending of overdue) charge(account, spending, now);
}

/** When to serve again if no Ask comes before; NEVER if nobody waits. */
export const nextAt = ({ waiting, shares }: Account): EpochMs =>
  waiting.reduce((first, { wakeAt }) => soonest(first, wakeAt), shares.turns.wakeAt);

function answerOf(
  account: Account,
  ask: Ask,
  { paid, retryMs }: Pick<Grant, "paid" | "retryMs">,
  now: EpochMs,
  full: EpochMs = fullUntil(account, now),
): Granted {
  const { policy, shares, barredUntil, override, change } = account;
  const quota = quotaOf(account);
  const share = shares.all.get(ask.source);
  const unused = share?.unused ?? 0;
  const used = usedOf(account, now, ask.source);
  const isDry = ask.refill && unused === 0 && quota.lease !== undefined;
  // With something for each isolate, so that they do not all ask for every unit that time frees. What was just granted will be spent.
  const wanted = (): number => Math.min(capacity(quota), shares.isolates);
  const fitsAt = isDry ? fitsFrom(account, wanted(), share?.paid?.open ?? 0, now) : NEVER;
  const moreMs = Math.max(between(now, fitsAt), budgetOf(account) > 0 ? 0 : NO_LOANS);
  // A lease under an override or a changed limit ends with it, whatever the isolate knows about that.
  const until = share?.until ?? now;
  const limitUntil = override?.until ?? (change?.limit === undefined ? until : change.until);
  const usableUntil = earlier(until, limitUntil);
  // A denial that bars the client says for how long.
  const barMs = between(now, later(now, barredUntil));
  return {
    kind: "granted",
    seq: ask.seq,
    ...noticeOf(account, now, full),
    credit: ask.spent + ask.kept + paid + unused,
    // No longer than the owner counts it: what a repeated Ask is given again may be of a window that is over.
    creditMs: durationMs(Math.max(0, between(now, usableUntil))),
    retryMs: retryMs.map((ms) => (ms > 0 ? durationMs(Math.max(ms, barMs)) : ms)),
    ...(isDry && { moreMs: durationMs(moreMs) }),
    remaining: Math.max(0, capacity(quota) - used.cost),
    resetMs: between(now, used.overAt),
    ...(ask.codeLimit === undefined && override?.byCode === true && { codeLimit: getRequestLimit(account) }),
    ...(policy.tellSources === true && { sources: shares.isolates }),
    ...(account.isBusy && { busy: true }),
  };
}

/**
 * When nothing of the account is worth keeping any more. Isolates remember its epoch for two windows, and would take the
 * news of a new account for old.
 */
export function expiresAt(account: Account, now: EpochMs): EpochMs {
  const { policy, override, change, barredUntil, slots, shares, announced, commandedAt } = account;
  const windowMs = longestWindow(policy);
  const held = Array.from(shares.all.values(), ({ until }) => until).reduce(later, shares.turns.endsAt);
  // Isolates may have spent all that they were given, and told nobody: a bucket takes its time to fill again after that, too.
  const unreported = shares.unreported(held);
  const emptyAt = (then: Account): EpochMs =>
    algorithmOf(policy).fallsTo(0, slots, unreported, quotaOf(then), later(now, held));
  // It may fill more slowly once a change is over.
  const empty = later(emptyAt(account), change?.until ? emptyAt(asOf(account, change.until)) : NEVER);
  // `fallsTo` never returns a time before now, and an account that nobody asks for must not be kept for good.
  const counted = empty > now ? empty : NEVER;
  const said = later(announced.claimedUntil, commandedAt);
  const last = [counted, held, barredUntil, override?.until ?? NEVER, said].reduce(later);
  const keptUntil = after(last, durationMs(2 * windowMs + 2 * CLOCK_SKEW_MAX));
  return later(keptUntil, account.penalty?.forgottenAt ?? NEVER);
}
