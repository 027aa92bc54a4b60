/** An isolate that tells its hub of its counts, and of usage if there is some. */

import type { Reporter } from "../../../plugins/metrics/logic/reporter.ts";
import { createReportTopic } from "../../../plugins/metrics/logic/topic.ts";
import { createUsageTopic, type PendingUsage } from "../../../plugins/usage/logic/topic.ts";
import { FlushScheduler } from "../../../shared/hub/flush-scheduler.ts";

export const lettersOf = (counts: Reporter, usage?: PendingUsage): FlushScheduler =>
  new FlushScheduler([createReportTopic(counts), ...(usage === undefined ? [] : [createUsageTopic(usage)])]);
