/**
 * Sends `share`, `adopt` and `mirror`. Owners can run version 0.10.0 for a day after their Worker has been upgraded, which
 * changes the default secret. They refuse these commands, so each is then carried out with the commands that they know.
 */

import { getCountId, getTopUpId, toMirrored } from "../../../shared/entries/copies.ts";
import { scaleOverride } from "../../../shared/entries/override-rate.ts";
import { parseTag } from "../../../shared/keys/key.ts";
import type { ActionByKind, CommandAction } from "../../../shared/protocol/commands.ts";
import { type AccountAddress, NO_ENTRIES, type SharedEntries } from "../../../shared/protocol/entries.ts";
import { UNUSED_ACCOUNT } from "../../../shared/protocol/transfer.ts";
import { LIMIT_MAX } from "../../../shared/rules/parsing/rule-schema.ts";
import { buildPolicy } from "../../../shared/rules/policy.ts";
import { getKeyWindowEnd, getWindowAlignment } from "../../../shared/rules/window-alignment.ts";
import { epochMs, NEVER } from "../../../shared/time.ts";
import { OTHER_RELEASE } from "../errors.ts";
import { READ_STATE, RefusedCommand } from "../owners/command.ts";
import type { RemoteAccount, SharedAccount } from "./remote-account.ts";

function ignoreOldOwner(error: Error): undefined {
  if (error.message !== OTHER_RELEASE) {
    throw error;
  }
}

/** Returns `undefined` if the owner does not know the command. */
const tryCall = (account: RemoteAccount, action: CommandAction): Promise<SharedAccount | undefined> =>
  (account.call(action) as Promise<SharedAccount>).catch(ignoreOldOwner);

/** Returns the reason if the owner has refused the command. */
const callUnlessRefused = (account: RemoteAccount, action: CommandAction): Promise<string | undefined> =>
  account.call(action).then(
    () => undefined,
    (error: unknown) => {
      if (!(error instanceof RefusedCommand)) {
        throw error;
      }
      return error.refusal;
    },
  );

export const share = async (account: RemoteAccount): Promise<SharedAccount> =>
  (await tryCall(account, { kind: "share" })) ?? readOldAccount(account);

/** The window of the account is unknown, so the result has no rate for an override. */
async function readOldAccount(account: RemoteAccount): Promise<SharedAccount> {
  const { result } = await account.call(READ_STATE);
  if (result.epoch === 0) {
    return { result, entries: NO_ENTRIES, transfer: UNUSED_ACCOUNT, isOld: true };
  }

  // Only an announcement has the stamps. This step of a transfer returns one, and changes nothing.
  const reply = await account.call(
    { kind: "transfer", step: { type: "confirm", id: "" } },
    { returnsNews: true },
  );
  const { blocks, overrides } = reply.news?.[0]?.manual ?? {};
  const { rule, address } = account;
  const { count, topUp, resetAt, periodStart, bannedUntil } = result;
  const periodEnd = periodStart
    ? resetAt
    : getKeyWindowEnd(rule, parseTag(address.hash).lo, epochMs(Date.now()));
  const until = rule.algorithm === "fixed-window" ? periodEnd : resetAt;
  const isAutoBanned = bannedUntil !== null && bannedUntil !== blocks?.until;
  const entries: SharedEntries = {
    ...NO_ENTRIES,
    ban: blocks,
    autoBan: isAutoBanned
      ? { at: NEVER, until: bannedUntil, forgottenAt: bannedUntil, limit: rule.limit }
      : undefined,
    override: overrides && {
      ...overrides,
      limit: overrides.limit || 1,
      ...(!overrides.limit && { none: true }),
    },
    topUps: topUp ? [{ id: getTopUpId(address.hash, periodEnd), amount: topUp, until: periodEnd }] : [],
    usage: count > 0 ? { count, until, log: [], isMerged: false } : undefined,
  };
  return { result, entries, transfer: reply.transfer as SharedAccount["transfer"], isOld: true };
}

/** Returns `undefined` if the owner runs version 0.10.0. */
export async function adopt(
  account: RemoteAccount,
  action: ActionByKind<"adopt">,
): Promise<SharedAccount | undefined> {
  const reply = await tryCall(account, action);
  if (reply !== undefined) {
    return reply;
  }

  const { entries, source, group } = action;
  const { autoBan, ban = autoBan, topUps, usage } = entries;
  const { result } = await account.call(READ_STATE);
  const override = result.override === null ? scaleFor(account, entries) : undefined;
  const toStamp = (entry: SharedEntries["ban"]) =>
    entry?.stamp && { ...entry.stamp, ...group, isCopied: false };
  const actions: (CommandAction | false | undefined)[] = [
    ban &&
      ban.until > (result.bannedUntil ?? 0) && {
        kind: "block",
        until: ban.until,
        keepsLonger: true,
        stamp: toStamp(ban),
      },
    override && { ...override, kind: "override", stamp: toStamp(override) },
    // With their idempotency keys, these apply once. An upgraded owner takes the records for its own notes.
    ...topUps.map(({ id, amount }) => ({ kind: "adjust", type: "top-up", id, amount }) as const),
    usage &&
      usage.count > result.count && {
        kind: "adjust",
        type: "set-count",
        id: getCountId(source.hash),
        amount: usage.count,
      },
  ];
  for (const next of actions) {
    if (next) {
      await callUnlessRefused(account, next);
    }
  }
  return undefined;
}

const scaleFor = ({ rule }: RemoteAccount, { override }: SharedEntries): SharedEntries["override"] =>
  override && scaleOverride(override, buildPolicy(rule, getWindowAlignment(rule, 0, epochMs(Date.now()))));

/** Gives the client's other accounts the ban or the override that one account has now. */
export async function mirrorFrom(
  account: RemoteAccount,
  entry: "ban" | "override",
  others: readonly AccountAddress[],
  open: (address: AccountAddress) => RemoteAccount,
): Promise<void> {
  const { entries } = await share(account);
  const action = { kind: "mirror", entry, entries: { ...entries, keys: [], usage: undefined } } as const;
  const byHash = new Map([...others, ...entries.links].map((address) => [address.hash, address]));
  await Promise.all(
    Array.from(byHash.values(), (address) =>
      mirror(open(address), action, address.version === account.address.version),
    ),
  );
}

/** @param isSameRule true if the account is known to have the window of the one that `action` describes */
async function mirror(
  account: RemoteAccount,
  action: ActionByKind<"mirror">,
  isSameRule: boolean,
): Promise<void> {
  if (await tryCall(account, action)) {
    return;
  }

  const { ban, autoBan, override } = (await readOldAccount(account)).entries;
  const wanted = action.entries;
  if (action.entry === "ban" && (ban ?? autoBan)) {
    await account.call(
      ban && wanted.ban ? { kind: "block", ...toMirrored(wanted.ban, ban) } : { kind: "unban" },
    );
  } else if (action.entry === "override" && override) {
    const replacement =
      isSameRule && wanted.override ? toMirrored(wanted.override, override) : { limit: null };
    await account.call({ kind: "override", ...replacement });
  }
}

/**
 * Finds a key that does not follow its client: that of a charge, or any at an owner of version 0.10.0. An owner refuses too
 * large an amount, and its reason says whether it knows the key.
 */
export const knowsKey = (
  account: RemoteAccount,
  action: ActionByKind<"adjust" | "charge">,
): Promise<boolean> =>
  callUnlessRefused(account, { ...action, amount: 3 * LIMIT_MAX })
    .then((refusal) => refusal === "key-reused", ignoreOldOwner)
    .then(Boolean);
