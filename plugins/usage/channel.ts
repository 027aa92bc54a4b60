/** The way of an isolate's usage to its hub. */
import type { Env } from "../../platform/env.ts";
import { durationMs } from "../../shared/time.ts";
import { CALL_TIMEOUT, getHub, type OutboxChannel } from "../../worker/hub/outbox.ts";
import { USAGE_INTERVAL } from "./logic/parts.ts";
import { createUsageTopic, type PendingUsage, type UsageMessage } from "./logic/topic.ts";

export const createUsageChannel = (env: Env, usage: PendingUsage): OutboxChannel<UsageMessage> => ({
  topic: createUsageTopic(usage),
  usesSocket: true,
  // The hub replies only after it has stored the usage, and it first batches usage for USAGE_INTERVAL.
  timeoutMs: durationMs(USAGE_INTERVAL + CALL_TIMEOUT),
  call: ({ body }, region) => getHub(env, region).usage(body),
});
