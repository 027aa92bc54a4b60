/** Runs an import's jobs at the owners, and forwards their announcements to the hubs. */

import { getHub } from "../../../platform/hub.ts";
import { REGIONS } from "../../../shared/places/region.ts";
import { encodeAnnouncements } from "../../../shared/protocol/announcements.ts";
import type { CommandAction } from "../../../shared/protocol/commands.ts";
import type { Announcement } from "../../../shared/protocol/messages.ts";
import { quote } from "../../../shared/quote.ts";
import { type EpochMs, NEVER } from "../../../shared/time.ts";
import { callOwner, callWithTimeout } from "../../../worker/engine/owners/command.ts";
import { pickAccount } from "../../../worker/operations/adjustments/deposit.ts";
import { sendToAllGroups } from "../../../worker/operations/commands/earlier-entries.ts";
import { listCandidates } from "../../../worker/operations/keys/candidates.ts";
import type { BalanceOutcome, Target } from "./credit-import.ts";
import type { AddFailure, BalanceJob, Importer, Job, Position } from "./import-jobs.ts";

/**
 * The number of owners that are called at once. A call that waits in the platform's queue would use up its
 * timeout there.
 */
const CONCURRENCY = 20;

/** An import has few calls to spare, so it makes only the retry that needs no pause. */
export const FEW_RETRIES: { readonly waitsUntil: EpochMs } = { waitsUntil: NEVER };

/** If the key can stand for several accounts, imports to the one that a purchase would reach, and reports which. */
export async function runOnTarget(
  importer: Importer,
  { targets, client }: BalanceJob,
  run: (target: Target) => Promise<BalanceOutcome>,
): Promise<BalanceOutcome> {
  if (targets.length === 1) {
    return run(targets[0]);
  }
  const candidates = listCandidates(importer, client, true);
  const picked = await pickAccount(importer, candidates);
  const outcome = await run(targets[candidates.indexOf(picked)] ?? targets[0]);
  const { state, notice = { code: "account", message: "the key can mean several counters" } } = outcome;
  if (state !== "imported") {
    return outcome;
  }
  const message = `${notice.message}. The credits went to ${quote(picked.resolved.text)}`;
  return { state, notice: { ...notice, message } };
}

/** The jobs of one client run in order, so that the last of two equal entries wins. */
export async function runByClient<Item extends { readonly position: Position }>(
  jobs: readonly Item[],
  getHash: (job: Item) => string,
  addFailure: AddFailure,
  run: (job: Item) => Promise<void>,
): Promise<void> {
  const byClient = new Map<string, Item[]>();
  for (const job of jobs) {
    byClient.set(getHash(job), [...(byClient.get(getHash(job)) ?? []), job]);
  }
  const queue = byClient.values();
  const work = async (): Promise<void> => {
    for (const clientJobs of queue) {
      for (const job of clientJobs) {
        await run(job).catch((error: unknown) => addFailure(job.position, error));
      }
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, work));
}

/**
 * Returns the owners' announcements.
 * @param found receives the entries that were removed
 */
export async function runJobs(
  importer: Importer,
  jobs: readonly Job[],
  addFailure: AddFailure,
  found: Set<Position>,
): Promise<readonly Announcement[]> {
  const announcements: Announcement[] = [];
  await runByClient(
    jobs,
    ({ key }) => key.hash,
    addFailure,
    async ({ position, rule, key, client, isMoved, ...job }) => {
      const action = client.completeStamp(job.action);

      // An owner announces a removal itself.
      const isRemoval = !("until" in action);
      const options = isRemoval ? FEW_RETRIES : { ...FEW_RETRIES, returnsNews: true as const };
      const send = (sent: CommandAction) => callOwner(importer.env, rule, key, sent, undefined, options);

      // Of an imported ban and one in an earlier group, the longer one applies anyway. A moved one must stop waiting there.
      const { result, news = [] } = await (action.kind === "block" && !isMoved
        ? send(action)
        : sendToAllGroups(importer, client, action, send));
      announcements.push(...news);
      if (isRemoval && result.found) {
        found.add(position);
      }
    },
  );
  return announcements;
}

export async function announceToHubs(
  { env }: Importer,
  announcements: readonly Announcement[],
): Promise<void> {
  if (announcements.length === 0) {
    return;
  }
  // With `byHand`, the imported bans would fill the dashboard and the list of claims.
  const frame = encodeAnnouncements(
    announcements.map(({ byHand: _, ...rest }) => ({ ...rest, imported: true })),
  );
  const results = await Promise.allSettled(
    REGIONS.map((region) =>
      callWithTimeout(`the hub of the region ${region}`, async () => getHub(env, region).announce(frame)),
    ),
  );
  const failed = results.find((result) => result.status === "rejected");
  if (failed !== undefined) {
    throw failed.reason;
  }
}
