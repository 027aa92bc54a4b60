/** What the commands on a client, a network and the whole site share: their orders, and how they describe a result. */

import { FOREVER } from "../../../shared/forever.ts";
import type { CommandAction, CommandResult } from "../../../shared/protocol/commands.ts";
import type { CounterLink } from "../../../shared/protocol/counter-link.ts";
import type { KeyHash } from "../../../shared/protocol/policy.ts";
import type { FoundBan } from "../../../shared/rules/lists/network-table.ts";
import { getCapacity, type Rule } from "../../../shared/rules/rule.ts";
import { type EpochMs, epochMs } from "../../../shared/time.ts";
import { decodeLimit, type Limit } from "../../../shared/unlimited.ts";
import { getOwnerReason } from "../../engine/owners/verdict.ts";
import type { Call } from "../call.ts";
import type { Counter } from "../counter.ts";
import { buildOutcome, type CallOutcome, readAccount } from "../outcome.ts";
import type { NetworkOption, Seconds } from "./command-types.ts";

/** How long `block` may wait for the ban's announcement. */
export const ANNOUNCEMENT_WAIT_MS = 3_000;

/** Only the hub knows whether a ban is stored under an earlier rule id, an earlier secret or a hash. */
export const BAN_MAY_BE_MISSED = "the hub did not reply, so a ban may not have been found; repeat the call";

export type ClientCommand =
  | (NetworkOption & { readonly kind: "inspect" | "reset" | "unblock" | "unban" })
  | (NetworkOption & {
      readonly kind: "block";
      readonly seconds: Seconds;
      readonly replace?: boolean | undefined;
      readonly reason?: string | null | undefined;
    })
  | {
      readonly kind: "override";
      readonly limit: Limit;
      readonly seconds: Seconds;
      readonly reason?: string | null | undefined;
    }
  | { readonly kind: "override"; readonly limit: null };

export const getReason = (order: ClientCommand): string | undefined =>
  "seconds" in order ? (order.reason ?? undefined) : undefined;

export type ClientCall = Omit<Call, "cost" | "plan" | "limit">;

/** The state of one counter after a command. */
export interface CounterOutcome extends CallOutcome {
  readonly account: CommandResult;
  readonly hash: KeyHash;
  /** The account without the bans of networks, and those bans. */
  readonly own: CommandResult;
  readonly bans: readonly FoundBan[];
  /** Missing for a network and for the whole site. */
  readonly counter?: Counter | undefined;
  /** The banned networks that contain the key, other than the key itself. */
  readonly bannedNetworks?: readonly string[] | undefined;
  /** The keys of the site-wide bans that apply to the key, other than the key itself. */
  readonly siteBans?: readonly string[] | undefined;
  readonly links?: readonly Omit<CounterLink, "until">[] | undefined;
  /** Set if the key looks like a mistake, or if the command does not have its whole effect on requests. */
  readonly warning?: string | undefined;
  /** Set if a ban has found a longer one, which stays. In a `ClientOutcome`, that is so for any of the client's counters. */
  readonly keptLongerBan?: true | undefined;
}

/** The outcome under the rule's own counter. */
export interface ClientOutcome extends CounterOutcome {
  /** That outcome, followed by one for each plan that has its own counter, and for other counters that reject the client. */
  readonly counters: readonly CounterOutcome[];
  /** For a command that undoes something: whether any counter had something to undo. */
  readonly found: boolean | undefined;
}

function listBans(bans: readonly FoundBan[]): Pick<CounterOutcome, "bannedNetworks" | "siteBans"> {
  const list = (isSiteWide: true | undefined): readonly string[] | undefined => {
    const keys = bans.flatMap((ban) => (ban.isSiteWide === isSiteWide ? ban.network : []));
    return keys.length > 0 ? keys : undefined;
  };
  return { bannedNetworks: list(undefined), siteBans: list(true) };
}

/** Warns that a key is still banned by other entries. A new ban needs no such warning, because it works. */
export function describeBans(
  subject: string,
  bans: readonly FoundBan[],
  { kind }: CommandAction,
): string | undefined {
  if (bans.length === 0 || kind === "block") {
    return undefined;
  }
  const { bannedNetworks: networks = [], siteBans: siteWide = [] } = listBans(bans);
  const noun = networks.length > 1 ? "networks" : "network";
  return [
    networks[0] &&
      `the ${subject} is in the banned ${noun} ${networks.join(", ")}. To let it in, unban the ${noun}, or add it to the rule's allow list`,
    siteWide[0] &&
      `the ${subject} has the site-wide ban ${siteWide.join(", ")}. To let it in, unban that key under the rule "*", or with --all-rules in the CLI`,
  ]
    .filter(Boolean)
    .join(". Also, ");
}

const getRemaining = (rule: Rule, { limit, count }: CommandResult): number =>
  (limit === rule.limit ? getCapacity(rule) : limit) - count;

export const hasQuota = (rule: Rule, account: CommandResult): boolean =>
  account.blockedUntil === null && getRemaining(rule, account) > 0;

/**
 * @param isAllowed set if the key's requests are allowed or rejected regardless of its counter
 * @param bans the banned networks that contain the key
 */
export function describeAccount(
  rule: Rule,
  own: CommandResult,
  hash: KeyHash,
  isAllowed: boolean | undefined,
  bans: readonly FoundBan[],
): CounterOutcome {
  const extend = (end: number | null | undefined): EpochMs =>
    epochMs(Math.max(end ?? 0, ...bans.map(({ until }) => until)));
  const account =
    bans.length === 0
      ? own
      : { ...own, blockedUntil: extend(own.blockedUntil), bannedUntil: extend(own.bannedUntil) };
  const fits = hasQuota(rule, account) && isAllowed !== false;
  const outcome = buildOutcome(rule, {
    ...readAccount(rule, account),
    admitted: isAllowed ?? fits,
    remaining: fits ? getRemaining(rule, account) : 0,
    reason: isAllowed === false ? "denied" : getOwnerReason(account, false),
    // Without a block, reservations hold the quota. They may be released at any moment.
    retryAt: isAllowed === false ? undefined : (account.blockedUntil ?? epochMs(Date.now())),
  });
  return { ...outcome, account, hash, own, bans, ...listBans(bans) };
}

export function toAction(order: ClientCommand): CommandAction {
  if (order.kind === "block") {
    return { kind: "block", until: toEnd(order.seconds), keepsLonger: order.replace !== true };
  }
  if (order.kind !== "override") {
    return { kind: order.kind === "inspect" ? "peek" : order.kind };
  }
  if (order.limit === null) {
    return { kind: "override", limit: null };
  }
  return { kind: "override", ...toOverrideLimit(order.limit), until: toEnd(order.seconds) };
}

/** @param bannedUntil the end of the target's own ban after the action, regardless of the bans of wider networks */
export const hasKeptLongerBan = (
  action: CommandAction,
  bannedUntil: number | null | undefined,
): true | undefined =>
  (action.kind === "block" && action.keepsLonger && (bannedUntil ?? 0) > action.until) || undefined;

const toEnd = (seconds: Seconds): EpochMs =>
  seconds === "forever" ? FOREVER : epochMs(Date.now() + Math.round(1_000 * seconds));

/** A command states a limit of 0 with the flag `none`. */
export const toOverrideLimit = (limit: Limit): { readonly limit: number; readonly none?: true } => ({
  limit: Math.max(1, decodeLimit(limit)),
  ...(limit === 0 && { none: true }),
});
