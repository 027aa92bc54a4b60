/** Creates the scheduler with which an isolate sends its metrics, and optionally its usage records, to its hub. */

import type { Reporter } from "../../../../plugins/metrics/logic/reporter.ts";
import { createReportTopic } from "../../../../plugins/metrics/logic/topic.ts";
import { createUsageTopic, type PendingUsage } from "../../../../plugins/usage/logic/topic.ts";
import { FlushScheduler } from "../../../../shared/isolate/hub/flush-scheduler.ts";

export const createScheduler = (reporter: Reporter, usage?: PendingUsage): FlushScheduler =>
  new FlushScheduler([
    createReportTopic(reporter),
    ...(usage === undefined ? [] : [createUsageTopic(usage)]),
  ]);
