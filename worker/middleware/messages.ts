/**
 * Rate-limits the messages of open connections in the isolate that holds them. Messages use the isolate's
 * leases and local allowance, as requests do.
 */

import type { Env } from "../../platform/env.ts";
import { WAIT_MAX } from "../../shared/isolate/timeouts.ts";
import { quote } from "../../shared/quote.ts";
import { after, epochMs } from "../../shared/time.ts";
import type { LimitRequest } from "../calls/limit-request.ts";
import { NamedKeys } from "../calls/named-keys.ts";
import { RequestsApi } from "../calls/requests-api.ts";
import type { LimitDecision } from "../calls/results.ts";
import { RuleLookup } from "../calls/rule-names.ts";
import { type CallBudget, canCall, createBudget, shareBudget } from "../owners/call-budget.ts";
import type { Plugin } from "../plugin.ts";
import { createLoaderResolver } from "./limiter-cache.ts";
import { MessageOrder, type PendingMessage } from "./message-order.ts";
import type { Options } from "./options.ts";

/** A message to count. The fields are the same as in a call of `limit`. */
export interface LimitedMessage extends Pick<LimitRequest, "rule" | "key" | "cost" | "plan"> {
  /**
   * The request that opened the connection. The isolate reads its location from it, in order to connect to
   * the nearest hub.
   */
  readonly request?: Request | undefined;
}

export interface MessageDecision extends LimitDecision {
  /**
   * A Worker should close the connection with code 1012, so that the client opens a new one. Cloudflare counts a Worker's WebSocket as a
   * single request, and this one is running out of calls to Durable Objects. A Durable Object can ignore the field.
   */
  readonly reconnect?: true;
}

export interface MessageLimiterOptions extends Pick<Options, "rules" | "plugins"> {
  /**
   * Decisions have `reconnect: true` once the limiter has made this many calls for a connection. The default of 500 leaves half of the
   * Free plan's 1,000 calls to your own code. Paid plans allow 10,000.
   */
  readonly reconnectAfterCalls?: number | undefined;
}

/** @param connection any object that identifies the connection, such as its WebSocket */
export type LimitMessage = (
  connection: object,
  env: object,
  message: LimitedMessage,
) => Promise<MessageDecision>;

const RECONNECT_AFTER_CALLS = 500;

interface ConnectionState {
  readonly order: MessageOrder;
  readonly budget: CallBudget;
}

const connections = new WeakMap<object, ConnectionState>();

/**
 * Creates a function that counts and decides one message of a WebSocket or a stream, in a Worker or a Durable
 * Object. It adds a round trip to the client's owner only when an HTTP request would. A connection's
 * decisions resolve in the order of its messages. Like `limit` of the service binding, it throws for a rule
 * that does not exist.
 *
 *      const limitMessage = messageLimiter();
 *      socket.addEventListener("message", async ({ data }) => {
 *        const { admitted, reconnect } = await limitMessage(socket, env, { rule: "messages", key: userId });
 *        socket.send(admitted ? data : "slow down");
 *        if (reconnect) socket.close(1012, "please reconnect");
 *      });
 */
export function messageLimiter(options: MessageLimiterOptions = {}): LimitMessage {
  return createMessageLimiter(options, []);
}

/** @param preset the plug-ins that run in addition to `options.plugins` */
export function createMessageLimiter(
  { reconnectAfterCalls = RECONNECT_AFTER_CALLS, ...options }: MessageLimiterOptions,
  preset: readonly Plugin[],
): LimitMessage {
  const getLoader = createLoaderResolver(options, preset);
  const decide = async (
    env: Env,
    { request, ...message }: LimitedMessage,
    budget: CallBudget,
    pending: PendingMessage,
  ): Promise<MessageDecision> => {
    if (!(typeof reconnectAfterCalls === "number" && reconnectAfterCalls > 0))
      throw new Error(
        `messageLimiter: reconnectAfterCalls must be a positive number or Infinity, got ${quote(reconnectAfterCalls)}`,
      );
    const config = await getLoader(env).for(env);
    if (!config.ok) throw new Error(`the limiter is not configured: ${config.problems.join("; ")}`);
    const { limiter, objects } = config;
    // An open connection keeps its context alive by itself.
    const ctx = config.getBackgroundContext({ waitUntil: () => {} });
    shareBudget(ctx, budget);
    // A queued message calls its owner both before and after it waits.
    const waitMax = limiter.rules.find(({ name }) => name === message.rule)?.waitMax;
    if (waitMax !== undefined) pending.expiresAt = after(after(pending.expiresAt, waitMax), WAIT_MAX);
    limiter.keepHubConnected(request, epochMs(Date.now()), ctx);
    const requests = new RequestsApi(
      { ...env, ...objects },
      new RuleLookup(limiter.rules),
      new NamedKeys(limiter, ctx),
    );
    const decision = await requests.limit(message);
    const hasCalls = budget.calls < reconnectAfterCalls && canCall(ctx, epochMs(Date.now()));
    return hasCalls ? decision : { ...decision, reconnect: true };
  };
  return (connection, env, message) => {
    const state = connections.get(connection) ?? { order: new MessageOrder(), budget: createBudget() };
    connections.set(connection, state);
    const pending = { expiresAt: after(epochMs(Date.now()), WAIT_MAX) };
    // Messages are decided concurrently, so that one lease request serves all that are waiting. Only their
    // results are ordered.
    return state.order.add(pending, decide(env as Env, message, state.budget, pending));
  };
}
