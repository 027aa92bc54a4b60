/** The isolate half of the accuracy plug-in. It sends the requests of 1 % of the clients to each rule's auditor. */

import { getAuditorName } from "../../shared/rules/ids/owner-name.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import type { BuiltInPlugin } from "../../worker/engine/hooks/plugin.ts";
import type { IsolateHooks, IsolateHost, PluginDefinition } from "../../worker/engine/hooks/plugin-hooks.ts";
import type { OutboxChannel } from "../../worker/engine/hub/outbox.ts";
import { createSender } from "../common/channel-sender.ts";
import { hasMetricsReader } from "../common/metrics-readers.ts";
import { buildAuditEvent } from "./logic/audit-event.ts";
import { AuditSelection } from "./logic/audit-selection.ts";
import { Observations } from "./logic/observations.ts";
import { createObservationTopic, type ObservationMessage } from "./logic/topic.ts";

function attach({ env, isolate, clients: { rules }, secrets }: IsolateHost): IsolateHooks {
  if (!hasMetricsReader(env)) {
    return {};
  }

  const auditedKeys = new AuditSelection(secrets.audit);
  const observations = new Observations(isolate, rules);
  const channel: OutboxChannel<ObservationMessage> = {
    createSender,
    topic: createObservationTopic(observations),
    call: ({ ruleIndex, body }) =>
      env.KEY_OWNER.getByName(getAuditorName((rules[ruleIndex] as Rule).ruleId)).observe(body),
  };
  return {
    channel,
    audit: {
      getEvent: (part, isDenied, now) =>
        auditedKeys.has(part.hi, part.lo) ? buildAuditEvent(part, isDenied, now) : undefined,
      record: (event) => observations.record(event),
    },
  };
}

const definition: PluginDefinition = { kind: "built-in", name: "accuracy", attach };

/**
 * Counts 1 % of the clients exactly as well, and compares the decisions. `/metrics` and the dashboard show
 * the result. It is off in a Worker that has no `ADMIN_TOKEN`, `VIEW_TOKEN` or ANALYTICS.
 * The Durable Objects need `accuracyObjects`.
 *
 * @example
 * export class KeyOwner extends createKeyOwner([metricsObjects, accuracyObjects]) {}
 * export default createLimiter({ plugins: [metrics, accuracy, api] }).protect(handler);
 */
export const accuracy: BuiltInPlugin = definition;
