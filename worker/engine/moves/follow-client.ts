/**
 * Brings one client's account along from an earlier address. Any step can fail, and any isolate can repeat all of them at any
 * time. `docs/contributing/entries.md` has the design.
 *
 *     share at the source ──▶ gather at the target, whose owner fetches the account (`coordinator/owner/mover.ts`)
 *                               └─ it cannot move yet ──▶ copy its ban and its override, and transfer its credits
 */

import type { EarlierGroup } from "../../../shared/entries/earlier-groups.ts";
import { BLOCK_TTL } from "../../../shared/isolate/bans/blocks.ts";
import type { ActionByKind } from "../../../shared/protocol/commands.ts";
import type { SharedEntries } from "../../../shared/protocol/entries.ts";
import type { Place } from "../../../shared/protocol/move.ts";
import { canHaveCredits } from "../../../shared/rules/costs/credits.ts";
import { NotReady } from "../owners/command.ts";
import { bringCredits, type CreditMove, type CreditOutcome, UNMOVED } from "./bring-credits.ts";
import { copyEntries, selectEntries } from "./copy-entries.ts";
import { type RemoteAccount, type SharedAccount, share } from "./remote-account.ts";

export interface FollowOptions extends CreditMove {
  readonly source: RemoteAccount<Place>;
  readonly role: EarlierGroup["role"];
  /** The command that fetches the account. Its only source says whether the group retires. */
  readonly gather: ActionByKind<"gather">;
  /** False if another version uses the source, and this isolate has looked there before. */
  readonly takesAll: boolean;
}

export interface Followed extends CreditOutcome {
  /** What the source has. */
  readonly entries: SharedEntries;
  /** True if the target has just changed. */
  readonly hasChanged: boolean;
  /** True if the source's account is now at the target. */
  readonly hasMoved: boolean;
}

export async function followClient(options: FollowOptions): Promise<Followed> {
  const { source, target, role, gather } = options;
  const shared = await share(source);
  const { entries, result, transfer } = shared;
  const unchanged = { ...UNMOVED, entries, hasChanged: false, hasMoved: false };
  if (result.epoch === 0) {
    return unchanged;
  }
  if (role !== "counterpart") {
    return copyClient(options, shared);
  }

  const hasCredits =
    canHaveCredits(target.rule) &&
    (Boolean(result.credits ?? result.topUp) || transfer.log?.outgoing !== undefined);
  if (!mustMove(options, shared, hasCredits)) {
    // Another isolate may have moved the account after this one was rejected.
    const isRecent = Date.now() - (entries.movedTo?.at ?? 0) < BLOCK_TTL;
    const hasMovedCredits = isRecent && transfer.log !== undefined;
    return {
      ...unchanged,
      hasChanged: isRecent,
      hasMoved: entries.movedTo !== undefined,
      hasMovedCredits,
      hasLeftCredits: hasCredits,
    };
  }

  try {
    const reply = await target.call(gather);
    return {
      ...unchanged,
      hasChanged: true,
      hasMoved: true,
      hasMovedCredits: reply.result.credits !== undefined,
    };
  } catch (error) {
    if (!(error instanceof NotReady)) {
      throw error;
    }
    return copyClient(options, shared);
  }
}

/**
 * While two versions are in use, each move makes the other one look again. So after its first look, an isolate fetches the
 * account only for something that its own address lacks.
 */
function mustMove(
  { target, gather, takesAll, takesCredits }: FollowOptions,
  shared: SharedAccount,
  hasCredits: boolean,
): boolean {
  const { ban, override, movedTo, handedOver } = selectEntries(shared, target);
  const originals = [ban, override].flatMap((entry) =>
    entry?.stamp && !entry.stamp.isCopied ? entry.stamp : [],
  );
  const isSettled = movedTo?.hash === target.address.hash && movedTo.isConfirmed;
  if (isSettled) {
    const mustRetire = gather.sources[0]?.retires === true && handedOver !== "retired";
    return mustRetire || hasCredits || originals.length > 0;
  }
  return (
    takesAll ||
    (takesCredits && hasCredits) ||
    originals.some(({ copiedFrom }) => copiedFrom !== target.address.hashId)
  );
}

/** For a plan, this copies the entries of the rule's own counter, which keeps them. Any other source hands them over. */
async function copyClient(options: FollowOptions, shared: SharedAccount): Promise<Followed> {
  const { source, target, role, gather } = options;
  const isBase = role === "base";
  const offered = isBase ? { ...shared, entries: { ...shared.entries, keys: [] } } : shared;
  const { hasChanged, handOver } = await copyEntries(
    source.address,
    offered,
    target,
    isBase || gather.sources[0]?.retires === true,
  );

  const credits = !isBase && canHaveCredits(target.rule) ? await bringCredits(options, shared) : UNMOVED;
  return {
    ...credits,
    entries: shared.entries,
    hasChanged: hasChanged || credits.hasMovedCredits,
    hasMoved: false,
    async finish() {
      await credits.finish();
      if (handOver !== undefined && !isBase) {
        await source.call(handOver);
      }
    },
  };
}
