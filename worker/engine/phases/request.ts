/** What all phases of `pipeline.ts` share: the request, and the parts of the isolate that decide it. */

import type { Env } from "../../../platform/env.ts";
import type { Decision } from "../../../shared/isolate/decision.ts";
import type {
  EarlyRequest,
  RequestDecider,
  WaitingRequest,
} from "../../../shared/isolate/request-decider.ts";
import type { CountedRequest } from "../../../shared/rules/keys/request-key.ts";
import type { NetworkCheck } from "../../../shared/rules/matching/match.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { RuleSet } from "../../../shared/rules/rule-set.ts";
import { type EpochMs, epochMs } from "../../../shared/time.ts";
import type { CreditHost, UnusedCredits } from "../credits/unused-credits.ts";
import type { PluginRunner } from "../hooks/plugin-runner.ts";
import type { HubConnection } from "../hub/connection.ts";
import type { Follower } from "../moves/follower.ts";
import { DeferredRequests } from "../owners/deferred-requests.ts";
import type { OwnerClient } from "../owners/owner-client.ts";
import type { OwnerQuestion } from "../owners/owner-question.ts";
import { WaitQueue } from "../owners/wait-queue.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";
import type { DegradedLog } from "../warnings/degraded-log.ts";

/**
 * The client's connection, usually the request itself. Only a queued request reads `signal`, which is created
 * on first use.
 */
export interface ClientConnection {
  readonly signal: AbortSignal;
}

export interface PipelineRequest extends CountedRequest {
  /** True if the caller follows this rejection with another attempt, so that it must not be reported. */
  readonly isRetried?: ((rejection: Decision) => boolean) | undefined;
}

/** The part of a limiter that its pipeline uses. */
interface PipelineHost extends CreditHost {
  readonly noRules: RuleSet;
  readonly hub: HubConnection;
  readonly unusedCredits: UnusedCredits;
  readonly follower: Follower;
  readonly isNetworkBanned: NetworkCheck;
  findBan(set: RuleSet, parsedRequest: CountedRequest, now: EpochMs): Decision | undefined;
  listen(ctx: WaitUntilContext, now?: EpochMs): void;
  flushOutbox(now: EpochMs, ctx: WaitUntilContext): void;
}

/** A request or a call on its way to a decision. */
export interface RequestToDecide<Parsed extends PipelineRequest = PipelineRequest> {
  /** The rules that decide it. They can change while it waits. */
  set: RuleSet;
  readonly parsedRequest: Parsed;
  /** When it arrived. A wait that precedes the pipeline sets this to the end of that wait. */
  arrivedAt: EpochMs;
  readonly ctx: WaitUntilContext;
  readonly connection: ClientConnection | undefined;
  /** Set for `peek` and `reserve`. */
  readonly question: OwnerQuestion | undefined;
  /** True if the caller reports a rejection itself, because it may try another counter first. */
  readonly defersRejection?: true;
  /** When an earlier phase called a rule's owner, until that call ends. The rule's deadline runs from that time. */
  calledAt?: Map<Rule, EpochMs>;
  /** Set if owners were asked in phase 1. */
  early?: EarlyRequest;
}

export const createRequestToDecide = <Parsed extends PipelineRequest>(
  set: RuleSet,
  parsedRequest: Parsed,
  arrivedAt: EpochMs,
  ctx: WaitUntilContext,
  connection?: ClientConnection,
  question?: OwnerQuestion,
): RequestToDecide<Parsed> => ({ set, parsedRequest, arrivedAt, ctx, connection, question });

export type DecisionOrWait = Decision | WaitingRequest;

/** The parts of an isolate that the phases use. */
export interface PipelineDeps {
  readonly limiter: PipelineHost;
  readonly requests: RequestDecider;
  readonly owners: OwnerClient;
  readonly plugins: PluginRunner;
  readonly degradedLog: DegradedLog;
  readonly deferred: DeferredRequests;
  readonly waitQueue: WaitQueue;
  /** The contexts of the requests that have waited for the hub in `waitForNetworks`. They do not wait again. */
  readonly waitedForHub: WeakSet<WaitUntilContext>;
}

export const createPipelineDeps = (
  env: Env,
  limiter: PipelineHost,
  requests: RequestDecider,
  owners: OwnerClient,
  plugins: PluginRunner,
  degradedLog: DegradedLog,
): PipelineDeps => ({
  limiter,
  requests,
  owners,
  plugins,
  degradedLog,
  deferred: new DeferredRequests(limiter.clients, owners),
  waitQueue: new WaitQueue(env),
  waitedForHub: new WeakSet(),
});

/** Sends the lease requests that a step has made due. */
export function flushDue(
  deps: PipelineDeps,
  { due }: Pick<DecisionOrWait, "due">,
  ctx: WaitUntilContext,
): void {
  for (const client of due) {
    deps.owners.flush(client, ctx);
  }
}

/** Notes that a call to a rule's owner starts now. Returns the function to call when it ends. */
export function trackCall(request: RequestToDecide, rule: Rule): () => void {
  request.calledAt ??= new Map();
  request.calledAt.set(rule, epochMs(Date.now()));
  return () => request.calledAt?.delete(rule);
}
