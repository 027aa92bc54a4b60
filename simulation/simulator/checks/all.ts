/** Combines the checkers of the main world into one observer. */

import { Observer } from "../observer.ts";
import type { Request } from "../request.ts";
import type { World } from "../world.ts";
import { BansEnforced } from "./bans.ts";
import type { Checker, Violation } from "./checker.ts";
import { ClaimsCovered } from "./claims.ts";
import { GroundTruth } from "./ground-truth.ts";
import { DecidedInTime, IdleStateDeleted, UsageReported } from "./liveness.ts";
import { LocalFallbackLimit } from "./local-fallback.ts";
import { ManualBansEnforced } from "./manual-bans.ts";
import { MaxOvershoot } from "./max-overshoot.ts";
import { NoFalseRejections } from "./no-false-rejections.ts";
import { GrantsWithinLimit, WriteAhead } from "./owners.ts";
import { Progress } from "./progress.ts";
import { RetryAfter } from "./retry-after.ts";
import { RuleChangesApplied } from "./rule-changes.ts";
import { ExactReports, SpendingWithinLease } from "./spending.ts";

/** Forwards every event to several observers, in order. */
export class ObserverGroup extends Observer {
  readonly #all: readonly Observer[];

  constructor(all: readonly Observer[]) {
    super();
    this.#all = all;
  }

  override onArrival(...args: Parameters<Observer["onArrival"]>): void {
    for (const observer of this.#all) {
      observer.onArrival(...args);
    }
  }
  override onDecision(...args: Parameters<Observer["onDecision"]>): void {
    for (const observer of this.#all) {
      observer.onDecision(...args);
    }
  }
  override onLeaseRequestSent(...args: Parameters<Observer["onLeaseRequestSent"]>): void {
    for (const observer of this.#all) {
      observer.onLeaseRequestSent(...args);
    }
  }
  override onLeaseRequestsReceived(...args: Parameters<Observer["onLeaseRequestsReceived"]>): void {
    for (const observer of this.#all) {
      observer.onLeaseRequestsReceived(...args);
    }
  }
  override onServed(...args: Parameters<Observer["onServed"]>): void {
    for (const observer of this.#all) {
      observer.onServed(...args);
    }
  }
  override onReplySent(...args: Parameters<Observer["onReplySent"]>): void {
    for (const observer of this.#all) {
      observer.onReplySent(...args);
    }
  }
  override onCommandSent(...args: Parameters<Observer["onCommandSent"]>): void {
    for (const observer of this.#all) {
      observer.onCommandSent(...args);
    }
  }
  override onRuleChangeMade(...args: Parameters<Observer["onRuleChangeMade"]>): void {
    for (const observer of this.#all) {
      observer.onRuleChangeMade(...args);
    }
  }
  override onRuleChangeReceived(...args: Parameters<Observer["onRuleChangeReceived"]>): void {
    for (const observer of this.#all) {
      observer.onRuleChangeReceived(...args);
    }
  }
  override onCommandExecuted(...args: Parameters<Observer["onCommandExecuted"]>): void {
    for (const observer of this.#all) {
      observer.onCommandExecuted(...args);
    }
  }
  override onCommandDurable(...args: Parameters<Observer["onCommandDurable"]>): void {
    for (const observer of this.#all) {
      observer.onCommandDurable(...args);
    }
  }
  override onAccountLoaded(...args: Parameters<Observer["onAccountLoaded"]>): void {
    for (const observer of this.#all) {
      observer.onAccountLoaded(...args);
    }
  }
  override onRowStored(...args: Parameters<Observer["onRowStored"]>): void {
    for (const observer of this.#all) {
      observer.onRowStored(...args);
    }
  }
  override onReplyReceived(...args: Parameters<Observer["onReplyReceived"]>): void {
    for (const observer of this.#all) {
      observer.onReplyReceived(...args);
    }
  }
  override onAnnouncementReceived(...args: Parameters<Observer["onAnnouncementReceived"]>): void {
    for (const observer of this.#all) {
      observer.onAnnouncementReceived(...args);
    }
  }
  override onAnnouncementsAccepted(...args: Parameters<Observer["onAnnouncementsAccepted"]>): void {
    for (const observer of this.#all) {
      observer.onAnnouncementsAccepted(...args);
    }
  }
  override onHubRestarted(...args: Parameters<Observer["onHubRestarted"]>): void {
    for (const observer of this.#all) {
      observer.onHubRestarted(...args);
    }
  }
  override onConnectionRefused(...args: Parameters<Observer["onConnectionRefused"]>): void {
    for (const observer of this.#all) {
      observer.onConnectionRefused(...args);
    }
  }
  override onConnectionAccepted(...args: Parameters<Observer["onConnectionAccepted"]>): void {
    for (const observer of this.#all) {
      observer.onConnectionAccepted(...args);
    }
  }
  override note(...args: Parameters<Observer["note"]>): void {
    for (const observer of this.#all) {
      observer.note(...args);
    }
  }
  override onStep(): void {
    for (const observer of this.#all) {
      observer.onStep();
    }
  }
}

export class Checks extends ObserverGroup {
  readonly violations: Violation[];
  readonly #checkers: readonly Checker[];

  /**
   * @param nothingFails true if the run has no fault that may cost accuracy
   * @param definitions the world's rules as they are written
   */
  constructor(world: World, nothingFails: boolean, definitions: readonly object[] = []) {
    const start = world.scheduler.now;
    const violations: Violation[] = [];
    const report = (checker: string, text: string): void => {
      violations.push({ checker, text, atMs: world.scheduler.now - start });
    };
    const truth = new GroundTruth(world, definitions);
    const checkers: readonly Checker[] = [
      new MaxOvershoot(truth, report),
      new SpendingWithinLease(truth, report),
      new ExactReports(truth, report),
      new GrantsWithinLimit(truth, report),
      new WriteAhead(truth, report),
      new BansEnforced(truth, report),
      new DecidedInTime(truth, report, nothingFails),
      new UsageReported(truth, report),
      new IdleStateDeleted(truth, report),
      new LocalFallbackLimit(truth, report),
      new Progress(truth, report),
      new RuleChangesApplied(truth, report, nothingFails),
      ...(world.hubLimits === undefined ? [] : [new ClaimsCovered(truth, report, nothingFails)]),
      ...(nothingFails
        ? [
            new NoFalseRejections(truth, report),
            new ManualBansEnforced(truth, report),
            new RetryAfter(truth, report),
          ]
        : []),
    ];
    super([truth, ...checkers]);
    this.violations = violations;
    this.#checkers = checkers;
  }

  /** The names of the active checkers. */
  get names(): readonly string[] {
    return this.#checkers.map(({ name }) => name);
  }

  afterRecovery(): void {
    for (const checker of this.#checkers) {
      checker.afterRecovery();
    }
  }

  afterIdle(): void {
    for (const checker of this.#checkers) {
      checker.afterIdle();
    }
  }

  afterReturn(requests: readonly Request[]): void {
    for (const checker of this.#checkers) {
      checker.afterReturn(requests);
    }
  }
}
