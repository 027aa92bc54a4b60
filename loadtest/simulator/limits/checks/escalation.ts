/**
 * Where nothing fails, a penalty is earned only by a request that is over its own limit. It records that request's limit and mode, and
 * has the length of the client's next step in that request's `block_for`, whatever was deployed in between.
 */
import type { Answer, Ask, Granted } from "../../../../shared/protocol/messages.ts";
import { denies, type Rule } from "../../../../shared/rules/rule.ts";
import type { Report } from "../../checks/checker.ts";
import type { Owner } from "../../owner.ts";
import type { History } from "../history.ts";
import type { Ledger } from "../ledger.ts";
import type { Bans } from "./bans.ts";
import { LimitChecker } from "./checker.ts";
import { wasFull } from "./count.ts";

/** Two replies about one penalty name the same end, give or take a write and a tick. */
const SAME_MS = 12;

interface Earned {
  readonly at: number;
  readonly until: number;
  readonly penalty: Granted["penalty"];
  readonly capacity: number;
  /** When the client is back at the first step. */
  readonly forgottenAt: number;
}

export class Escalation extends LimitChecker {
  readonly name = "escalation";
  readonly #bans: Bans;
  readonly #last = new Map<Ledger, Earned>();

  constructor(history: History, report: Report, bans: Bans) {
    super(history, report);
    this.#bans = bans;
  }

  override answers(_owner: Owner, ask: Ask, answer: Answer): void {
    const { history } = this;
    const sent = history.findAsk(ask);
    if (sent === undefined || answer.kind !== "granted" || answer.seq !== ask.seq) return;
    const { penalty, barredMs = 0, retryMs, quota, overrideMs } = answer;
    if (penalty === undefined || !retryMs.some((ms) => ms > 0)) return;
    const { ledger, isolate } = sent;
    const { now, oracle, network } = history;
    const last = this.#last.get(ledger);
    const until = now + barredMs;
    if (last !== undefined && Math.abs(until - last.until) < SAME_MS) return;

    const waiting = ledger.entries.filter(
      (one) => one.isolate === isolate && one.from <= sent.at && one.until >= sent.at,
    );
    const [{ rule } = { rule: history.shape }] = waiting;
    const text = `${ledger.client} got the penalty ${JSON.stringify(penalty)} for ${barredMs} ms at ${isolate.name}`;
    const since = now - network.newsMs;
    const limits = waiting.flatMap((one) =>
      oracle.getLimits(ledger, one, history.getSpan(ledger, isolate, since)),
    );
    if (!wasFull(history, ledger, limits, 1, since, waiting[0]))
      this.fail(`${text}, but was under its limit`);
    const isOwn = waiting.some((one) => oracle.getStatedLimits(ledger, one).includes(penalty.limit));
    if (!isOwn || (penalty.shadow === true) === denies(rule))
      this.fail(`${text}, which is not the request's limit or mode`);

    const isPardoned =
      last === undefined || this.#bans.mayBeLifted(ledger, last.penalty, last.capacity, last.at - SAME_MS);
    if (last !== undefined && last.until > now + SAME_MS && !isPardoned)
      this.fail(`${text}, during another one`);
    const steps = [last?.forgottenAt ?? 0, ...(isPardoned ? [0] : [])].flatMap((forgottenAt) =>
      [now - SAME_MS, now + SAME_MS].map((at) => getStep(rule, forgottenAt - at)),
    );
    const lengths = getLengths(rule);
    const step = steps.find((one) => lengths[one] === barredMs);
    if (step === undefined)
      this.fail(`${text}, instead of ${[...new Set(steps.map((one) => lengths[one]))].join(" or ")} ms`);
    const quietMs = Math.min((step ?? 0) + 1, lengths.length - 1) * Math.max(...lengths);
    const capacity = overrideMs === undefined ? (quota?.capacity ?? 0) : 0;
    this.#last.set(ledger, { at: now, until, penalty, capacity, forgottenAt: until + quietMs });
    const { features } = history.world.tally;
    features.penalty += 1;
    if (step !== 0) features.escalation += 1;
  }
}

const getLengths = ({ blockFor, blockAgain = [] }: Rule): readonly number[] =>
  blockFor === undefined ? [] : [blockFor, ...blockAgain];

/** The ban length drops by one step for each quiet period, which is as long as the longest entry. */
function getStep(rule: Rule, leftMs: number): number {
  const lengths = getLengths(rule);
  return Math.min(lengths.length - 1, Math.ceil(Math.max(0, leftMs) / Math.max(...lengths)));
}
