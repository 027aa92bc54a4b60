/** Counts the messages of open connections in the isolate that has them: with its credit, as requests are. */
import type { Env } from "../../coordinator/env.ts";
import { WAIT_MAX } from "../../shared/isolate/sender.ts";
import { quote } from "../../shared/quote.ts";
import { after, epochMs } from "../../shared/time.ts";
import type { LimitDecision } from "../api/answers.ts";
import { ByName } from "../api/by-name.ts";
import type { LimitRequest } from "../api/limit-request.ts";
import { type CallBudget, canCall, createBudget, shareBudget } from "../owners/call-budget.ts";
import { configurationFor } from "./kept.ts";
import { MessageOrder, type PendingMessage } from "./message-order.ts";
import type { Options } from "./options.ts";

/** A message, named as in a call of `limit`. */
export interface LimitedMessage extends Pick<LimitRequest, "rule" | "key" | "cost" | "plan"> {
  /** The request that opened the connection. It tells the isolate where it is, so that it listens to the nearest hub. */
  readonly request?: Request | undefined;
}

export interface MessageDecision extends LimitDecision {
  /**
   * A Worker should close the connection with code 1012, so that the client opens a new one. Cloudflare counts a Worker's WebSocket as a
   * single request, and this one is running out of calls to Durable Objects. A Durable Object can ignore the field.
   */
  readonly reconnect?: true;
}

export interface MessageLimiterOptions extends Pick<Options, "rules"> {
  /**
   * Decisions have `reconnect: true` once the limiter has made this many calls for a connection. The default of 500 leaves half of the
   * Free plan's 1,000 calls to your own code. Paid plans allow 10,000.
   */
  readonly reconnectAfterCalls?: number | undefined;
}

/** @param connection any object that stands for the connection, such as its WebSocket */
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
 * Makes a function that counts and decides one message of a WebSocket or a stream, in a Worker or a Durable Object. It waits for the
 * client's owner only where a request would. The decisions of a connection come in the order of its messages. Like `limit` of the
 * service binding, it throws for a rule that does not exist.
 *
 *     const limitMessage = messageLimiter();
 *     socket.addEventListener("message", async ({ data }) => {
 *       const { admitted, reconnect } = await limitMessage(socket, env, { rule: "messages", key: userId });
 *       socket.send(admitted ? data : "slow down");
 *       if (reconnect) socket.close(1012, "please reconnect");
 *     });
 */
export function messageLimiter({
  reconnectAfterCalls = RECONNECT_AFTER_CALLS,
  ...options
}: MessageLimiterOptions = {}): LimitMessage {
  const configurationIn = configurationFor(options);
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
    const config = await configurationIn(env).for(env);
    if (!config.ok) throw new Error(`the limiter is not configured: ${config.problems.join("; ")}`);
    const { limiter, objects } = config;
    // An open connection keeps its context alive by itself.
    const background = config.backgroundOf({ waitUntil: () => {} });
    shareBudget(background, budget);
    // A message that waits in a queue asks its owner before and after that.
    const waitMax = limiter.rules.find(({ name }) => name === message.rule)?.waitMax;
    if (waitMax !== undefined) pending.expiresAt = after(after(pending.expiresAt, waitMax), WAIT_MAX);
    limiter.listen(request, epochMs(Date.now()), background);
    const byName = new ByName(limiter, { ...env, ...objects }, background, limiter.region);
    const decision = await byName.requests.limit(message);
    const hasCalls = budget.calls < reconnectAfterCalls && canCall(background, epochMs(Date.now()));
    return hasCalls ? decision : { ...decision, reconnect: true };
  };
  return (connection, env, message) => {
    const state = connections.get(connection) ?? { order: new MessageOrder(), budget: createBudget() };
    connections.set(connection, state);
    const pending = { expiresAt: after(epochMs(Date.now()), WAIT_MAX) };
    // Messages are decided together, so that one Ask serves all that wait. Only their results queue.
    return state.order.add(pending, decide(env as Env, message, state.budget, pending));
  };
}
