/** Sends lease requests to owners in virtual time. Requests of clients that share an owner are batched. */
import { LeaseBatcher } from "../../shared/isolate/leases/lease-batcher.ts";
import {
  type AttemptOutcome,
  getLeaseRequestAt,
  type SentLeaseRequest,
} from "../../shared/isolate/leases/sender.ts";
import type { LeaseRequest } from "../../shared/protocol/messages.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { between, type EpochMs } from "../../shared/time.ts";
import type { Environment } from "./environment.ts";
import type { CallResult } from "./owner.ts";

/** The isolate that sends the lease requests. */
export interface Caller {
  readonly world: CallerWorld;
  readonly alive: boolean;
  now(): EpochMs;
}

export interface CallObserver {
  onLeaseRequestSent(isolate: Caller, leaseRequest: LeaseRequest, again: boolean): void;
}

export interface CallerWorld extends Environment {
  readonly observer: CallObserver;
  call(
    isolate: Caller,
    name: string,
    leaseRequests: readonly LeaseRequest[],
    end: (result: CallResult) => void,
  ): void;
}

export class LeaseTransport {
  readonly #isolate: Caller;
  readonly #routes = new Map<string, LeaseBatcher>();

  constructor(isolate: Caller) {
    this.#isolate = isolate;
  }

  send(rule: Rule, name: string, call: SentLeaseRequest, deliver: (outcome: AttemptOutcome) => void): void {
    const { world } = this.#isolate;
    const isAgain = call.attempts > 1;
    if (isAgain) {
      world.tally.rows.retry += 1;
    }
    const now = this.#isolate.now();
    world.observer.onLeaseRequestSent(this.#isolate, getLeaseRequestAt(call, now), isAgain);
    // A lease request that the owner may hold is not batched, because it would delay the whole batch.
    if (rule.owners === 0 || call.request.patienceMs > 0) {
      this.#call(name, [getLeaseRequestAt(call, now)], ([outcome]) => deliver(outcome ?? { kind: "failed" }));
      return;
    }
    const route = this.#routes.getOrInsertComputed(name, () => new LeaseBatcher());
    const parcel = { call, deliver };
    // As with a promise, the call is sent after the current task.
    world.scheduler.after(between(now, route.enqueue(parcel, now)), () => {
      if (this.#isolate.alive && route.has(parcel)) {
        this.#carry(name, route, this.#isolate.now(), undefined);
      }
    });
  }

  #carry(name: string, route: LeaseBatcher, since: EpochMs, done: number | undefined): void {
    const now = this.#isolate.now();
    const load = route.takeBatch(since, now, done);
    if (load === undefined) {
      if (route.isEmpty) {
        this.#routes.delete(name);
      }
      return;
    }
    this.#call(
      name,
      load.items.map(({ call }) => getLeaseRequestAt(call, now)),
      (outcomes) => {
        load.items.forEach(({ deliver }, index) => {
          deliver(outcomes[index] ?? { kind: "failed" });
        });
        this.#carry(name, route, since, load.ticket);
      },
    );
  }

  /** Makes one call, and reports an outcome for each lease request. `end` may never be called. */
  #call(
    name: string,
    leaseRequests: readonly LeaseRequest[],
    end: (outcomes: readonly AttemptOutcome[]) => void,
  ): void {
    this.#isolate.world.call(this.#isolate, name, leaseRequests, (result) => {
      if (!this.#isolate.alive) {
        return;
      }
      if (typeof result === "string") {
        end(leaseRequests.map(() => ({ kind: result === "failed" ? "transient" : result })));
      } else {
        end(result.map((reply) => ({ kind: "replied", reply })));
      }
    });
  }
}
