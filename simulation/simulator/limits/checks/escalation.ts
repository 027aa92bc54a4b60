/**
 * Where nothing fails, a penalty is earned only by a request that is over its own limit. It records that request's limit and mode, and
 * has the length of the client's next step in that request's `block_for`, whatever was deployed in between.
 */
import { isDeepStrictEqual } from "node:util";
import type { GrantReply, LeaseReply, LeaseRequest } from "../../../../shared/protocol/messages.ts";
import { isEnforced } from "../../../../shared/rules/enforced.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import type { Report } from "../../checks/checker.ts";
import type { Owner } from "../../owner.ts";
import { type History, listWaiting, type SentRequest } from "../history.ts";
import type { Entry, Ledger } from "../ledger.ts";
import type { Bans } from "./bans.ts";
import { LimitChecker } from "./checker.ts";
import { wasFull } from "./count.ts";

/** Two replies about one penalty name the same end, give or take a write and a tick. */
const SAME_MS = 12;

type Penalty = NonNullable<GrantReply["penalty"]>;

interface Earned {
  readonly at: number;
  readonly until: number;
  readonly penalty: Penalty;
  readonly limitInForce: number;
  /** When the client is back at the first step, as far as the replies tell. */
  readonly forgottenAt: readonly number[];
}

/** A reply that rejects a request during a penalty. */
interface Rejection {
  readonly sent: SentRequest;
  readonly reply: GrantReply;
  readonly penalty: Penalty;
  /** True if the penalty has the limit and the mode of a request that waited for this reply. */
  readonly isOwn: boolean;
}

export class Escalation extends LimitChecker {
  readonly name = "escalation";
  readonly #bans: Bans;
  readonly #last = new Map<Ledger, Earned>();
  /** Those of the current step. */
  readonly #rejections: Rejection[] = [];

  constructor(history: History, report: Report, bans: Bans) {
    super(history, report);
    this.#bans = bans;
  }

  override onReplySent(_owner: Owner, leaseRequest: LeaseRequest, reply: LeaseReply): void {
    const { history } = this;
    const sent = history.findSentRequest(leaseRequest);
    if (sent === undefined || reply.kind !== "granted" || reply.seq !== leaseRequest.seq) {
      return;
    }
    const { penalty, retryMs } = reply;
    if (penalty === undefined || !retryMs.some((ms) => ms > 0)) {
      return;
    }
    const isOwn = listWaiting(sent).some(
      (one) =>
        history.oracle.getStatedLimits(sent.ledger, one).includes(penalty.limit) &&
        (penalty.shadow === true) !== isEnforced(one.rule),
    );
    this.#rejections.push({ sent, reply, penalty, isOwn });
  }

  /** All replies that leave together report a new penalty, so the request that earned it need not get the first one. */
  override onStep(): void {
    const rejections = this.#rejections.splice(0);
    for (const rejection of rejections) {
      if (rejection.isOwn || !rejections.some((other) => other.isOwn && isSamePenalty(rejection, other))) {
        this.#checkRejection(rejection);
      }
    }
  }

  #checkRejection({ sent, reply, penalty, isOwn }: Rejection): void {
    const { history } = this;
    const { barredMs = 0, quota, overrideMs } = reply;
    const { ledger, isolate } = sent;
    const { now } = history;
    const waiting = listWaiting(sent);
    const lengths = getLengths(waiting[0]?.rule);
    const step = lengths.indexOf(barredMs);
    const until = now + barredMs;
    const forgottenAt = until + Math.min(step + 1, lengths.length - 1) * Math.max(...lengths);
    const limitInForce = overrideMs === undefined ? (quota?.limit ?? 0) : 0;
    const earned = { at: now, until, penalty, limitInForce, forgottenAt: [forgottenAt] };
    const last = this.#last.get(ledger);
    const mayBeFirst =
      last === undefined ||
      this.#bans.mayBeLifted(ledger, last.penalty, last.limitInForce, last.at - SAME_MS);
    if (
      last !== undefined &&
      Math.abs(until - last.until) < SAME_MS &&
      isDeepStrictEqual(penalty, last.penalty)
    ) {
      // A new penalty may happen to end with one that was lifted. Then both are possible.
      if (mayBeFirst && step >= 0) {
        this.#last.set(ledger, { ...last, until, forgottenAt: [...last.forgottenAt, forgottenAt] });
      }
      return;
    }
    this.#last.set(ledger, earned);
    history.world.tally.features.penalty += 1;
    if (step > 0) {
      history.world.tally.features.escalation += 1;
    }

    const possibleSteps = [...(last?.forgottenAt ?? []), ...(mayBeFirst ? [0] : [])].flatMap((time) =>
      [now - SAME_MS, now + SAME_MS].map((at) => getStep(lengths, time - at)),
    );
    const problem =
      this.#checkEarner(ledger, waiting, isOwn) ??
      (!mayBeFirst && last.until > now + SAME_MS ? "during another one" : undefined) ??
      (possibleSteps.includes(step)
        ? undefined
        : `instead of step ${possibleSteps.join(" or ")} of [${lengths}]`);
    if (problem !== undefined) {
      this.fail(
        `${ledger.client} got the penalty ${JSON.stringify(penalty)} for ${barredMs} ms at ${isolate.name}, ${problem}`,
      );
    }
  }

  /** @param waiting the requests of which one earned the penalty */
  #checkEarner(ledger: Ledger, waiting: readonly Entry[], isOwn: boolean): string | undefined {
    const { history } = this;
    const { oracle, now, network } = history;
    const since = now - network.propagationMs;
    const limits = waiting.flatMap((one) =>
      oracle.getLimits(ledger, one, history.getSpan(ledger, one.isolate, since)),
    );
    // The rejected request is among the undecided ones, which count.
    if (!wasFull(history, ledger, limits, 0, since)) {
      return "but was under its limit";
    }
    return isOwn ? undefined : "which is not the request's limit or mode";
  }
}

const isSamePenalty = (a: Rejection, b: Rejection): boolean =>
  a.sent.ledger === b.sent.ledger &&
  a.reply.barredMs === b.reply.barredMs &&
  isDeepStrictEqual(a.penalty, b.penalty);

const getLengths = (rule: Rule | undefined): readonly number[] =>
  rule?.blockFor === undefined ? [] : [rule.blockFor, ...(rule.blockAgain ?? [])];

/** The ban length drops by one step for each quiet period, which is as long as the longest entry. */
const getStep = (lengths: readonly number[], leftMs: number): number =>
  Math.min(lengths.length - 1, Math.ceil(Math.max(0, leftMs) / Math.max(...lengths)));
