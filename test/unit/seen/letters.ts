/** An isolate that tells its hub of its counts, and of usage if there is some. */
import { FlushScheduler } from "../../../shared/hub/flush-scheduler.ts";
import type { Reporter } from "../../../shared/telemetry/reporter.ts";
import { createReportTopic } from "../../../shared/telemetry/topic.ts";
import { createUsageTopic, type PendingUsage } from "../../../shared/usage/topic.ts";

export const lettersOf = (counts: Reporter, usage?: PendingUsage): FlushScheduler =>
  new FlushScheduler([createReportTopic(counts), ...(usage === undefined ? [] : [createUsageTopic(usage)])]);
