/**
 * A request comes in, and every rule that covers it must have credit for it: all or nothing.
 *
 *    weigh each rule ─┬─ one denies, as is known here ─▶ denied. Nothing is charged
 *                     ├─ all have credit ──────────────▶ admitted, and charged to each
 *                     └─ one needs its owner ──────────▶ waits ──answered──▶ weigh the others again
 *                                                          └──silence──▶ `on_failure` stands in for that rule
 *
 * Nearly all requests are decided on arrival, which builds nothing but the answer. A request that waits asks one owner after
 * the other, in the order of the rules. Credit that earlier rules gave is reserved for it meanwhile. Without the common order two
 * requests could each reserve what the other needs, and both be denied.
 */

import { overAt } from "../calendar.ts";
import { ANSWER_MAX, awaitsAnswer } from "../rules/answers.ts";
import type { Charged } from "../rules/requested.ts";
import { denies, type Rule } from "../rules/rule.ts";
import type { RuleSet } from "../rules/rule-set.ts";
import { after, type DurationMs, durationMs, type EpochMs, later, NEVER } from "../time.ts";
import type { Client } from "./client.ts";
import type { Clients, LabelOf } from "./clients.ts";
import {
  admission,
  type Decision,
  type HeldCharge,
  NO_RULES,
  NONE_DUE,
  type Quota,
  refusal,
} from "./decision.ts";
import type { How } from "./how.ts";
import { type Judged, Notes } from "./notes.ts";
import { isDenied, isRefused, newPart, type RulePart, weightOf } from "./part.ts";
import { noReservation } from "./reservation.ts";
import type { Picked } from "./sampler.ts";
import { type Cause, WAIT_MAX, type Waiter } from "./sender.ts";
import { blockedUntil, isQuotaKnown, isTooLarge, quotaDenied, shownQuota } from "./shown.ts";
import { WaitingRoom } from "./waiting-room.ts";

/** `Retry-After` of a 503: the owner may be reached again at any moment, and the quota is not used up. */
export const UNAVAILABLE_RETRY: DurationMs = durationMs(1_000);

/** A request, and what is known of it so far under each rule that covers it, in the rules' order. */
interface Undecided {
  readonly set: RuleSet;
  readonly charged: Charged;
  readonly parts: readonly RulePart[];
}

/** A request that waits for `client`'s owner: resume it when it is woken, at the latest at `until`. */
export interface WaitingRequest extends Undecided {
  readonly kind: "waiting";
  readonly client: Client;
  readonly waiter: Waiter;
  readonly until: EpochMs;
  /** What was read of the request. The shell may put a copy here, if it reads others into the same. */
  charged: Charged;
  /** The part that the owner has to decide. */
  readonly part: RulePart;
  /** The newest change of that rule when the request began to wait. */
  readonly changeId: number | undefined;
}

/** Keeps what clients use, under rules that want that. */
export interface Meter {
  /** A part of a request is decided, and was used or denied. */
  count(charged: Charged, part: RulePart, isAdmitted: boolean, now: EpochMs): void;
  /** For whom to add what will be known later. */
  userOf(charged: Charged, part: RulePart): object;
  add(ruleIndex: number, user: object, cost: number, now: EpochMs): void;
}

export interface RequestsOptions {
  readonly meter?: Meter;
  /** False makes every rule act as shadow. */
  readonly enforce: boolean;
  /** What owners are told of a key, only where `KEY_DISPLAY` allows it. */
  readonly labelOf?: LabelOf;
  /** Whether a client, by its tag, is counted exactly besides. Asked for every request. */
  readonly sampled?: (hi: number, lo: number) => boolean;
}

export class Requests {
  readonly #clients: Clients;
  readonly #options: RequestsOptions;
  readonly #denies: readonly boolean[];
  /** One for each rule, for the first look at a request. They are made once: a request that waits gets copies. */
  readonly #parts: readonly RulePart[];
  readonly #room = new WaitingRoom();
  readonly #notes: Notes;
  /** What is to be reported of requests that were admitted silently. The shell empties it after each decision. */
  readonly picked: Picked[];
  /** What rules made of requests of sampled clients: all that admitted one, or the one that denied it. The shell empties it as well. */
  readonly judged: Judged[];

