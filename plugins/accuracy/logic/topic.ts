/** Sends an isolate's observations to the auditor of each rule. */
import type { OutboundMessage, OutboundTopic } from "../../../shared/isolate/hub/flush-scheduler.ts";
import { OBSERVE_INTERVAL, type Observations } from "./observations.ts";

export interface ObservationMessage extends OutboundMessage {
  readonly body: Uint8Array;
  readonly ruleIndex: number;
}

export const createObservationTopic = (observations: Observations): OutboundTopic<ObservationMessage> => ({
  method: "observe",
  needsContext: (now) => observations.getDueRules(now).length > 0,
  getInterval: (now) => (observations.getDueRules(now).length > 0 ? OBSERVE_INTERVAL : undefined),
  takeMessages: (now) =>
    observations.getDueRules(now).flatMap((ruleIndex) => {
      const body = observations.takeReport(ruleIndex, now);
      return body === undefined ? [] : [{ method: "observe", body, ruleIndex }];
    }),
  onReply({ ruleIndex, body }, reply, now) {
    if (reply?.value === true) {
      observations.onAcknowledged(ruleIndex, body);
    } else if (reply !== undefined) {
      observations.onRefused(ruleIndex, body, now);
    }
    return undefined;
  },
});
