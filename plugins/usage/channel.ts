/** Sends an isolate's usage to its hub, or to the collectors themselves while the hub is unreachable. */

import type { Env } from "../../platform/env.ts";
import { getHub } from "../../platform/hub.ts";
import { withTimeout } from "../../platform/timer.ts";
import { type DurationMs, durationMs } from "../../shared/time.ts";
import type { OutboxChannel } from "../../worker/engine/hub/outbox.ts";
import { CALL_TIMEOUT, createSender } from "../common/channel-sender.ts";
import { COLLECTOR_TIMEOUT, sendParts } from "./collector-calls.ts";
import {
  parseRuleParts,
  type RuleParts,
  stringifyRuleParts,
  stringifyUsageAck,
  USAGE_INTERVAL,
} from "./logic/parts.ts";
import { createUsageTopic, type PendingUsage, type UsageMessage } from "./logic/topic.ts";

/** A hub replies only after it has gathered other isolates' usage, and the collectors have replied or timed out. */
const HUB_TIMEOUT: DurationMs = durationMs(USAGE_INTERVAL + CALL_TIMEOUT);

const TOTAL_TIMEOUT: DurationMs = durationMs(HUB_TIMEOUT + COLLECTOR_TIMEOUT);

const markUrgent = (body: string): string =>
  stringifyRuleParts({ ...(parseRuleParts(body) as RuleParts), isUrgent: true });

/** Sends a message past the hub, and returns the acknowledgement. */
export async function sendToCollectors(env: Env, body: string): Promise<string> {
  const { rule, parts } = parseRuleParts(body) as RuleParts;
  return stringifyUsageAck(await sendParts(env, rule, parts));
}

export const createUsageChannel = (env: Env, usage: PendingUsage): OutboxChannel<UsageMessage> => ({
  createSender,
  topic: createUsageTopic(usage),
  usesSocket: true,
  timeoutMs: TOTAL_TIMEOUT,
  async call({ body }, region, isUrgent, timeoutMs) {
    const callHub = async (): Promise<string> =>
      getHub(env, region).usage(isUrgent ? markUrgent(body) : body);
    // Even a short timeout leaves time to call the collectors.
    const hubTimeoutMs = (timeoutMs * HUB_TIMEOUT) / TOTAL_TIMEOUT;
    // An urgent caller gives up long before the timeout, and its context must not be left with a timer.
    const ack = await (isUrgent ? callHub() : withTimeout(callHub(), hubTimeoutMs)).catch(() => undefined);
    return ack ?? sendToCollectors(env, body);
  },
});
