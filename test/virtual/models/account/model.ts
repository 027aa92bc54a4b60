/**
 * What the manual promises for one customer's account. The model knows no isolates, owners or addresses, and imports nothing
 * from the product. Read it beside the ten rules of "Who pays" in docs/reference/quotas.md:
 *
 * - `account.ts` has the state, which is a list of units, and the figures that follow from it.
 * - `payers.ts`, `reservations.ts`, `corrections.ts`, `time.ts` and `edits.ts` have the rules, and `warnings.ts` has the warnings.
 * - `calls.ts` has the calls and their results.
 *
 * Where the manual allows two outcomes, the model keeps an account for each, until a result contradicts it. After one of the
 * cases in "Where the rules are not exact", the remaining steps still run. The model then expects only that none fails, and that the
 * invoice has all allowed costs. `billing-laws` checks the balance and the invoice of such histories.
 */
import { isDeepStrictEqual } from "node:util";
import {
  type Account,
  type Choose,
  createAccount,
  type Exception,
  findHolder,
  getInvoice,
  isSliding,
  listCounted,
  type Rule,
} from "./account.ts";
import { type Call, call, ERRORS, keepsPlan } from "./calls.ts";
import { move, noteAnchor, returnToGrant } from "./edits.ts";
import { type Program, REMAINING_LEVELS, type Step, type Terms, type Version } from "./program.ts";
import type { Observation } from "./run.ts";
import { advance, catchUp } from "./time.ts";
import { mayForgetPurchase } from "./warnings.ts";

interface Outcome {
  readonly account: Account;
  readonly expected: Observation;
}

const TAKES_TERMS = new Set([
  "limit",
  "burst",
  "peek",
  "reserve",
  "charge",
  "topUp",
  "buy",
  "refund",
  "setCount",
]);

/** Runs a step on a copy of the account, once for each sequence of choices. */
function explore(account: Account, run: (account: Account, choose: Choose) => Observation): Outcome[] {
  const outcomes: Outcome[] = [];
  const pending: boolean[][] = [[]];
  for (const given of pending) {
    const made: boolean[] = [];
    const choose = (): boolean => {
      if (made.length >= given.length) {
        pending.push([...made, true]);
      }
      made.push(given[made.length] ?? false);
      return made.at(-1) as boolean;
    };
    const copy = structuredClone(account);
    outcomes.push({ account: copy, expected: run(copy, choose) });
  }
  return outcomes;
}

/** Keeps the outcomes that differ least from what was seen. */
function keepClosest(outcomes: readonly Outcome[], seen: Observation): Outcome[] {
  const countDifferences = ({ expected }: Outcome): number =>
    Object.keys(expected).filter((field) => !isDeepStrictEqual(seen[field], expected[field])).length;
  const least = Math.min(...outcomes.map(countDifferences));
  return outcomes.filter((outcome) => countDifferences(outcome) === least);
}

/** Returns what a step adds to `allowed` on the invoice. */
function getAllowedCost(step: Step, seen: Observation): number {
  switch (step.kind) {
    case "limit":
      return seen.success ? step.cost : 0;
    case "burst":
      return seen.served as number;
    case "charge":
      return seen.duplicate ? 0 : step.amount;
    case "settle":
      return seen.result ? step.cost : 0;
    default:
      return 0;
  }
}

/** Returns the fields that do not depend on the payer. Only a purchase can fail, and only with one of its errors. */
function expectNoFault({ kind }: Step, { error }: Observation): Observation {
  const isRefused = (kind === "topUp" || kind === "buy") && String(error) in ERRORS;
  return { error: isRefused ? error : undefined, isFallback: undefined };
}

export class Model {
  /** Set once the manual no longer says exactly who has paid. */
  #exception: Exception | undefined;
  #allowed = 0;
  readonly #program: Program;
  readonly #getRule: (version: Version) => Rule;
  #candidates: Account[];
  /** What the application knows about its customer. */
  #plan: Terms = { plan: "free" };
  /** That plan at the first call with each idempotency key. */
  readonly #firstPlans = new Map<string, Terms>();

  constructor(program: Program, getRule: (version: Version) => Rule) {
    this.#program = program;
    this.#getRule = getRule;
    this.#candidates = [createAccount(getRule(program.version), program.steps[0]?.at ?? program.start)];
  }

