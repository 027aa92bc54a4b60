/**
 * The guarantee: in any interval of one window at most L + (k − 1)(T − 1 + N) is admitted, k being the lives of isolates that
 * admitted something in it. What `on_failure` admits comes on top and is not counted here. Nothing else is excused, but
 * that a clock which gains time makes a window shorter by as much, and that an isolate whose clock is wrong as a day or month of the
 * calendar ends counts twice. L is the highest limit that held when the credit can have
 * been given, and no less than one isolate may admit before it hears of a lower one. After a reset the interval begins anew, and what had just been granted to requests comes on top.
 *
 * Where a rule is changed, L is the highest limit that can have paid for the last request of any of these isolates: an isolate uses no
 * credit of an older limit once it has heard of a change, and what was admitted before counts on.
 */
import type { Decision } from "../../../shared/isolate/decision.ts";
import { epochMs, windowAt, windowStart } from "../../../shared/time.ts";
import type { Request } from "../request.ts";
import { Checker } from "./checker.ts";
import { type Admission, type ClientTruth, silenceOf, TICKS_MS } from "./truth.ts";

export class Bound extends Checker {
  readonly name = "bound";

  override decided(request: Request, decision: Decision): void {
    const { client } = request;
    for (const index of this.truth.counting(request, decision)) {
      const truth = this.truth.of(index, client);
      if (truth.rule.algorithm === "token-bucket") this.#checkBucket(truth);
      else this.#check(truth, this.#since(truth));
    }
  }

