/** Calls to a rule's collectors. */
import type { Env } from "../../platform/env.ts";
import type { CollectorMethods } from "../../platform/object-methods.ts";
import { withTimeout } from "../../platform/timer.ts";
import { type DurationMs, durationMs } from "../../shared/time.ts";
import { COLLECTOR_REGIONS, COLLECTORS, type CollectorId, getCollectorName } from "./logic/collectors.ts";
import { type AckedSeqs, parseUsageAck, type UsagePart } from "./logic/parts.ts";

/** How long to wait for a collector. A collector that misses a delivery fetches the parts from the other collector. */
export const COLLECTOR_TIMEOUT: DurationMs = durationMs(5_000);

type CollectorEnv = Pick<Env, "KEY_OWNER">;

type CollectorStub = Pick<CollectorMethods, "used" | "usage" | "storeHeldUsage" | "finalUsage">;

/** Returns a stub that sends the collector's name with each call. */
export function getCollector({ KEY_OWNER }: CollectorEnv, log: string, id: CollectorId): CollectorStub {
  const name = getCollectorName(log, id);
  const stub = KEY_OWNER.getByName(name, { locationHint: COLLECTOR_REGIONS[id] }) as object as CollectorStub;
  return {
    used: (parts) => stub.used(parts, name),
    usage: (query) => stub.usage(query, name),
    storeHeldUsage: (snapshots) => stub.storeHeldUsage(snapshots, name),
    finalUsage: (keys, ends, proposed) => stub.finalUsage(keys, ends, proposed, name),
  };
}

/**
 * Sends parts to both collectors. Returns the last sequence number that either has stored of each source,
 * under the name `<rule> <source>` that an isolate expects. Never throws.
 */
export async function sendParts(
  env: CollectorEnv,
  rule: string,
  parts: readonly UsagePart[],
): Promise<AckedSeqs> {
  const text = JSON.stringify(parts);
  const send = async (id: CollectorId): Promise<AckedSeqs | undefined> =>
    parseUsageAck((await withTimeout(getCollector(env, rule, id).used(text), COLLECTOR_TIMEOUT)) ?? "");
  const replies = await Promise.all(COLLECTORS.map((id) => send(id).catch(() => undefined)));
  const getStored = (source: string): number => Math.max(...replies.map((reply) => reply?.[source] ?? 0));
  return Object.fromEntries(
    parts.flatMap(({ source }) => (getStored(source) > 0 ? [[`${rule} ${source}`, getStored(source)]] : [])),
  );
}
