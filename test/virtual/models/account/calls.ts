/** What each call does to the account, and what it returns. */
import {
  type Account,
  type Choose,
  createAccount,
  DEFAULT_PLAN,
  findHolder,
  getBalance,
  getKind,
  getLimit,
  getRemaining,
  getUsed,
  hasPurchases,
  isCredit,
  isCurrent,
  isSliding,
  isSuspended,
  type Job,
  type Plan,
  repeat,
} from "./account.ts";
import { refund, reset, setCount } from "./corrections.ts";
import { followAnchor } from "./edits.ts";
import { buyCredits, noteNewTerms, pay, payOrOwe, rebalance } from "./payers.ts";
import { LENGTHS_MS } from "./periods.ts";
import {
  DAY,
  formatTime,
  readLimit,
  readWindow,
  SECOND,
  type Step,
  type Terms,
  type Window,
} from "./program.ts";
import { grant, settle } from "./reservations.ts";
import type { Observation } from "./run.ts";
import { changeLimit } from "./time.ts";
import {
  countSpentCredits,
  mayWarn,
  notePurchase,
  rearm,
  recordSilently,
  renewRecords,
  warn,
} from "./warnings.ts";

export type Call = Exclude<Step, { kind: "deploy" }>;
type CallOf<Kind> = Call & { readonly kind: Kind };
type Adjustment = CallOf<"charge" | "topUp" | "buy" | "refund" | "setCount">;

/** The errors that a purchase can have. */
export const ERRORS = { noPeriods: /calendar window.*fixed-window/, expired: /^expiresAt: .* future/ };

const KEY_MEMORY_MS = 35 * DAY;

/** Returns true while the manual promises that the owner knows the plan: after a request in this period. */
export function keepsPlan(account: Account): boolean {
  const { requestedAt, rule, deployed } = account;
  const isRecent = requestedAt !== undefined && isCurrent({ ...account, moved: undefined }, requestedAt);
  return isRecent && getKind(rule) === getKind(deployed);
}

function readPlan({ rule, plan }: Account, terms: Terms): Plan {
  const limit = readLimit(terms, rule);
  return limit === undefined
    ? plan
    : { limit, window: readWindow(terms, rule), isFromCode: terms.limit !== undefined };
}

function hasOtherPlan(account: Account, terms: Terms): boolean {
  const { limit, window } = readPlan(account, terms);
  return limit !== account.plan.limit || window !== account.plan.window;
}

function adoptPlan(account: Account, terms: Terms): void {
  if (hasOtherPlan(account, terms)) {
    account.requestedAt = undefined;
    changeLimit(account, { plan: readPlan(account, terms) }, true);
  }
  account.plan = readPlan(account, terms);
  renewRecords(account);
}

/** A counter without usage may have been deleted. The call's plan, or else the rule's limit, then applies. */
function mayForgetPlan(account: Account, terms: Terms, choose: Choose): void {
  for (const plan of [readPlan({ ...account, plan: DEFAULT_PLAN }, terms), DEFAULT_PLAN]) {
    const isOther = plan.limit !== account.plan.limit || plan.window !== account.plan.window;
    if (isOther && getUsed(account) === 0 && choose()) {
      changeLimit(account, { plan });
      return;
    }
  }
}

/** Returns the account as a call with these terms finds it, and changes nothing. */
function view(account: Account, terms: Terms): Account {
  if (!hasOtherPlan(account, terms)) {
    return account;
  }
  const copy = structuredClone(account);
  adoptPlan(copy, terms);
  account.exception ??= copy.exception;
  return copy;
}

const describe = (account: Account): Observation => ({
  used: getUsed(account),
  remaining: getRemaining(account),
  credits: getBalance(account),
});

/** A result's time is rounded to the minute. Latency decides that for a window which is aligned by the key. */
function formatReset({ period }: Account, choose: Choose): string {
  const [early, late] = [formatTime(period.end + 4 * SECOND), formatTime(period.end + 6 * SECOND)];
  return early === late || choose() ? early : late;
}