  /** From when on everything was admitted within one window that ends now. */
  #since(truth: ClientTruth): number {
    const { rule } = truth;
    const { now } = this.truth.world.agenda;
    const grid = truth.gridAt(now);
    const strayed = this.truth.strayedSince(truth, now - 2 * rule.window) + TICKS_MS;
    if (rule.algorithm === "sliding-window") return now - rule.window + strayed;
    const clock = this.truth.ownerOf(truth)?.clock;
    const windowOf = (at: number, aheadMs: number): number => windowAt(grid, epochMs(at + aheadMs));
    const aheadMs = clock?.aheadMs ?? 0;
    const start = windowStart(grid, windowOf(now, aheadMs)) - aheadMs + strayed;
    // An owner whose clock is put into another window begins it there.
    const moves = (clock?.steps ?? []).filter(
      ({ at, before, since }) => windowOf(at, before) !== windowOf(at, since),
    );
    return Math.max(start, ...moves.map(({ at }) => at));
  }

  /** Of all intervals that end now, whichever holds too much. */
  #check(truth: ClientTruth, windowSince: number): void {
    const { rule, client, admissions } = truth;
    const { since, granted } = this.#afterReset(truth, windowSince);
    // Lent credit may be spent for a window, but not in the next fixed one. Where clocks are wrong that began earlier.
    const strayed = this.truth.strayedSince(truth, this.truth.world.agenda.now - 2 * rule.window) + TICKS_MS;
    const lentSince = windowSince - strayed - (rule.algorithm === "sliding-window" ? rule.window : 0);
    const quotas = this.#quotas(truth, lentSince);
    const limits = quotas.filter(({ isOverride }) => isOverride).map((one) => one.limit);
    let limit = Math.max(silenceOf(rule), ...limits) + granted;
    const lives = new Lives((isolate) => this.#beginsElsewhere(truth, isolate));
    let sum = 0;
    for (const one of admissions.toReversed()) {
      if (one.at < since) break;
      if (!one.isPaid) continue;
      sum += one.cost;
      const before = lives.size;
      if (lives.add(one) > before && limits.length < quotas.length)
        for (const { capacity } of this.truth.limitsFor(truth, one.isolate, one.cameAt, one.at))
          limit = Math.max(limit, capacity + granted);
      const most = limit + (lives.size - 1) * silenceOf(rule);
      if (sum <= most) continue;
      const ms = this.truth.world.agenda.now - one.at;
      this.fail(
        `${client} was admitted ${sum} within ${ms.toFixed(1)} ms by ${lives.size} isolates, at most ${most} ` +
          `(limit ${limit}, threshold ${rule.threshold}, grace ${rule.grace}, window ${rule.window} ms)`,
      );
      return;
    }
  }

  /** Whether an isolate begins the calendar's windows at another time than the owner: it has its silent credit anew then. */
  #beginsElsewhere(truth: ClientTruth, { clock }: Admission["isolate"]): boolean {
    const apartMs = clock.wrongMs + (this.truth.ownerOf(truth)?.clock.wrongMs ?? 0);
    return truth.rule.calendar !== undefined && apartMs > 0;
  }

  /** Where intervals begin at the earliest, and what was granted before a reset and may be admitted only in them. */
  #afterReset(truth: ClientTruth, since: number): { readonly since: number; readonly granted: number } {
    const { now } = this.truth.world.agenda;
    const reset = truth.orders.resetBefore(now);
    if (reset === undefined) return { since, granted: 0 };
    const end = reset.at + this.truth.strayedSince(truth, reset.at) + TICKS_MS;
    // What was granted may be used for a window, also where the interval begins a moment after the reset.
    const usableSince = (end <= since ? since : reset.at) - truth.rule.window;
    const recent = truth.orders.resets.filter(({ at }) => at <= reset.at && at > usableSince);
    return { since: Math.max(since, end), granted: recent.reduce((sum, { granted }) => sum + granted, 0) };
  }

  #quotas(truth: ClientTruth, since: number): ReturnType<ClientTruth["orders"]["quotas"]> {
    const clock = this.truth.ownerOf(truth)?.clock;
    const { now } = this.truth.world.agenda;
    return truth.orders.quotas(since, now, (time) => clock?.strayedSince(time) ?? 0);
  }

  /** In any time τ: what a full bucket holds, what flows in, and what each isolate has silently in each window. */
  #checkBucket(truth: ClientTruth): void {
    const { rule, client, admissions, orders } = truth;
    const { window } = rule;
    const { now } = this.truth.world.agenda;
    const { since, granted } = this.#afterReset(truth, 0);
    const lives = new Lives();
    const isChanged = truth.changes.made.length > 0;
    /** The highest of the rule's limits in the interval. */
    const highest = { limit: 0, capacity: 0 };
    let sum = 0;
    for (const one of admissions.toReversed()) {
      if (one.at < since) break;
      if (!one.isPaid) continue;
      sum += one.cost;
      if (isChanged)
        for (const { limit, capacity } of this.truth.limitsFor(truth, one.isolate, one.cameAt, now)) {
          highest.limit = Math.max(highest.limit, limit);
          highest.capacity = Math.max(highest.capacity, capacity);
        }
      const ordered = this.#quotas(truth, one.at - window);
      const quotas = isChanged ? [highest, ...ordered.filter(({ isOverride }) => isOverride)] : ordered;
      const limit = Math.max(...quotas.map((quota) => quota.limit));
      const burst = Math.max(...quotas.map((quota) => quota.capacity)) + granted;
      const strayed = this.truth.strayedSince(truth, one.at - window) + TICKS_MS;
      const windows = (now - one.at + strayed) / window;
      const silent = lives.add(one) * silenceOf(rule) * (Math.ceil(windows) + 1);
      const flowed = isChanged ? limit * (now - one.at) : orders.flowed(one.at, now);
      const most = burst + (flowed + limit * strayed) / window + silent;
      if (sum <= most) continue;
      this.fail(
        `${client} was admitted ${sum} within ${(now - one.at).toFixed(1)} ms by ${lives.size} isolates, ` +
          `at most ${most.toFixed(2)} (limit ${limit}, burst ${burst}, threshold ${rule.threshold}, grace ${rule.grace})`,
      );
      return;
    }
  }
}

/** Isolates that admitted something. One that had to forget the client and saw it again counts twice. */
class Lives {
  readonly #seen = new Map<Admission["isolate"], Set<number>>();
  readonly #countsTwice: (isolate: Admission["isolate"]) => boolean;
  size = 0;

  /** @param countsTwice whether an isolate has its silent credit twice in a window without having forgotten anything */
  constructor(countsTwice: (isolate: Admission["isolate"]) => boolean = () => false) {
    this.#countsTwice = countsTwice;
  }

  add({ isolate, life }: Admission): number {
    if (!this.#seen.has(isolate) && this.#countsTwice(isolate)) this.size += 1;
    const lives = this.#seen.get(isolate) ?? new Set();
    this.#seen.set(isolate, lives);
    if (!lives.has(life)) this.size += 1;
    lives.add(life);
    return this.size;
  }
}
