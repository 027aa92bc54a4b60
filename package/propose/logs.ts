/** Proposes rules for logs without a replay of them. */
import { withProgress } from "../cli/progress.ts";
import { readLogs } from "../logs/read.ts";
import type { FieldWish } from "../logs/wish.ts";
import { Ranked } from "../replay/ranked.ts";
import { SortedLog } from "../replay/sorted.ts";
import { shown } from "../replay/words.ts";
import type { Home } from "./home.ts";
import type { Proposal } from "./proposal.ts";
import { Proposer } from "./proposer.ts";
import { Survey } from "./survey.ts";

/** Its notes begin with the warnings of the logs' reader. Only within `runCli`. */
export async function proposalFor(logs: readonly string[], wish: FieldWish, home: Home): Promise<Proposal> {
  const log = new SortedLog();
  try {
    const survey = new Survey();
    const requests = new Ranked();
    const { files } = await withProgress(
      (lines) => `${lines} lines read`,
      (progress) =>
        readLogs(
          logs,
          wish,
          (entry) => {
            survey.add(entry);
            requests.add(entry.client);
            log.add(entry);
          },
          progress,
        ),
    );
    const proposer = new Proposer(survey, requests);
    for (const entry of log) proposer.add(entry);
    const proposal = proposer.proposal(home);
    const warnings = files.flatMap(({ path, warnings }) => warnings.map((text) => `${shown(path)}: ${text}`));
    return { ...proposal, notes: [...warnings, ...proposal.notes] };
  } finally {
    log.close();
  }
}
