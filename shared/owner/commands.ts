/**
 * What people may do to a client's account by hand: look at it, reset its count, block and unblock the client, give it
 * another limit. The shell stores the row before it acknowledges, and announces.
 */

import { gridAt } from "../calendar.ts";
import type { CommandResult } from "../protocol/command-result.ts";
import type { ActionOf, Command, CommandAction, CommandReply, Refusal } from "../protocol/commands.ts";
import type { News } from "../protocol/messages.ts";
import { capacity, isCountable } from "../rules/capacity.ts";
import type { DurationMs } from "../time.ts";
import { after, durationMs, type EpochMs, epochMs, later, NEVER, windowAt } from "../time.ts";
import { type Account, charge, expire, NO_STEP, nextAt, type Step, serve } from "./account.ts";
import { takeBack } from "./algorithms.ts";
import { adopt } from "./change.ts";
import { AGAIN, type Circumstances, grant } from "./grant.ts";
import { newsOf, toldToAll } from "./news.ts";
import { pardon, penaltyOf } from "./penalty.ts";
import { asOf, countedOf, fullUntil, keepFormer, quotaOf, usedOf } from "./quota.ts";
import { applyRequestLimit, viewAccount } from "./request-limit.ts";
import { chargeGranted, isTakenForSpent } from "./shares.ts";
import { acquire, isOfTurns, settle } from "./turn-commands.ts";

/** How far ahead a block or an override that is given by hand may end. With the two windows that follow it, 150 days. */
export const BLOCK_MAX: DurationMs = durationMs(90 * 86_400_000);
export const OVERRIDE_MAX: DurationMs = durationMs(90 * 86_400_000);

/** The reply to a command, and the work before it: the row must be durable before the reply or the news leaves. */
export interface Commanded {
  readonly reply: CommandReply;
  readonly step: Step;
}

/** Whether a command opens an account for a client without one: it does, unless there is nothing to be kept. */
export function opens({ action }: Command): boolean {
  const { kind } = action;
  if (kind === "override") return action.limit !== null;
  return kind !== "peek" && kind !== "settle" && kind !== "refund" && !isForgetting(action);
}

const isForgetting = (action: CommandAction): boolean => action.kind === "reset" && action.forget === true;

/** A client without an account, as people are shown it. @param fresh an account that is not kept */
export function inspectNone(fresh: Account, command: Command, now: EpochMs): CommandResult {
  const { action } = command;
  applyRequestLimit(fresh, command, now);
  return {
    ...peek(fresh, "cost" in action ? action.cost : undefined, now),
    epoch: 0,
    ...((action.kind === "override" || isForgetting(action)) && { found: false }),
    ...(action.kind === "settle" && { turn: { state: "none" as const } }),
  };
}

