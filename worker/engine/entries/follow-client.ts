/**
 * Brings one client's entries along from its account in an earlier group. Any step can fail, and any isolate can repeat all of
 * them at any time. `docs/contributing/entries.md` has the design.
 *
 *     source:   share ─┐           ┌─▶ withdraw ─┐            ┌─▶ confirm ─▶ hand-over
 *     targets:         └─▶ adopt ──┘             └─▶ deposit ─┘
 */
import { type EarlierGroup, hasLongWindow } from "../../../shared/entries/earlier-groups.ts";
import { BLOCK_TTL } from "../../../shared/isolate/bans/blocks.ts";
import { carriesOver } from "../../../shared/owner/entries/override-rate.ts";
import { listEntryIds } from "../../../shared/owner/entries/share.ts";
import type { ActionByKind } from "../../../shared/protocol/commands.ts";
import type { AccountAddress, SharedEntries } from "../../../shared/protocol/entries.ts";
import type { Transfer, TransferStep } from "../../../shared/protocol/transfer.ts";
import { canHaveCredits } from "../../../shared/rules/costs/credits.ts";
import { adopt, share } from "./entry-commands.ts";
import type { RemoteAccount, SharedAccount } from "./remote-account.ts";

export interface Target extends RemoteAccount {
  readonly group: ActionByKind<"adopt">["group"];
}

export interface FollowOptions {
  readonly source: RemoteAccount;
  /** The client's counter under the rule, and those of the plans that have their own. */
  readonly targets: readonly [Target, ...Target[]];
  readonly isBase: EarlierGroup["isBase"];
  /** True if the source's group has been unused for a day. */
  readonly retires: boolean;
  /** False leaves the credits to a version that may still need them. */
  readonly takesCredits: boolean;
  open(address: AccountAddress): RemoteAccount;
  /** Called when the source has replied. */
  readonly onShared?: (() => void) | undefined;
}

export interface Followed {
  /** What the source has. */
  readonly entries: SharedEntries;
  /** True if this call has changed one of the targets. */
  readonly hasChanged: boolean;
  readonly hasMovedCredits: boolean;
  readonly hasLeftCredits: boolean;
  readonly hasAccount: boolean;
  /** True if one of the owners runs version 0.10.0. */
  readonly isOld: boolean;
  /** The remaining steps, which no request has to wait for. */
  finish(): Promise<void>;
}

/** Returns the part of the source's entries that applies to a target. */
function selectEntries({ entries }: SharedAccount, target: Target, options: FollowOptions): SharedEntries {
  const { rule } = target;
  const { override, usage, autoBan, calendar, topUps } = entries;
  const isSameRule = rule.version === options.source.address.version;
  const isCounterpart = isSameRule || (options.isBase && target === options.targets[0]);
  const fits = override?.rate ? carriesOver(override.rate, rule.atOnce === true) : isSameRule;
  return {
    ...entries,
    override: fits ? override : undefined,
    autoBan: isSameRule ? autoBan : undefined,
    usage: isSameRule && hasLongWindow(rule) ? usage : undefined,
    calendar: isSameRule ? calendar : undefined,
    topUps: isCounterpart && canHaveCredits(rule) ? topUps : [],
  };
}

const isEmpty = ({ ban, autoBan, override, usage, calendar, seen, topUps, keys }: SharedEntries): boolean =>
  !(ban ?? autoBan ?? override ?? usage ?? calendar) && seen.length + topUps.length + keys.length === 0;

export async function followClient(options: FollowOptions): Promise<Followed> {
  const { source, targets, retires } = options;
  const shared = await share(source);
  options.onShared?.();

  const selected = targets.map((target) => selectEntries(shared, target, options));
  const isFinal = retires && !shared.isOld;
  const replies = await Promise.all(
    targets.map((target, index) => {
      const entries = selected[index] as SharedEntries;
      const { group } = target;
      return isEmpty(entries)
        ? null
        : adopt(target, { kind: "adopt", entries, source: source.address, group, isFinal });
    }),
  );

  const credits = await bringCredits(options, shared);
  const isOld = shared.isOld === true || replies.includes(undefined);
  return {
    ...credits,
    entries: shared.entries,
    hasAccount: shared.result.epoch > 0,
    hasChanged:
      credits.hasMovedCredits || replies.some((reply) => reply !== null && reply?.result.found !== false),
    isOld,
    async finish() {
      await credits.finish();
      const action = buildHandOver(options, shared, selected[0] as SharedEntries, replies[0]?.entries, isOld);
      if (action !== undefined && !shared.isOld) {
        await source.call(action);
      }
    },
  };
}

