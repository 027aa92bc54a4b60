/**
 * Delivers a limiter's events to its plug-ins. A plug-in's error never reaches the limiter, where it would
 * let the request pass without a limit.
 */

import { describeFault } from "../../../shared/fault.ts";
import type { AuditEvent } from "../../../shared/isolate/claims/sample-buffer.ts";
import type { ClientStore } from "../../../shared/isolate/clients/clients.ts";
import type { Meter } from "../../../shared/isolate/request-decider.ts";
import { toRecordedCost } from "../../../shared/rules/costs/cost.ts";
import type { CountedRequest } from "../../../shared/rules/keys/request-key.ts";
import type { RuleSet } from "../../../shared/rules/rule-set.ts";
import type { EpochMs } from "../../../shared/time.ts";
import { showLimit, showRemaining } from "../../../shared/unlimited.ts";
import type { OutboxChannel } from "../hub/outbox.ts";
import { writeLog } from "../log.ts";
import type { CallDecision } from "../owners/owner-question.ts";
import { getRejectionReason } from "../owners/verdict.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";
import { selectObservers } from "./observers.ts";
import type { DecisionEvent, Observer } from "./plugin.ts";
import type {
  AuditRecorder,
  IsolateHooks,
  IsolateHost,
  PluginDefinition,
  UsageRecorder,
} from "./plugin-hooks.ts";

/** The plug-ins that a limiter runs. */
export interface LimiterPlugins {
  readonly builtIn: readonly PluginDefinition[];
  readonly observers?: readonly Observer[];
  /** The Worker's bindings, for the observers. */
  readonly bindings?: object;
  /** Records usage in place of the usage plug-in. */
  readonly meter?: Meter | undefined;
}

interface DecidedRequest {
  readonly set: RuleSet;
  readonly parsedRequest: CountedRequest;
  readonly arrivedAt: EpochMs;
  readonly ctx: WaitUntilContext;
}

interface AttachedPlugin {
  readonly name: string;
  readonly hooks: IsolateHooks;
}

export class PluginRunner {
  readonly channels: readonly OutboxChannel[];
  readonly clientNames: IsolateHooks["clientNames"];
  /** `undefined` without the usage plug-in, or if no rule records usage. */
  readonly usage: UsageRecorder | undefined;
  readonly meter: IsolateHooks["meter"];
  readonly forwardMeter: IsolateHooks["forwardMeter"];
  readonly audit: AuditRecorder | undefined;
  /** `undefined` without the metrics plug-in. */
  readonly retractDecision: IsolateHooks["retractDecision"];
  readonly keepOneDecision: IsolateHooks["keepOneDecision"];
  readonly #attached: readonly AttachedPlugin[];
  /** A separate list, so that a request does not visit plug-ins that ignore decisions. */
  readonly #decisionListeners: readonly AttachedPlugin[];
  readonly #observers: readonly Observer[];
  readonly #observerEnv: object;
  readonly #clients: ClientStore;
  /** The names of the plug-ins that have failed. Each is logged once, because it may fail for every request. */
  readonly #failed = new Set<string>();