  /** Adds the plan and the anchor to a call, unless the manual promises that the owner has them. */
  complete(step: Step): Step {
    if (!TAKES_TERMS.has(step.kind)) {
      return step;
    }
    const { plan, limit } = step as Terms;
    const statesPlan = plan !== undefined || limit !== undefined;
    if (statesPlan) {
      this.#plan = plan === undefined ? { limit: limit as number } : { plan };
    }

    // A repeated call is about the same customer as the first. A top-up for a prepaid customer must name the plan.
    const { idempotencyKey: key = "" } = step as { idempotencyKey?: string };
    const terms = this.#firstPlans.get(key) ?? this.#plan;
    if (key !== "") {
      this.#firstPlans.set(key, terms);
    }
    const mustState = step.kind === "topUp" && key !== "" && terms.plan === "prepaid";

    const isKept = this.#candidates.every((account) => keepsPlan(account));
    const isUsed = this.#candidates.every((account) => listCounted(account).length > 0);
    const { anchor } = this.#program;
    const needsAnchor = anchor !== undefined && (!isKept || !isUsed || "chargedAt" in step);
    return { ...step, ...(!statesPlan && (!isKept || mustState) && terms), ...(needsAnchor && { anchor }) };
  }

  /** Returns what the step must have returned, and the warnings that must have been sent by the time `until`. */
  follow(step: Step, until: number, seen: Observation): Observation {
    this.#allowed = (step.kind === "forget" ? 0 : this.#allowed) + getAllowedCost(step, seen);
    if (this.#exception !== undefined) {
      return expectNoFault(step, seen);
    }

    const outcomes = this.#candidates.flatMap((candidate) =>
      explore(candidate, (account, choose) => {
        const result = this.#apply(account, step, choose);
        if (step.kind !== "deploy") {
          account.invoice = getInvoice(account);
        }
        for (const one of [account, ...account.left]) {
          advance(one, until, choose);
        }
        return { error: undefined, ...result, ...this.#takeWarnings(account, step) };
      }),
    );

    this.#exception = outcomes.find(({ account }) => account.exception)?.account.exception;
    if (this.#exception !== undefined) {
      return expectNoFault(step, seen);
    }
    const closest = keepClosest(outcomes, seen);
    const accounts = closest.map(({ account }) => account);
    const entries = accounts.map(
      (account) => [accounts.length > 1 && JSON.stringify(account), account] as const,
    );
    this.#candidates = [...new Map(entries).values()];
    return (closest[0] as Outcome).expected;
  }

  /** Returns the invoice of the whole program. */
  getInvoice(seen: Observation): Observation {
    if (this.#exception !== undefined) {
      return { allowed: this.#allowed };
    }
    const outcomes = this.#candidates.flatMap((account) =>
      [getInvoice(account), account.invoice ?? []].flat().map((expected) => ({ account, expected })),
    );
    return (keepClosest(outcomes, seen)[0] as Outcome).expected;
  }

  #apply(account: Account, step: Step, choose: Choose): Observation {
    if (step.kind === "deploy") {
      account.deployed = this.#getRule(step);
      account.isBehind = true;
      return {};
    }
    // Without a receipt, the application makes no call.
    if (step.kind === "settle" && findHolder(account, step.id) === undefined) {
      return { result: false };
    }

    if ((step.kind === "topUp" || step.kind === "buy") && isSliding(account.deployed)) {
      return { error: "noPeriods" };
    }

    // A request that an isolate rejects from memory may not move the account.
    if (account.isBehind && (step.kind === "limit" || step.kind === "burst") && choose()) {
      const result = this.#call(structuredClone(account), step, choose);
      if (result.served === 0 || (result.success === false && result.used === undefined)) {
        return result;
      }
    }
    return this.#call(account, step, choose);
  }

  #call(account: Account, step: Call, choose: Choose): Observation {
    mayForgetPurchase(account, choose);
    catchUp(account);
    if (step.kind === "settle") {
      returnToGrant(account, step.id, choose);
    } else {
      move(account, "anchor" in step, choose);
    }
    noteAnchor(account, "anchor" in step);
    return { isFallback: undefined, ...call(account, step, choose) };
  }

  /** In a burst, the figures of a warning depend on when the isolate reports. */
  #takeWarnings(account: Account, { kind }: Step): Observation {
    const sent = Object.groupBy(account.sent.splice(0), (warning) => warning.kind);
    const { warn_at: fractions = [], warn_remaining: amounts = [] } = sent;
    const warnings = fractions.map(({ level, used, limit }) =>
      kind === "burst" ? `${level}` : `${level} at ${used} of ${limit}`,
    );
    const left = (this.#program.warnsRemaining ? REMAINING_LEVELS : []).map((wanted) => [
      `left${wanted}`,
      amounts.filter(({ level }) => level === wanted).map(({ remaining }) => kind === "burst" || remaining),
    ]);
    return { warnings: warnings.sort(), ...Object.fromEntries(left) };
  }
}
