/** An isolate in the simulator's world that returns the audit and spread samples of each request. */

import { once } from "../../../cli/traffic/replay/simulation/scheduler.ts";
import { buildAuditEvent } from "../../../plugins/accuracy/logic/audit-event.ts";
import type { AuditEvent } from "../../../shared/isolate/claims/sample-buffer.ts";
import type { Decision } from "../../../shared/isolate/decision.ts";
import {
  RequestDecider,
  type RequestDeciderOptions,
  type WaitingRequest,
} from "../../../shared/isolate/request-decider.ts";
import type { SpreadSample } from "../../../shared/protocol/spread-sample.ts";
import { RuleSet } from "../../../shared/rules/rule-set.ts";
import { between } from "../../../shared/time.ts";
import type { Isolate, IsolateOptions } from "../../../simulation/simulator/isolate.ts";
import type { World } from "../../../simulation/simulator/world.ts";

/** The decision on a request, and its samples. */
export interface Outcome extends Decision {
  readonly auditEvents: readonly AuditEvent[];
  readonly spreadSamples: readonly SpreadSample[];
}

export class AuditedIsolate {
  readonly isolate: Isolate;
  readonly #world: World;
  readonly #requests: RequestDecider;

  constructor(
    world: World,
    place = 0,
    {
      isAudited = () => true,
      ...options
    }: Partial<RequestDeciderOptions> & { isAudited?: (hi: number) => boolean } = {},
    isolateOptions: Partial<IsolateOptions> = {},
  ) {
    this.#world = world;
    this.isolate = world.createIsolate(place, { table: { sets: 64 }, ...isolateOptions });
    this.isolate.listen();
    this.#requests = new RequestDecider(this.isolate.clients, {
      enforce: true,
      getAuditEvent: (part, ...rest) => (isAudited(part.hi) ? buildAuditEvent(part, ...rest) : undefined),
      ...options,
    });
  }

  /** Sends a request under all rules. `done` is called once it is decided. */
  send(client: string, done: (outcome: Outcome) => void, cost = 1): void {
    const { isolate } = this;
    isolate.listen();
    const { rules } = isolate.clients;
    const set = rules.reduce((partial, _, index) => partial.withRule(index), RuleSet.empty(rules));
    const charged = { getKey: () => client, getCost: () => cost };
    this.#handleOutcome(this.#requests.decide(set, charged, isolate.now()), done);
  }

  #handleOutcome(outcome: Decision | WaitingRequest, done: (outcome: Outcome) => void): void {
    const { isolate } = this;
    const { scheduler, random } = this.#world;
    if (outcome.kind === "waiting") {
      const resume = once(() =>
        this.#handleOutcome(this.#requests.resume(outcome, isolate.now(), random()), done),
      );
      outcome.waiter.wake = () => scheduler.after(0, resume);
      scheduler.after(Math.max(0, between(isolate.now(), outcome.until)), resume);
      for (const client of outcome.due) {
        isolate.flush(client);
      }
      return;
    }
    for (const client of outcome.due) {
      isolate.flush(client);
    }
    const { auditEvents, spreadSamples } = this.#requests;
    done({ ...outcome, auditEvents: auditEvents.splice(0), spreadSamples: spreadSamples.splice(0) });
  }

  /** Sends a request, and runs the world until it is decided. */
  request(client: string, cost = 1): Outcome {
    let result: Outcome | undefined;
    this.send(
      client,
      (outcome) => {
        result = outcome;
      },
      cost,
    );
    while (result === undefined && this.#world.step()) {}
    if (result === undefined) {
      throw new Error("the request was never decided");
    }
    return result;
  }
}