/** Carries out a command. It may be repeated: done twice, it leaves the account as it was after the first time. */
export function carryOut(account: Account, command: Command, now: EpochMs): Commanded {
  const { action, label } = command;
  const error = refusalOf(account, action, now);
  if (error !== undefined) return { reply: { error }, step: NO_STEP };
  // A command that is no request does not know the client's plan, so it must not replace it.
  const isRequest = action.kind === "acquire" || (action.kind === "peek" && action.cost !== undefined);
  const request =
    isRequest || command.rule.plan === account.policy.plan ? command : { ...command, keepsLimit: true };
  if (action.kind === "peek") {
    if (command.rule.plan === account.policy.plan) adopt(account, command.change, now);
    // Or a turn that nobody settled would be shown as held until the next Ask.
    expire(account, now);
    return { reply: { result: peek(viewAccount(account, request, now), action.cost, now) }, step: NO_STEP };
  }
  const isChanged = applyRequestLimit(account, request, now);
  if (isOfTurns(action)) {
    const { step, turn } =
      action.kind === "acquire" ? acquire(account, action, request, now) : settle(account, action, now);
    return {
      reply: { result: { ...inspect(account, now), turn } },
      step: { ...step, store: step.store || isChanged },
    };
  }
  expire(account, now);
  const wasFull = fullUntil(account, now) > now;
  const wasBarred = account.barredUntil > now;
  const found = foundBy(account, action, now);
  const replyOf = (): CommandReply => {
    const shown = peek(account, action.kind === "refund" ? 1 : undefined, now);
    return { result: { ...shown, ...(found !== undefined && { found }) } };
  };
  if (!change(account, action, now)) return { reply: replyOf(), step: NO_STEP };
  account.label = isForgetting(action) ? undefined : (account.label ?? label);
  account.version += 1;
  account.commandedAt = now;
  const wasOut = wasFull || (wasBarred && account.barredUntil <= now);
  const isReleased = letsIn(action) || (wasOut && fullUntil(account, now) <= now);
  const what = isReleased ? "releases" : action.kind === "block" ? "blocks" : "other";
  // A refund matters only to isolates that reject the client. They may do so under another limit than the refund's, or for too long.
  const isQuiet = action.kind === "refund" && !isReleased;
  const { saidFullUntil, barredUntil } = account.announced;
  const isSilent = isQuiet && later(saidFullUntil, barredUntil) <= now;
  const news = isSilent ? undefined : newsOf(account, isQuiet ? {} : { command: what }, now);
  const reply = replyOf();
  // Asks that wait may fit by now, or can be denied.
  const served = nextAt(account) === NEVER ? NO_STEP : serve(account, now);
  return { reply, step: { ...served, store: true, news: served.news ?? news } };
}

/** Whether after an action nothing keeps the client out, whatever did before. */
export const letsIn = ({ kind }: CommandAction): boolean => kind === "reset" || kind === "unblock";

/** Whether there is what an action takes back; `undefined` for one that takes nothing back. */
function foundBy(account: Account, action: CommandAction, now: EpochMs): boolean | undefined {
  if (action.kind === "override") return action.limit === null ? account.override !== undefined : undefined;
  if (!letsIn(action)) return undefined;
  if (isForgetting(action)) return true;
  const { blockedUntil, count } = inspect(account, now);
  return blockedUntil !== null || (action.kind === "reset" && count > 0);
}

function refusalOf({ policy }: Account, action: CommandAction, now: EpochMs): Refusal | undefined {
  if (!("until" in action)) return undefined;
  // One that comes so late would end what was commanded after it.
  if (action.until <= now) return "until-passed";
  if (action.until > after(now, action.kind === "block" ? BLOCK_MAX : OVERRIDE_MAX)) return "until-too-far";
  const isTooLarge =
    action.kind === "override" && !isCountable(action.limit, policy.grid.lengthMs, policy.calendar);
  return isTooLarge ? "limit-too-large" : undefined;
}

/** False when everything is as it was. */
function change(
  account: Account,
  action: ActionOf<"reset" | "unblock" | "refund" | "block" | "override">,
  now: EpochMs,
): boolean {
  switch (action.kind) {
    case "reset":
    case "unblock":
      if (isForgetting(action)) override(account, { kind: "override", limit: null }, now);
      account.slots.length = 0;
      // Spending that isolates have yet to report is forgiven, too. Their credit stays.
      account.forgivenUntil = epochMs(now + 1);
      // A request that was just granted may be let in after this, and no isolate will report it.
      for (const share of account.shares.all.values())
        if (!isTakenForSpent(share) || share.until <= now) share.paid = undefined;
      account.shares.turns.forgive();
      for (const one of account.waiting) one.kept = 0;
      account.barredUntil = NEVER;
      account.penalty = undefined;
      return true;
    case "refund":
      // Of these no isolate speaks again.
      for (const share of account.shares.all.values())
        if (isTakenForSpent(share))
          for (const spending of chargeGranted(share)) charge(account, spending, now);
      takeBack(account.slots, action.cost, account.policy);
      return true;
    case "block":
      account.barredUntil = action.until;
      return true;
    case "override":
      return override(account, action, now);
  }
}

