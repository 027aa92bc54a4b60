/** An isolate in virtual time. It reads requests as a Worker does, and reaches the owners without latency. */

import type { Client } from "../../../../shared/isolate/clients/client.ts";
import type { ClientStoreOptions } from "../../../../shared/isolate/clients/clients.ts";
import { createRefusal, type Decision } from "../../../../shared/isolate/decision.ts";
import {
  type AttemptOutcome,
  getLeaseRequestAt,
  type SentLeaseRequest,
} from "../../../../shared/isolate/leases/sender.ts";
import type { WaitingRequest } from "../../../../shared/isolate/request-decider.ts";
import { isClientExhausted } from "../../../../shared/isolate/view.ts";
import type { KeyHasher } from "../../../../shared/keys/key.ts";
import type { SpreadSample } from "../../../../shared/protocol/spread-sample.ts";
import type { RequestAttributes } from "../../../../shared/request/attributes.ts";
import { getCostAtHeaders, type ResponseAttributes } from "../../../../shared/rules/costs/response-cost.ts";
import { refuseAmbiguousKeys } from "../../../../shared/rules/keys/ambiguous-keys.ts";
import { ParsedRequest } from "../../../../shared/rules/keys/parsed-request.ts";
import type { CountedRequest, KeyExtractor } from "../../../../shared/rules/keys/request-key.ts";
import type { Matcher } from "../../../../shared/rules/matching/match.ts";
import { RuleSet } from "../../../../shared/rules/rule-set.ts";
import { type EpochMs, epochMs } from "../../../../shared/time.ts";
import type { ReplayOwners } from "./owners.ts";
import type { VirtualScheduler } from "./scheduler.ts";
import { VirtualRuntime } from "./virtual-runtime.ts";

/** The state that all isolates of one simulation share. */
export interface IsolateEnvironment {
  readonly scheduler: VirtualScheduler;
  readonly owners: ReplayOwners;
  readonly match: Matcher;
  readonly countings: readonly KeyExtractor[];
  readonly hashers: readonly KeyHasher[];
  /** Receives the samples of the allowed requests that are not reported to an owner. */
  readonly onSpreadSample: (sample: SpreadSample) => void;
}

/** Receives the decision for a request that a rule covers. */
export type DecisionCallback = (
  decision: Decision,
  ruleIndexes: readonly number[],
  keys: CountedRequest,
) => void;

/** A request that is not decided yet. `answer` is its logged response. */
interface InFlightRequest {
  readonly ruleIndexes: readonly number[];
  readonly keys: CountedRequest;
  readonly answer: ResponseAttributes;
  readonly done: DecisionCallback;
}

export class ReplayIsolate extends VirtualRuntime {
  readonly #environment: IsolateEnvironment;

  constructor(environment: IsolateEnvironment, options: ClientStoreOptions) {
    super(environment.scheduler, options);
    this.#environment = environment;
  }

  /** Handles a request. `done` is not called if no rule covers it. */
  request(attributes: RequestAttributes, response: ResponseAttributes, done: DecisionCallback): void {
    const { match, countings } = this.#environment;
    const keys = new ParsedRequest(countings, attributes);
    let set = refuseAmbiguousKeys(keys.removeLifted(match(attributes, keys.client)), keys);
    if (set.refusedBy === undefined && keys.isPreflight) {
      set = RuleSet.empty(this.clients.rules, true).withRules(
        set.indexes.filter((index) => !keys.isFreePreflight(index)),
      );
      for (const index of set.indexes) {
        keys.selectPreflightCounter(
          index,
          isClientExhausted(this.clients, index, keys, this.now()),
          undefined,
        );
      }
    }
    if (set.isEmpty) {
      return;
    }
    const pending: InFlightRequest = { ruleIndexes: set.indexes, keys, answer: response, done };
    if (set.refusedBy !== undefined) {
      done(createRefusal(set.refusedBy), set.indexes, keys);
    } else {
      this.#proceed(this.requests.decide(set, keys, this.now()), pending);
    }
  }

  now(): EpochMs {
    return epochMs(this.#environment.scheduler.now);
  }

  /** A replay has no thundering herd to avoid. */
  protected jitter(): number {
    return 0;
  }

  #proceed(outcome: Decision | WaitingRequest, pending: InFlightRequest): void {
    const { answer: response, keys, ruleIndexes, done } = pending;
    if (outcome.kind === "waiting") {
      this.wait(outcome, (next) => this.#proceed(next, pending));
      return;
    }
    const decided =
      outcome.reservedCharges === undefined
        ? outcome
        : this.requests.onResponse(
            outcome,
            (rule, held) => getCostAtHeaders(rule, response, held, () => {}),
            this.now(),
          );
    const { spreadSamples } = this.requests;
    if (spreadSamples.length > 0) {
      for (const sample of spreadSamples.splice(0)) {
        this.#environment.onSpreadSample(sample);
      }
    }
    for (const client of outcome.due) {
      this.flush(client);
    }
    if (decided !== outcome) {
      for (const client of decided.due) {
        this.flush(client);
      }
    }
    done(decided, ruleIndexes, keys);
  }

  protected deliver(_client: Client, call: SentLeaseRequest, end: (outcome: AttemptOutcome) => void): void {
    this.#environment.owners.request(getLeaseRequestAt(call, this.now()), (reply) =>
      end({ kind: "replied", reply }),
    );
  }
}