  constructor({ builtIn, observers = [], bindings, meter }: LimiterPlugins, host: IsolateHost) {
    this.#attached = builtIn.map(({ name, attach }) => ({
      name,
      hooks: attach?.(host, (error) => this.#logFault(name, error)) ?? {},
    }));
    this.#decisionListeners = this.#attached.filter(({ hooks }) => hooks.onDecision !== undefined);
    this.#observers = observers;
    this.#observerEnv = Object.freeze(observers.length === 0 ? {} : { ...bindings });
    this.#clients = host.clients;

    const allHooks = this.#attached.map(({ hooks }) => hooks);
    this.channels = allHooks.flatMap(({ channel }) => channel ?? []);
    const recorder = allHooks.find(({ usage }) => usage !== undefined);
    this.usage = recorder?.usage;
    this.meter = meter ?? recorder?.meter;
    this.forwardMeter = recorder?.forwardMeter;
    const metrics = allHooks.find((hooks) => hooks.retractDecision);
    this.retractDecision = metrics?.retractDecision;
    this.keepOneDecision = metrics?.keepOneDecision;
    this.clientNames = allHooks.find((hooks) => hooks.clientNames)?.clientNames;
    this.audit = allHooks.find(({ audit }) => audit !== undefined)?.audit;
  }

  /** Called for every decision. It allocates nothing unless the application has observers. */
  onDecision(decision: CallDecision, request: DecidedRequest, now: EpochMs): void {
    const { set, parsedRequest } = request;
    const listeners = this.#decisionListeners;
    for (let index = 0; index < listeners.length; index++) {
      const { name, hooks } = listeners[index] as AttachedPlugin;
      try {
        hooks.onDecision?.(decision, set, parsedRequest, now);
      } catch (error) {
        this.#logFault(name, error);
      }
    }

    if (this.#observers.length > 0) {
      this.#notifyObservers(decision, request, now);
    }
  }

  /** Delivers any other event: `emit((hooks) => hooks.onFault?.())`. */
  emit(deliver: (hooks: IsolateHooks) => void): void {
    for (const { name, hooks } of this.#attached) {
      try {
        deliver(hooks);
      } catch (error) {
        this.#logFault(name, error);
      }
    }
  }

  /** Records that a request was allowed because of an internal error. */
  recordFault(): void {
    this.emit((hooks) => hooks.onFault?.());
  }

  recordAuditEvents(events: readonly AuditEvent[]): void {
    this.emit(({ audit }) => {
      for (const event of events) {
        audit?.record(event);
      }
    });
  }

  /**
   * Observers run in a later microtask. One that calls the limiter itself would otherwise overwrite the
   * current request.
   */
  #notifyObservers(decision: CallDecision, request: DecidedRequest, now: EpochMs): void {
    try {
      const copied = Promise.resolve(buildDecisionEvent(this.#clients, decision, request, now));
      for (const observer of selectObservers(this.#observers, request.ctx.observers)) {
        request.ctx.waitUntil(
          copied
            .then((event) => observer.onDecision(event, this.#observerEnv))
            .catch((error: unknown) => this.#logFault(observer.name, error)),
        );
      }
    } catch (error) {
      this.#logFault("observers", error);
    }
  }

  #logFault(plugin: string, error: unknown): void {
    if (this.#failed.has(plugin)) {
      return;
    }
    this.#failed.add(plugin);
    writeLog("error", () => ({ event: "plugin-failed", plugin, ...describeFault(error) }));
  }
}

function buildDecisionEvent(
  { rules, hashers, pop }: ClientStore,
  decision: CallDecision,
  { parsedRequest: request, arrivedAt }: DecidedRequest,
  now: EpochMs,
): DecisionEvent {
  const { rule, admitted, how, quotas, reservedCharges, verdict } = decision;
  const ruleIndex = rules.indexOf(rule);
  const attributes = request.attributes;
  const reserved = reservedCharges?.find(({ part }) => part.index === ruleIndex)?.part.cost;
  return Object.freeze({
    allowed: admitted,
    reason: (!admitted && verdict?.reason) || getRejectionReason(decision),
    waitedMs: now - arrivedAt,
    rule: rule.name,
    keyHash: hashers[ruleIndex]?.hash(request.getKey(ruleIndex)) ?? "",
    cost: toRecordedCost(rule, reserved ?? request.getCost(ruleIndex)),
    how,
    quotas: Object.freeze(
      quotas.map(({ rule: { name }, limit, remaining, resetAt }) =>
        Object.freeze({
          rule: name,
          limit: showLimit(limit),
          remaining: showRemaining(limit, remaining),
          resetAt,
        }),
      ),
    ),
    request: attributes && Object.freeze({ method: attributes.method, path: attributes.pathname }),
    pop,
    time: now,
  });
}
