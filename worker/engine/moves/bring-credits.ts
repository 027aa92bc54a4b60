/** Transfers the credits of an account that cannot move, by the steps of `shared/owner/credits/transfer.ts`. */
import { BLOCK_TTL } from "../../../shared/isolate/bans/blocks.ts";
import type { AccountAddress } from "../../../shared/protocol/entries.ts";
import type { Place } from "../../../shared/protocol/move.ts";
import type { Transfer, TransferStatus, TransferStep } from "../../../shared/protocol/transfer.ts";
import { type RemoteAccount, type SharedAccount, share } from "./remote-account.ts";

export interface CreditMove {
  readonly source: RemoteAccount;
  readonly target: RemoteAccount<Place>;
  /** False leaves the credits to a version that may still need them. */
  readonly takesCredits: boolean;
  open(address: AccountAddress): RemoteAccount;
}

export interface CreditOutcome {
  /** True if this or another isolate has just moved them. */
  readonly hasMovedCredits: boolean;
  readonly hasLeftCredits: boolean;
  /** The remaining steps, which no request has to wait for. */
  finish(): Promise<unknown>;
}

export const UNMOVED: CreditOutcome = {
  hasMovedCredits: false,
  hasLeftCredits: false,
  finish: async () => {},
};

const send = (account: RemoteAccount, step: TransferStep) => account.call({ kind: "transfer", step });

/** Deposits a transfer at its destination, and returns the remaining steps. */
async function deliver(
  { open }: CreditMove,
  from: RemoteAccount,
  transfer: Transfer | undefined,
): Promise<CreditOutcome["finish"]> {
  if (transfer === undefined) {
    return UNMOVED.finish;
  }

  const { ruleVersion, key, stamp } = transfer.to;
  const to = open({ version: ruleVersion, hash: key, owners: stamp?.owners ?? from.address.owners });
  await send(to, { type: "deposit", transfer });
  return async () => {
    await send(from, { type: "confirm", id: transfer.id });
    await send(to, { type: "close" });
  };
}

/** Version 0.3.0 has copied balances instead of moving them. A source that has never received any cannot have got it back. */
function isCopy({ log, origins }: TransferStatus, target: TransferStatus): boolean {
  const known = [...target.origins, ...(target.log?.known ?? [])];
  return log?.copy !== undefined || (!log?.received.length && origins.some((at) => known.includes(at)));
}

export async function bringCredits(move: CreditMove, shared: SharedAccount): Promise<CreditOutcome> {
  const { source, target, takesCredits } = move;
  const { log } = shared.transfer;
  const hasBalance = Boolean(shared.result.credits);
  if (!hasBalance && log === undefined) {
    return UNMOVED;
  }
  if (!takesCredits) {
    return { ...UNMOVED, hasLeftCredits: true };
  }

  // Finish interrupted transfers first. Only the target knows for certain whether it has one.
  const own = (await share(target)).transfer;
  const unfinished = own.log?.outgoing;
  await (await deliver(move, target, unfinished))();
  await (await deliver(move, source, log?.outgoing))();
  if (log?.isOpen) {
    await send(source, { type: "close" });
  }

  if (unfinished === undefined && (!hasBalance || isCopy(shared.transfer, own))) {
    const isRecent = Date.now() - (log?.changedAt ?? 0) < BLOCK_TTL;
    return { ...UNMOVED, hasMovedCredits: isRecent || log?.outgoing !== undefined };
  }

  // `open` creates the account under its own rule. Another version that finishes the transfer could not do that.
  const { version, hash, ...group } = target.address;
  const to = {
    ruleVersion: version,
    key: hash,
    stamp: { by: "code", at: 0, ...shared.transfer.stamp, ...group },
  };
  await send(target, { type: "open", to });
  const outgoing = (await send(source, { type: "withdraw", to, staysActive: true })).transfer?.log?.outgoing;
  const confirm = await deliver(move, source, outgoing);

  // Another version may have withdrawn the credits first.
  const isOwn = outgoing?.to.key === to.key;
  const finish = () => Promise.all([confirm(), isOwn || send(target, { type: "close" })]);
  return { hasMovedCredits: true, hasLeftCredits: false, finish };
}