/**
 * Returns `undefined` if the source knows all that it has to.
 * @param offered the entries that the first target has been offered
 * @param adopted that target's entries now
 */
function buildHandOver(
  { targets, retires }: FollowOptions,
  { entries, transfer }: SharedAccount,
  offered: SharedEntries,
  adopted: SharedEntries | undefined,
  isOld: boolean,
): ActionByKind<"hand-over"> | undefined {
  const ids = listEntryIds(offered);
  const hasCredits = transfer.origins.length > 0 || transfer.log !== undefined;
  const action = { kind: "hand-over", ids, targets: targets.map(({ address }) => address) } as const;
  if (retires && !isOld) {
    const isDone = ids.length === 0 && (!hasCredits || entries.handedOver === "retired");
    return isDone ? undefined : { ...action, retires };
  }

  // If both versions are in use, each adopts from the other. One of the two entries has to count as the original.
  const isUnmarked = (kind: "ban" | "override"): boolean =>
    offered[kind]?.stamp !== undefined && !offered[kind].stamp.isCopied && !adopted?.[kind]?.stamp?.isCopied;
  const unmarked = listEntryIds({
    ban: isUnmarked("ban") ? offered.ban : undefined,
    override: isUnmarked("override") ? offered.override : undefined,
  });
  const isLinked = entries.links.some(({ hash }) => hash === targets[0].address.hash);
  const isDone = unmarked.length === 0 && (isLinked || (ids.length === 0 && !hasCredits));
  return isDone ? undefined : { ...action, ids: unmarked };
}

type CreditOutcome = Pick<Followed, "hasMovedCredits" | "hasLeftCredits" | "finish">;

const send = (account: RemoteAccount, step: TransferStep) => account.call({ kind: "transfer", step });

/** Moves the source's credits by the steps of `shared/owner/credits/transfer.ts`, and finishes interrupted moves first. */
async function bringCredits(options: FollowOptions, shared: SharedAccount): Promise<CreditOutcome> {
  const { source, targets, takesCredits, open } = options;
  const [target] = targets;
  const unmoved = { hasMovedCredits: false, hasLeftCredits: false, finish: async () => {} };
  const { log, origins } = shared.transfer;
  // An owner of version 0.10.0 hands over the keys of purchases only with a transfer, even if it has no credits.
  const hasBalance =
    Boolean(shared.result.credits) || (shared.isOld && origins.length > 0 && log === undefined);
  if (!(hasBalance || log?.outgoing || log?.isOpen) || targets.length > 1 || !canHaveCredits(target.rule)) {
    // Another isolate may have moved the credits since the caller has been rejected.
    return { ...unmoved, hasMovedCredits: Date.now() - (log?.changedAt ?? 0) < BLOCK_TTL };
  }
  if (!takesCredits) {
    return { ...unmoved, hasLeftCredits: true };
  }

  /** Returns the steps that follow the deposit. */
  const deliver = async (
    from: RemoteAccount,
    transfer: Transfer | undefined,
  ): Promise<() => Promise<void>> => {
    if (transfer === undefined) {
      return unmoved.finish;
    }
    const { ruleVersion, key, stamp } = transfer.to;
    const to = open({ version: ruleVersion, hash: key, owners: stamp?.owners ?? target.address.owners });
    await send(to, { type: "deposit", transfer });
    return async () => {
      await send(from, { type: "confirm", id: transfer.id });
      await send(to, { type: "close" });
    };
  };

  const own = (await share(target)).transfer;
  await (await deliver(target, own.log?.outgoing))();
  await (await deliver(source, log?.outgoing))();
  if (log?.isOpen) {
    await send(source, { type: "close" });
  }

  // Version 0.3.0 has copied balances instead of moving them. A source that has never received any cannot have got it back.
  const known = [...own.origins, ...(own.log?.known ?? [])];
  const isCopy =
    log?.copy !== undefined || (!log?.received.length && origins.some((at) => known.includes(at)));
  if (isCopy && own.log?.outgoing === undefined) {
    return { ...unmoved, hasMovedCredits: log?.outgoing !== undefined };
  }

  // `open` creates the account under its own rule. Another version that finishes the move could not do that.
  const stamp = { by: "code", at: 0, ...shared.transfer.stamp, ...target.group };
  const to = { ruleVersion: target.address.version, key: target.address.hash, stamp };
  await send(target, { type: "open", to });
  const { transfer } = await send(source, { type: "withdraw", to, staysActive: true });
  const outgoing = transfer?.log?.outgoing;
  const finish = outgoing
    ? await deliver(source, outgoing)
    : async () => void (await send(target, { type: "close" }));
  return { hasMovedCredits: true, hasLeftCredits: false, finish };
}