function request(account: Account, step: CallOf<"limit" | "reserve" | "burst">, choose: Choose): Observation {
  const seen = view(account, step);
  const remaining = getRemaining(seen);
  const cost =
    step.kind === "burst" ? Math.min(step.cost, remaining) : step.cost <= remaining ? step.cost : 0;
  const success = cost === step.cost;

  // An isolate may reject a request from memory if nothing remains, or if the cost is above the whole limit. The owner then learns nothing.
  const isHopeless = remaining === 0 || (step.cost > getLimit(seen) && !hasPurchases(seen));
  if (cost === 0 && step.kind !== "reserve" && isHopeless && choose()) {
    account.requestedAt = hasOtherPlan(account, step) ? undefined : account.requestedAt;
    return step.kind === "burst" ? { served: 0 } : { success, used: undefined };
  }

  adoptPlan(account, step);
  // An owner keeps a plan beside usage. A limit from code does not outlast an override.
  const isReplaced = account.plan.isFromCode && account.override !== undefined;
  account.requestedAt = (cost > 0 || getUsed(account) > 0) && !isReplaced ? account.now : undefined;
  if (cost > 0) {
    account.lastCost = step.kind === "burst" ? 1 : cost;
    account.allowedAt = account.now;
  }
  if (cost > 0 && step.kind === "reserve") {
    const { id, idempotencyKey: key, at, hold } = step;
    grant(account, { id, key, at, until: at + hold * SECOND, rule: account.rule, state: "open" }, cost);
  } else if (cost > 0) {
    pay(account, cost);
    account.usage.push({ at: account.now, cost });
  }

  if (isSuspended(account)) {
    mayWarn(account, choose);
  } else {
    warn(account, success ? 0 : step.kind === "burst" ? 1 : step.cost);
  }
  if (step.kind === "burst") {
    return { served: cost };
  }

  // An isolate that rejects from memory may still tell the owner.
  if (!success && step.kind === "limit" && choose()) {
    return { success, used: undefined };
  }

  const hasReset = success && !isSliding(account.rule) && account.moved === undefined;
  // In the result of `limit`, the balance is an estimate.
  const { credits, ...figures } = describe(account);
  const isEstimate =
    step.kind === "limit" &&
    (isSuspended(account) || account.units.some((unit) => unit.isHeld && isCredit(unit)));
  return {
    success,
    ...figures,
    ...(!isEstimate && { credits }),
    ...(hasReset && { reset: formatReset(account, choose) }),
  };
}

/** After its minimum time, an idempotency key may be forgotten. */
function isRemembered({ keys, now }: Account, key: string | undefined, choose: Choose): boolean {
  const until = key === undefined ? undefined : keys[key];
  return until !== undefined && (now < until || choose());
}

/** A repeated call changes no plan, but its result describes the one that it names. */
function describeDuplicate(account: Account, terms: Terms, choose: Choose): Observation {
  renewRecords(account);
  mayWarn(account, choose);
  return { success: true, duplicate: true, ...describe(view(account, terms)) };
}

function reserve(account: Account, step: CallOf<"reserve">, choose: Choose): Observation {
  const { id, idempotencyKey: key } = step;
  if (isRemembered(account, key, choose)) {
    const jobs = [account, ...account.left].flatMap((one) => Object.values(one.jobs));
    const first = jobs.sort((a, b) => a.id - b.id).findLast((job) => job.key === key) as Job;
    (findHolder(account, first.id) as Account).jobs[id] = first;
    return { ...describeDuplicate(account, step, choose), receipt: first.id };
  }

  const result = request(account, step, choose);
  if (key !== undefined) {
    delete account.keys[key];
    Object.assign(account.keys, result.success && { [key]: account.now + KEY_MEMORY_MS });
  }
  return {
    ...result,
    duplicate: key === undefined ? undefined : false,
    receipt: result.success ? id : undefined,
  };
}

/** Call this before a call that states no plan. An override replaces a limit from code. */
function dropReplacedLimit(account: Account): void {
  if (account.plan.isFromCode && (account.override !== undefined || account.plan.isReplaced)) {
    adoptPlan(account, { plan: "free" });
  }
}

/** Only the first settlement of a receipt counts. A cost of 0 frees its key. */
function useReceipt(account: Account, { id, cost }: CallOf<"settle">, choose: Choose): Observation {
  const job = findHolder(account, id)?.jobs[id] as Job;
  dropReplacedLimit(account);
  renewRecords(account);
  if (job.state === "settled") {
    mayWarn(account, choose);
    return { result: false };
  }

  // A reservation returns to its rule only with a purchase. Otherwise its settlement is only on the invoice.
  job.state = id in account.jobs ? job.state : "cancelled";
  settle(account, job, cost);
  if (cost === 0 && job.key !== undefined) {
    delete account.keys[job.key];
  }
  account.requestedAt = getUsed(account) > 0 ? account.requestedAt : undefined;
  rebalance(account);
  if (isSuspended(account)) {
    mayWarn(account, choose);
  } else {
    warn(account);
  }
  return { result: true };
}

function purchase(account: Account, step: CallOf<"topUp" | "buy">): void {
  // A plan without quota gets credits that expire with the period.
  const isCredits = step.kind === "buy" || readLimit(step, account.rule) === 0;
  if (isCredits) {
    buyCredits(account, step.amount, step.kind === "buy" ? step.expiresAt : account.period.end);
  } else {
    account.topUps.push(...repeat(step.amount, account.period.end));
    noteNewTerms(account);
  }

  if (isCredits && step.amount > 0) {
    account.spentBefore = countSpentCredits(account);
  }
  rebalance(account);
  if (step.amount > 0) {
    notePurchase(account, step.amount, isCredits);
  }
}

/** Rule 9: a call with an anchor and without a plan is one for the rule's own window. */
function getCallWindow({ rule, window }: Account, terms: Terms): Window {
  return terms.anchor === undefined ? window : (readWindow(terms, rule) ?? rule.window);
}