function override(account: Account, action: ActionOf<"override">, now: EpochMs): boolean {
  if (action.limit === null && account.override === undefined) return false;
  if (action.byCode === true && stands(account, action, now)) return false;
  const { kind: _, ...said } = action;
  const before = quotaOf(account).limit;
  keepFormer(account, now);
  account.override = said.limit === null ? undefined : said;
  // A penalty is for going over a limit that no longer holds.
  if (quotaOf(account).limit > before) pardon(account);
  return true;
}

/** Whether the override stays as it is, whatever a site's code says: it was given by hand, or says the same and has most of its time left. */
function stands({ override }: Account, said: ActionOf<"override">, now: EpochMs): boolean {
  if (override?.byCode !== true) return override !== undefined;
  return (
    override.unannounced !== true &&
    said.limit !== null &&
    said.limit === override.limit &&
    override.until - now > 0.75 * (said.until - now)
  );
}

/**
 * Asks every isolate what it has spent. Somebody is about to look at the account, or to forgive what was spent before: for both
 * it has to be known. It claims nobody.
 */
export function survey(account: Account, now: EpochMs): News {
  account.version += 1;
  return { ...toldToAll(account, now), tell: true };
}

/**
 * Whether what isolates have not told matters to a command.
 * @param account the client's, if there is one
 */
export function needsSurvey({ action }: Command, account: Account | undefined, now: EpochMs): boolean {
  if (action.kind !== "refund") return action.kind === "peek" || action.kind === "reset";
  return account === undefined || countedOf(account, [], now) < action.cost;
}

/** The answer that a request of this cost would get now, from an isolate without credit. Charges nothing. */
function peek(account: Account, cost: number | undefined, now: EpochMs): CommandResult {
  const shown = inspect(account, now);
  if (cost === undefined) return shown;
  const ask = { source: "", want: [cost], refill: false };
  const circumstances: Circumstances = { mayLend: false, given: undefined, awaited: new Map() };
  // Those who wait go first. What they wait for is added to `awaited`.
  for (const waiting of account.waiting)
    grant(viewAccount(account, waiting.ask, now), waiting.ask, circumstances, now);
  // AGAIN means that the request would be let in after a recall, or in a moment.
  const [retryMs = AGAIN] = grant(account, ask, circumstances, now).retryMs;
  const isBarred = account.barredUntil > now;
  const barredUntil = penaltyOf(account, fullUntil(account, now), now)?.until ?? account.barredUntil;
  return {
    ...shown,
    remaining: isBarred ? 0 : Math.max(0, capacity(quotaOf(account)) - shown.count),
    retryAt: retryMs > 0 ? later(after(now, retryMs), barredUntil) : null,
  };
}

/** The account as people are shown it. Looking changes nothing. */
export function inspect(kept: Account, now: EpochMs): CommandResult {
  const account = asOf(kept, now);
  const { policy, label, key, epoch, claimedBy, shares, barredUntil, announced, override } = account;
  const quota = quotaOf(account);
  const used = usedOf(account, now);
  const blockedUntil = later(barredUntil, fullUntil(account, now));
  let lent = 0;
  for (const { unused, until, isLost } of shares.all.values()) if (!isLost && until > now) lent += unused;
  return {
    rule: policy.name,
    key: label ?? key,
    ...(policy.plan !== undefined && { plan: policy.plan }),
    epoch,
    window: windowAt(gridAt(policy, now), now),
    count: used.cost,
    lent,
    reserved: 0,
    busy: account.isBusy,
    limit: quota.limit,
    ...(quota.none === true && { none: true }),
    resetAt: later(used.overAt, barredUntil),
    claimed: announced.claimedUntil > now || override !== undefined || shares.all.size > 0,
    claimedBy,
    sources: shares.all.size,
    blockedUntil: blockedUntil > now ? blockedUntil : null,
    override: override ?? null,
  };
}
