/** Counts the messages of open connections in the isolate that has them: with its credit, as requests are. */
import type { Env } from "../../coordinator/env.ts";
import { epochMs } from "../../shared/time.ts";
import type { LimitDecision } from "../api/answers.ts";
import { ByName } from "../api/by-name.ts";
import type { LimitRequest } from "../api/limit-request.ts";
import type { Background } from "../owners/courier.ts";
import { configurationFor } from "./kept.ts";
import type { Options } from "./options.ts";

/** A message, named as in a call of `limit`. */
export interface LimitedMessage extends Pick<LimitRequest, "rule" | "key" | "cost" | "plan"> {
  /** The request that opened the connection. It tells the isolate where it is, so that it listens to the nearest hub. */
  readonly request?: Request;
}

/** @param connection any object that stands for the connection, such as its WebSocket */
export type LimitMessage = (
  connection: object,
  env: object,
  message: LimitedMessage,
) => Promise<LimitDecision>;

/** An open connection keeps its context alive by itself. */
const OPEN: Background = { waitUntil: () => {} };

/** Settles when all messages that a connection has had so far are decided. */
const decided = new WeakMap<object, Promise<unknown>>();

/**
 * Makes a function that counts and decides one message of a WebSocket or a stream, in a Worker or a Durable Object. It waits for the
 * client's owner only where a request would. The decisions of a connection come in the order of its messages. Like `limit` of the
 * service binding, it throws for a rule that does not exist.
 *
 *     const limitMessage = messageLimiter();
 *     socket.addEventListener("message", async ({ data }) => {
 *       const { admitted } = await limitMessage(socket, env, { rule: "messages", key: userId });
 *       socket.send(admitted ? data : "slow down");
 *     });
 */
export function messageLimiter(options: Pick<Options, "rules"> = {}): LimitMessage {
  const configurationIn = configurationFor(options);
  const decide = async (env: Env, { request, ...message }: LimitedMessage): Promise<LimitDecision> => {
    const config = await configurationIn(env).for(env);
    if (!config.ok) throw new Error(`the limiter is not configured: ${config.problems.join("; ")}`);
    const { limiter, objects } = config;
    const background = config.backgroundOf(OPEN);
    limiter.listen(request, epochMs(Date.now()), background);
    return new ByName(limiter, { ...env, ...objects }, background, limiter.region).requests.limit(message);
  };
  return (connection, env, message) => {
    // Messages are decided together, so that one Ask serves all that wait. Only their results queue.
    const decision = decide(env as Env, message);
    const inOrder = Promise.allSettled([decided.get(connection), decision]).then(() => undefined);
    decided.set(connection, inOrder);
    return inOrder.then(() => decision);
  };
}