function adjust(account: Account, step: Adjustment, choose: Choose): Observation {
  const { idempotencyKey: key } = step;
  if (isRemembered(account, key, choose)) {
    return describeDuplicate(account, step, choose);
  }
  if (step.kind === "buy" && (step.expiresAt ?? Infinity) <= account.now) {
    mayWarn(account, choose);
    return { error: "expired" };
  }
  if (key !== undefined) {
    const periodEnd =
      step.kind === "charge" ? 0 : Math.min(account.period.end, account.now + LENGTHS_MS.forever);
    account.keys[key] = Math.max(
      account.now + KEY_MEMORY_MS,
      Number.isFinite(account.period.end) ? periodEnd : 0,
    );
  }

  // A refund changes no plan.
  if (step.kind !== "refund") {
    adoptPlan(account, step);
  } else if (!keepsPlan(account)) {
    if (step.limit === undefined && (step.plan ?? "free") === "free") {
      dropReplacedLimit(account);
    }
    mayForgetPlan(account, step, choose);
  }
  renewRecords(account);
  if (step.kind === "setCount" && step.anchor !== undefined) {
    followAnchor(account, true);
  }
  switch (step.kind) {
    case "refund":
      refund(account, step.cost, step.chargedAt, choose);
      rebalance(account);
      break;
    case "charge":
      payOrOwe(account, step.amount, "overage");
      account.usage.push({ at: account.now, cost: step.amount });
      break;
    case "setCount":
      setCount(account, step.amount, getCallWindow(account, step) !== "forever");
      rearm(account);
      recordSilently(account);
      break;
    default:
      purchase(account, step as CallOf<"topUp" | "buy">);
  }
  if (step.kind === "charge" && !isSuspended(account)) {
    warn(account);
  } else {
    mayWarn(account, choose);
  }
  return { success: true, duplicate: false, ...describe(view(account, step)) };
}

/** These calls cannot state a plan, so the remaining quota is known only while the owner keeps the plan. */
function command(account: Account, step: Call, choose: Choose): Observation {
  const { now, rule, bannedUntil } = account;
  const until = "seconds" in step && step.seconds !== "forever" ? now + step.seconds * SECOND : Infinity;

  dropReplacedLimit(account);
  if (!keepsPlan(account)) {
    mayForgetPlan(account, {}, choose);
  }
  if (step.kind !== "block") {
    renewRecords(account);
  }
  if (step.kind === "block" || step.kind === "unban") {
    account.bannedUntil = step.kind === "block" ? Math.max(bannedUntil, until) : 0;
  } else if (step.kind !== "removeOverride" || account.override !== undefined) {
    if (step.kind === "reset") {
      reset(account);
    } else {
      // An override replaces a limit from code.
      account.requestedAt = account.plan.isFromCode ? undefined : account.requestedAt;
      const windowMs = LENGTHS_MS[rule.window];
      changeLimit(account, {
        override: step.kind === "override" ? { limit: step.limit, windowMs, until } : undefined,
      });
    }
    rearm(account);
  }
  mayWarn(account, choose);

  // A ban does not wait for the account to move, so its result may not show the account yet.
  if (step.kind === "block") {
    return { success: false, remaining: 0 };
  }
  const { credits, ...figures } = describe(account);
  const isKnown = keepsPlan(account) || account.override !== undefined;
  return {
    credits,
    ...(isKnown && { ...figures, success: getRemaining(account) > 0 }),
    ...(step.kind === "unban" && { found: bannedUntil > now }),
  };
}

/** An erasure may or may not forget the idempotency keys of adjustments. */
function forget(account: Account): Observation {
  const jobs = Object.assign({}, ...[account, ...account.left].map((one) => one.jobs)) as Account["jobs"];
  const jobKeys = new Set(Object.values(jobs).map(({ key }) => key));
  const keys = Object.keys(account.keys).filter((key) => !jobKeys.has(key));

  Object.assign(account, createAccount(account.deployed, account.now), { jobs });
  account.keys = Object.fromEntries(keys.map((key) => [key, 0]));
  for (const job of Object.values(jobs)) {
    job.state = "settled";
  }
  return { result: true };
}

/** Changes the account, and returns the fields that the call's result must have. */
export function call(account: Account, step: Call, choose: Choose): Observation {
  switch (step.kind) {
    case "limit":
    case "burst":
      return request(account, step as CallOf<"limit" | "burst">, choose);
    case "peek": {
      mayWarn(account, choose);
      const seen = view(account, step);
      return { success: getRemaining(seen) >= step.cost, ...describe(seen) };
    }
    case "reserve":
      return reserve(account, step, choose);
    case "settle":
      return useReceipt(account, step, choose);
    case "charge":
    case "topUp":
    case "buy":
    case "refund":
    case "setCount":
      return adjust(account, step, choose);
    case "forget":
      return forget(account);
    default:
      return command(account, step, choose);
  }
}
