/** Sends requests to a deployment's HTTP API, and turns the responses into the entries of a history. */
import type { RateLimiterClient } from "../../client/index.ts";
import type { Ban, Call } from "./history.ts";

/** Returns the time for a history. It must never go back. */
export type Clock = () => number;

/** What a client can tell from one response. */
export type Observation = Omit<Call, "isolate" | "sentAt" | "receivedAt">;

export async function recordCall(
  clock: Clock,
  isolate: string,
  send: () => Promise<Observation>,
): Promise<Call> {
  const sentAt = clock();
  const observation = await send();
  return { isolate, sentAt, receivedAt: clock(), ...observation };
}

export async function callLimit(
  api: RateLimiterClient,
  rule: string,
  key: string,
  cost?: number,
): Promise<Observation> {
  const result = await api.limit({ rule, key, ...(cost !== undefined && { cost }) });
  if (result.kind === "failed") {
    return { outcome: "unknown", error: result.message };
  }
  const { source, retryAfter } = result;
  if (result.success) {
    return { outcome: "allowed", source };
  }
  return result.reason === "unavailable"
    ? { outcome: "unavailable", source }
    : { outcome: "rejected", source, retryAfter };
}

export async function recordBan(
  clock: Clock,
  api: RateLimiterClient,
  rule: string,
  key: string,
  seconds: number,
): Promise<Ban> {
  const sentAt = clock();
  const { kind } = await api.block(rule, key, seconds);
  return { sentAt, receivedAt: clock(), seconds, isConfirmed: kind === "done" };
}
