/** The handlers of the commands that move an account, or that copy its ban and its override. */

import type { ActionByKind, Command, CommandAction, ResultReply } from "../../protocol/commands.ts";
import type { EpochMs } from "../../time.ts";
import { type Account, getBannedUntil, getParcel } from "../account.ts";
import { inspectAccount } from "../account-status.ts";
import { getManualState } from "../bans/manual-state.ts";
import {
  beginQuietChange,
  type CommandOutcome,
  commitChange,
  confirmUnchanged,
  keepLimitAndAnchor,
  refuse,
  replyUnchanged,
} from "../commands/steps.ts";
import { arrive } from "./arrive.ts";
import { adoptEntries, handOver, mirrorEntry, noteOwnEntries } from "./copies.ts";
import { confirmMove, depart, stay } from "./depart.ts";

type Handler<Action> = (account: Account, command: Command, action: Action, now: EpochMs) => CommandOutcome;

const describeAnnounced = (account: Account, now: EpochMs): string =>
  JSON.stringify([
    getManualState(account, now),
    getBannedUntil(account),
    account.topUp,
    account.credits?.lots,
  ]);

const describeStored = ({ idempotency, notes, peers, handedOver, away, parcel }: Account): string =>
  JSON.stringify([idempotency, notes, peers, handedOver, away, parcel?.at]);

/**
 * Returns a handler that stores and announces whatever `change` has done. The result's `found` says whether that was anything.
 * @param isAnnounced decides from whether hubs and isolates would see a difference
 */
function createHandler<Action extends CommandAction>(
  change: (account: Account, action: Action, now: EpochMs) => unknown,
  isAnnounced: (isDifferent: boolean, account: Account, action: Action, now: EpochMs) => boolean = (
    isDifferent,
  ) => isDifferent,
): Handler<Action> {
  return (account, command, action, now) => {
    const { wasBanned } = beginQuietChange(account, keepLimitAndAnchor(command), now);
    const [announced, stored] = [describeAnnounced(account, now), describeStored(account)];
    if (change(account, action, now) === "cannot-move") {
      return refuse("cannot-move");
    }

    const buildResult = (found = true) => ({ ...inspectAccount(account, now), found });
    if (isAnnounced(describeAnnounced(account, now) !== announced, account, action, now)) {
      const isLifted = wasBanned && getBannedUntil(account) <= now;
      return commitChange(account, command, { command: isLifted ? "unbans" : "other" }, buildResult, now);
    }
    return describeStored(account) === stored
      ? replyUnchanged(buildResult(false))
      : confirmUnchanged(buildResult());
  };
}

/** A source that retires leaves the hubs' lists, so they must have this account, even if they have missed it before. */
const mustBeListed = (
  isDifferent: boolean,
  account: Account,
  { isFinal }: ActionByKind<"adopt" | "arrive">,
  now: EpochMs,
): boolean => isDifferent || (isFinal === true && getManualState(account, now) !== undefined);

/** A new parcel is announced with its confirmation, but the revocation of leases cannot wait for that. */
const departOnce = createHandler(
  depart,
  (isDifferent, account) =>
    (isDifferent && account.parcel === undefined) || account.leases.revokedSources.length > 0,
);

export const handleDepart: Handler<ActionByKind<"depart">> = (account, command, action, now) => {
  const isOtherRule = action.checksName === true && account.policy.name !== action.to.policy.name;
  if (isOtherRule) {
    return refuse("cannot-move");
  }
  const outcome = departOnce(account, command, action, now);
  return addToReply(outcome, { parcel: getParcel(account, now), movedTo: account.away?.to });
};

const arriveOnce = createHandler(arrive, mustBeListed);

export const handleArrive: Handler<ActionByKind<"arrive">> = (account, command, action, now) => {
  const outcome = arriveOnce(account, command, action, now);
  const { from, at } = action.parcel;
  // An unknown transfer stays outgoing at the source, which is harmless if the parcel has none.
  return addToReply(outcome, { leavesCredits: !account.transfers?.received.includes(`${from.hash}.${at}`) });
};

const addToReply = ({ reply, step }: CommandOutcome, fields: Partial<ResultReply>): CommandOutcome => ({
  reply: "result" in reply ? { ...reply, ...fields } : reply,
  step,
});

export const handleConfirmMove: Handler<ActionByKind<"confirm-move">> = createHandler(confirmMove);
export const handleStay: Handler<ActionByKind<"stay">> = createHandler(stay);
export const handleShare: Handler<ActionByKind<"share">> = createHandler((account, _, now) =>
  noteOwnEntries(account, now),
);
export const handleAdopt: Handler<ActionByKind<"adopt">> = createHandler(adoptEntries, mustBeListed);
export const handleHandOver: Handler<ActionByKind<"hand-over">> =
  createHandler<ActionByKind<"hand-over">>(handOver);
export const handleMirror: Handler<ActionByKind<"mirror">> = createHandler(mirrorEntry);