  constructor(clients: Clients, options: RequestsOptions) {
    this.#clients = clients;
    this.#options = options;
    this.#denies = clients.rules.map((rule) => options.enforce && denies(rule));
    this.#parts = clients.allowances.map(newPart);
    this.#notes = new Notes(clients.sampler);
    this.picked = this.#notes.picked;
    this.judged = this.#notes.judged;
  }

  /**
   * Decides a request under all its rules, or says whose owner it waits for.
   * @param turn the quota of a rule under which the request has waited, and holds a turn
   */
  decide(set: RuleSet, charged: Charged, now: EpochMs, turn?: Quota): Decision | WaitingRequest {
    const quiet = set.indexes.length === 1 && turn === undefined && this.#admitQuietly(set, charged, now);
    if (quiet) return quiet;
    const parts = set.indexes.map((index) => this.#parts[index] as RulePart);
    if (turn !== undefined) {
      const place = parts.findIndex(({ allowance }) => allowance.rule === turn.rule);
      parts[place] = { ...(parts[place] as RulePart), settled: { how: "owner", turn } };
    }
    // All of them before any is looked up: then the processor fetches their entries together.
    for (const part of parts) this.#clients.identify(part, charged);
    return this.#look({ set, charged, parts }, now);
  }

  /**
   * A short way to what `#look` would decide for most requests: one plain rule, and a client below the threshold. It is worth
   * 1 to 2 % of a Worker's throughput. `undefined`, and nothing is charged, for any other request.
   */
  #admitQuietly(set: RuleSet, charged: Charged, now: EpochMs): Decision | undefined {
    const part = this.#parts[set.indexes[0] as number] as RulePart;
    const { rule } = part.allowance;
    if (rule !== set.enforced[0] || awaitsAnswer(rule) || rule.usage === true) return undefined;
    this.#clients.identify(part, charged);
    this.#clients.weigh(part, now);
    if (part.verdict !== "fits" || !this.#clients.countQuietly(part, now)) return undefined;
    this.#judge(part, rule, false, now);
    this.#notes.silent(part);
    return admission(rule, isQuotaKnown(part) ? [shownQuota(part, this.#clients.table, now)] : []);
  }

  /**
   * Decides a request that waited, now that there is an answer, or its time is over.
   * @param jitter in [0, 1)
   */
  resume(waiting: WaitingRequest, now: EpochMs, jitter: number): Decision | WaitingRequest {
    const { client, waiter, part } = waiting;
    const { sender } = client;
    if (waiter.state === "waits") {
      const until = sender.decidesAt(waiter);
      if (until > now) return { ...waiting, until };
      // The context that sent the Ask may have ended.
      sender.lost("deadline", now, jitter);
    }
    // A denial tells what is left under the other rules, too: others may have used some of it meanwhile.
    for (const each of waiting.parts) this.#clients.weigh(each, now);
    // The owner may have denied it by a limit that holds no more. That is not worth another round trip if the rule now rejects nobody.
    const { heard, change } = part.allowance;
    if (waiter.state === "denied" && waiting.changeId !== heard?.id && change?.mode === undefined)
      return this.#look(waiting, now);
    if (waiter.kept !== undefined) part.settled = { how: "owner", client, reservation: waiter.kept };
    else if (waiter.state !== "denied") {
      const denial = this.#withoutOwner(waiting, part, sender.cause ?? "deadline", now);
      if (denial !== undefined) return denial;
    } else if (this.#isEnforced(part)) return this.#deny(waiting, part, "owner", waiter.retryAt, now);
    else part.settled = { how: "owner", isDenied: true };
    return this.#look(waiting, now);
  }

  /** The one decision: on arrival, and whenever an owner has decided one more part. */
  #look(request: Undecided, now: EpochMs): Decision | WaitingRequest {
    let denied: RulePart | undefined;
    let asks: RulePart | undefined;
    for (const part of request.parts) {
      this.#clients.weigh(part, now);
      if (part.verdict === "ask") asks ??= part;
      else if (part.verdict === "denied" && this.#isEnforced(part)) denied ??= part;
    }
    if (denied !== undefined) {
      denied.client?.credit.denied(denied.cost, now);
      return this.#deny(request, denied, "blocked", blockedUntil(denied, now), now);
    }
    return asks === undefined ? this.#admit(request, now) : this.#ask(request, asks, now);
  }

  #isEnforced(part: RulePart): boolean {
    return this.#denies[part.index] === true && part.allowance.change?.mode === undefined;
  }

  #recordOf(part: RulePart, { charged }: Undecided, now: EpochMs): Client | undefined {
    return this.#clients.recordOf(part, charged, this.#options.labelOf, now);
  }

  /** One rule has no credit: the request waits for the client's owner. */
  #ask(looked: Undecided, asks: RulePart, now: EpochMs): Decision | WaitingRequest {
    const { set, charged } = looked;
    const place = looked.parts.indexOf(asks);
    // The next request reuses `looked.parts`: this one waits, so it needs copies.
    const parts = looked.parts.map((part) => ({ ...part }));
    const request = { set, charged, parts };
    const part = parts[place] as RulePart;
    const client = this.#recordOf(part, request, now);
    const mayDeny = (one: RulePart): boolean => one.settled === undefined && this.#isEnforced(one);
    const isOpen = parts.some((other, at) => at > place && mayDeny(other));
    const mayBeFree = isOpen || awaitsAnswer(part.allowance.rule);
    const waiter =
      client === undefined ? "no-room" : this.#enqueue(client, charged, part.cost, mayBeFree, now);
    if (client === undefined || typeof waiter === "string") {
      const cause = typeof waiter === "string" ? waiter : "no-room";
      return this.#withoutOwner(request, part, cause, now) ?? this.#look(request, now);
    }
    for (const before of parts.slice(0, place))
      if (before.verdict === "fits") this.#reserve(before, request, isOpen || mayDeny(part), now);
    const until = client.sender.decidesAt(waiter);
    return { kind: "waiting", client, waiter, until, ...request, part, changeId: part.allowance.heard?.id };
  }

  #enqueue(client: Client, charged: Charged, cost: number, isOpen: boolean, now: EpochMs): Waiter | Cause {
    if (!this.#room.hasRoom(client.sender.waiting, now)) return "no-room";
    if (!this.#clients.mayAsk(client, charged, now)) return "claim-budget";
    const waiter = client.sender.enqueue(cost, now, isOpen);
    if (typeof waiter !== "string") this.#room.enter(waiter, now);
    return waiter;
  }

  /** Reserves the credit that a rule has for the request. Without a record to note that in, the rule is looked at again. */
  #reserve(part: RulePart, request: Undecided, isOpen: boolean, now: EpochMs): void {
    const client = this.#recordOf(part, request, now);
    if (client === undefined) return;
    const until = client.credit.reservableUntil(part.cost, now);
    const reservation = client.credit.reserve(part.cost, until, isOpen);
    part.settled = { how: "credit", client, reservation };
  }

  /** The owner was not reached: `on_failure` stands in for it. Returns the denial, if it is one. */
  #withoutOwner(request: Undecided, part: RulePart, cause: Cause, now: EpochMs): Decision | undefined {
    const { rule, mayBeHigher } = part.allowance;
    // The owner was asked only in case it knows a higher limit. `on_failure` must not allow a cost that exceeds every known limit.
    if (mayBeHigher && isTooLarge(part, now) && this.#isEnforced(part))
      return this.#deny(request, part, "blocked", blockedUntil(part, now), now);
    // Its own thrift is no failure: the isolate counts the client alone until it may claim it.
    const onFailure = cause === "claim-budget" || isRefused(part, now) ? "local" : rule.onFailure;
    const { client } = part;
    part.settled = { how: "degraded", cause };
    if (onFailure === "open" || (onFailure === "local" && this.#clients.fitsAlone(part, cause, now))) {
      // Another rule's client may have taken the record's place: nothing would read what is noted there.
      if (client === undefined || client.slot < 0 || request.parts.length === 1) return undefined;
      const reservation = client.credit.promise(part.cost, after(now, WAIT_MAX));
      part.settled = { how: "degraded", cause, client, reservation };
      return undefined;
    }
    const retryAt = onFailure === "closed" ? after(now, UNAVAILABLE_RETRY) : overAt(rule, now);
    if (this.#isEnforced(part)) return this.#deny(request, part, "degraded", retryAt, now);
    part.settled = { how: "degraded", cause, isDenied: true };
    return undefined;
  }

  /**
   * The answer to an admitted request is known. Returns what was decided, with the quotas as they are now.
   * @param chargeOf what a rule that looks at answers charges for this one, of which it has held so much; `undefined` if it goes on
   * holding that
   */
  answered(
    decision: Decision,
    chargeOf: (rule: Rule, held: number) => number | undefined,
    now: EpochMs,
  ): Decision {
    const { held: all = [], ...rest } = decision;
    let { quotas } = decision;
    const due: Client[] = [];
    const held: HeldCharge[] = [];
    for (const one of all) {
      const { part, client, reservation, user } = one;
      const { rule } = part.allowance;
      const cost = chargeOf(rule, reservation.cost);
      if (cost === undefined) {
        held.push(one);
        continue;
      }
      if (client.credit.settle(reservation, cost, now)) this.#notes.silent({ ...part, cost });
      if (user !== undefined && cost > 0) this.#options.meter?.add(part.index, user, cost, now);
      if (client.sender.isNeeded(now)) due.push(client);
      const { table } = this.#clients;
      quotas = quotas.map((quota) => (quota.rule === rule ? shownQuota(part, table, now) : quota));
    }
    return { ...rest, quotas, due, ...(held.length > 0 && { held }) };
  }

  /** No enforced rule denies: charges the request to each rule that has room for it. */
  #admit(request: Undecided, now: EpochMs): Decision {
    const { set, charged, parts } = request;
    let decisive = parts[0] as RulePart;
    let due = NONE_DUE;
    let tags = NO_RULES;
    let degraded = NO_RULES;
    let held: readonly HeldCharge[] | undefined;
    const quotas: Quota[] = [];
    for (const part of parts) {
      const { rule } = part.allowance;
      this.#judge(part, rule, isDenied(part), now);
      if (weightOf(part) > weightOf(decisive)) decisive = part;
      const later = awaitsAnswer(rule) ? this.#hold(part, rule, request, now) : undefined;
      if (later !== undefined) held = [...(held ?? []), later];
      if (rule.usage === true && later?.user === undefined)
        this.#options.meter?.count(charged, part, true, now);
      if (isDenied(part)) {
        const mode = part.allowance.change?.mode ?? rule.mode;
        if (this.#options.enforce && mode === "enforce") tags = [...tags, rule];
        continue;
      }
      if (part.settled?.how === "degraded") degraded = [...degraded, rule];
      const client = later?.client ?? this.#charge(part, request, now);
      if (this.#isDue(client, charged, now)) due = [...due, client];
      if (set.enforced.includes(rule) && isQuotaKnown(part))
        quotas.push(shownQuota(part, this.#clients.table, now));
    }
    return {
      kind: "decided",
      admitted: true,
      how: decisive.settled?.how ?? (decisive.verdict === "denied" ? "blocked" : "credit"),
      rule: decisive.allowance.rule,
      unavailable: false,
      retryAt: isDenied(decisive) ? blockedUntil(decisive, now) : NEVER,
      quotas,
      tags,
      due,
      held,
      degraded: degraded === NO_RULES ? undefined : degraded,
      cause: decisive.settled?.cause,
    };
  }

  /** Whether an Ask of a client is due, and may leave. */
  #isDue(client: Client | undefined, charged: Charged, now: EpochMs): client is Client {
    return client?.sender.isNeeded(now) === true && this.#clients.mayAsk(client, charged, now);
  }

  /** Notes what a rule made of a client that is counted exactly. An exact count of requests knows nothing of their answers, nor of waiting. */
  #judge(part: RulePart, rule: Rule, isDenied: boolean, now: EpochMs): void {
    if (!awaitsAnswer(rule) && rule.waitMax === undefined && this.#options.sampled?.(part.hi, part.lo))
      this.#notes.judge(part, isDenied, now);
  }

  /**
   * Holds a part's cost until the answer is known. `undefined` where there is no place for a record, and of a rule that would have denied
   * the request, unless its use is told: the answer says how much that was.
   */
  #hold(part: RulePart, rule: Rule, request: Undecided, now: EpochMs): HeldCharge | undefined {
    // A place is one, whatever its answer says.
    const meter = rule.usage === true && rule.atOnce !== true ? this.#options.meter : undefined;
    if (isDenied(part) && meter === undefined) return undefined;
    const { cost, settled } = part;
    const client = settled?.client ?? this.#recordOf(part, request, now);
    if (client === undefined) return undefined;
    // What was admitted a window ago counts no more, but in a bucket. Whether its answer does is known when that comes.
    const isFree = rule.atOnce === true || (rule.window <= ANSWER_MAX && rule.algorithm !== "token-bucket");
    const until = after(now, isFree ? rule.window : durationMs(Math.min(ANSWER_MAX, rule.window)));
    const reservation = isDenied(part)
      ? noReservation(cost)
      : client.credit.hold(cost, until, isFree ? "free" : "charge", settled?.reservation);
    const held = { part: { ...part, client }, client, reservation };
    return meter === undefined ? held : { ...held, user: meter.userOf(request.charged, part) };
  }

  /** Counts a part as spent. Returns the client's record, if it has one. */
  #charge(part: RulePart, request: Undecided, now: EpochMs): Client | undefined {
    const { cost, settled } = part;
    if (settled?.turn !== undefined) return undefined;
    if (settled?.client !== undefined && settled.reservation !== undefined) {
      if (settled.client.credit.settle(settled.reservation, cost, now)) this.#notes.silent(part);
      return settled.client;
    }
    if (this.#clients.countQuietly(part, now)) {
      this.#notes.silent(part);
      return undefined;
    }
    const client = this.#recordOf(part, request, now);
    if (client === undefined) this.#clients.table.add(part.slot, cost, now, true);
    else {
      const paid = client.credit.spend(cost, now);
      if (paid === "lent") (this.#clients.paidByLoan[part.index] as number) += 1;
      else if (paid === "silent") this.#notes.silent(part);
    }
    return client;
  }

  /** Charges nothing, and gives back what was reserved for the request. */
  #deny(request: Undecided, denied: RulePart, how: How, until: EpochMs, now: EpochMs): Decision {
    const { set, charged, parts } = request;
    const { rule } = denied.allowance;
    const cause = denied.settled?.cause;
    const unavailable = how === "degraded" && cause !== "claim-budget" && rule.onFailure === "closed";
    const retryAt = later(until, now);
    this.#judge(denied, rule, true, now);
    const mayWait = rule.waitMax !== undefined;
    if (rule.usage === true && !mayWait) this.#options.meter?.count(charged, denied, false, now);
    let due = this.#isDue(denied.client, charged, now) ? [denied.client] : NONE_DUE;
    const quotas: Quota[] = [];
    for (const part of parts) {
      const { client, reservation } = part.settled ?? {};
      if (client !== undefined && reservation !== undefined) {
        client.credit.settle(reservation, 0, now);
        if (this.#isDue(client, charged, now)) due = [...due, client];
      }
      if (!set.enforced.includes(part.allowance.rule) || (part !== denied && !isQuotaKnown(part))) continue;
      const quota = shownQuota(part, this.#clients.table, now);
      if (part !== denied || unavailable) quotas.push(quota);
      // Nobody knows what is left where the owner was not reached.
      else if (how === "degraded") quotas.push({ ...quota, remaining: 0, resetAt: retryAt });
      else quotas.push(quotaDenied(part, quota, retryAt, now));
    }
    if (isRefused(denied, now)) return { ...refusal(rule), due };
    const tooLarge = !unavailable && isTooLarge(denied, now);
    const blocks = how === "degraded" ? undefined : denied.client?.credit.blocks;
    return {
      kind: "decided",
      admitted: false,
      how,
      rule,
      unavailable,
      retryAt,
      quotas,
      tags: NO_RULES,
      due,
      cause,
      barred: blocks?.isBarred(now) ? (blocks.isPenalty ? "penalty" : "by-hand") : undefined,
      ...(tooLarge && { tooLarge }),
      ...(mayWait && { over: { ...denied } }),
    };
  }
}
