/** What an auditor replies about the accuracy of its rule. */

export type { AccuracyStats, DemandSummary } from "../../../shared/protocol/plugin-replies.ts";
