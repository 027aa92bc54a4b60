/** Proposes rules from access logs without replaying them. */

import { withProgress } from "../../terminal/progress.ts";
import type { FieldOptions } from "../logs/fields/field-options.ts";
import { readLogs } from "../logs/read.ts";
import { describeLogProblems, formatLineCounts } from "../logs/summary.ts";
import { SortedLog } from "../replay/collections/sorted.ts";
import { TopCounter } from "../replay/collections/top-counter.ts";
import type { RulesDestination } from "./destination.ts";
import type { Proposal } from "./proposal.ts";
import { Proposer } from "./proposer.ts";
import { SiteProfiler } from "./site-profile.ts";

/** The proposal's notes start with the line counts and the log reader's warnings. Call this only inside `runCli`. */
export async function proposeFromLogs(
  logs: readonly string[],
  fieldOptions: FieldOptions,
  destination: RulesDestination,
  siteAllow: readonly string[] = [],
): Promise<Proposal> {
  const log = new SortedLog();
  try {
    const survey = new SiteProfiler(siteAllow);
    const requests = new TopCounter();
    const { files } = await withProgress(
      (lines) => `${lines} lines read`,
      (progress) =>
        readLogs(
          logs,
          fieldOptions,
          (entry) => {
            survey.add(entry);
            requests.add(entry.client);
            log.add(entry);
          },
          progress,
        ),
    );
    const proposer = new Proposer(survey, requests);
    for (const entry of log) {
      proposer.add(entry);
    }
    const proposal = proposer.buildProposal(destination, { files });
    const counts = `Log: ${formatLineCounts(files)}.`;
    return { ...proposal, notes: [counts, ...describeLogProblems(files), ...proposal.notes] };
  } finally {
    log.close();
  }
}
