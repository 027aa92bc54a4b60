/** Mutants of the code that lets requests with different limits share one counter. The limit worlds have to catch them. */
import { FAULT_NAMES } from "../../../simulation/simulator/faults.ts";
import { edit, type Mutant } from "./mutant.ts";

const NO_FAULTS = { limits: "only", faults: [] } as const;
const WITH_COMMANDS = { limits: "only", faults: ["command"] } as const;
const WITH_CHANGES = { ...NO_FAULTS, changes: "all" } as const;

const SPENDABLE = "isWithinLimit(this.leaseLimit, this.#blocks.getLimit(now))";
const APPLY = "  apply(account, { ...changes, policy: keepWindow(policy, account.policy) }, now);";

export const LIMIT_MUTANTS: readonly Mutant[] = [
  {
    name: "a request spends a lease that was granted under a higher limit",
    edits: [edit("isolate/leases/lease-balance.ts", SPENDABLE, "now > 0")],
    caughtBy: ["own-limit"],
    ...NO_FAULTS,
  },
  {
    name: "a lease outlasts a lower override",
    seed: 968,
    edits: [
      edit(
        "isolate/leases/lease-balance.ts",
        SPENDABLE,
        `this.#blocks.getOverride(now) !== undefined || ${SPENDABLE}`,
      ),
    ],
    caughtBy: ["own-limit"],
    ...WITH_COMMANDS,
  },
  {
    name: "a block under a lower limit rejects a request with a higher one",
    seed: 14,
    edits: [edit("isolate/bans/blocks.ts", "isWithinLimit(this.getLimit(now), this.#quota)", "now > 0")],
    caughtBy: ["limit-no-false-rejections"],
    ...NO_FAULTS,
  },
  {
    name: "one lease request carries requests with different limits",
    seed: 70,
    edits: [
      edit(
        "isolate/clients/local-limits.ts",
        "this.base === other.base && this.requestLimit === other.requestLimit",
        "true",
      ),
    ],
    caughtBy: ["own-limit", "limit-no-false-rejections", "escalation"],
    ...NO_FAULTS,
  },
  {
    name: "the local allowance ignores a limit from code",
    seed: 34,
    edits: [
      edit(
        "isolate/clients/local-limits.ts",
        "const size = resolved === rule ?",
        "const size = resolved === rule || codeLimit !== undefined ?",
      ),
    ],
    caughtBy: ["own-limit"],
    ...NO_FAULTS,
  },
  {
    name: "the local fallback uses the rule's limit instead of the request's",
    seed: 181,
    edits: [
      edit(
        "isolate/outages/local-fallback.ts",
        "getOverride(now) ?? limits).capacity",
        "getOverride(now) ?? limits.base).capacity",
      ),
    ],
    caughtBy: ["fallback"],
    limits: "only",
    faults: ["cut", "overload"],
  },
  {
    name: "a waiting lease request is judged by the latest request's limit",
    seed: 56,
    edits: [
      edit(
        "owner/leases/lease-requests.ts",
        "const decision = computeGrant(\n      view,\n      request,",
        "const decision = computeGrant(account, request,",
      ),
    ],
    caughtBy: ["own-limit", "limit-no-false-rejections"],
    ...NO_FAULTS,
  },
  {
    name: "a request with an unknown limit erases the client's limit from code",
    seed: 9,
    edits: [
      edit(
        "owner/quota/request-limit.ts",
        "if (isManual || codeLimit === undefined) {\n    return current;",
        "if (isManual) {\n    return current;\n  }\n  if (codeLimit === undefined) {\n    return undefined;",
      ),
    ],
    caughtBy: ["own-limit", "limit-no-false-rejections", "escalation"],
    ...NO_FAULTS,
  },
  {
    name: "a limit from code replaces a manual override",
    seed: 5,
    edits: [
      edit(
        "owner/quota/request-limit.ts",
        "if (isManual || codeLimit === undefined)",
        "if ((isManual && codeLimit === null) || codeLimit === undefined)",
      ),
    ],
    caughtBy: ["own-limit", "limit-no-false-rejections", "escalation"],
    ...WITH_COMMANDS,
  },
  {
    name: "a temporary change outranks a limit from code",
    seed: 9,
    edits: [edit("protocol/limit.ts", "override ?? fromCode ?? change", "override ?? change ?? fromCode")],
    caughtBy: ["own-limit", "limit-no-false-rejections", "escalation"],
    ...WITH_CHANGES,
  },
  {
    name: "a temporary change of one plan applies to another",
    seed: 12,
    edits: [
      edit(
        "owner/quota/request-limit.ts",
        "account.change = request.change;",
        "account.change = request.change ?? account.change;",
      ),
    ],
    caughtBy: ["own-limit", "limit-no-false-rejections", "escalation"],
    ...WITH_CHANGES,
  },
  {
    name: "a limit from code is announced",
    seed: 3,
    edits: [edit("owner/announcements.ts", "override?.byCode === true ? undefined : override;", "override;")],
    caughtBy: ["announcements"],
    ...NO_FAULTS,
  },
  {
    name: "a bucket's burst does not follow a limit from code",
    seed: 3,
    edits: [edit("protocol/limit.ts", "rule.burst === 0 ||", "rule.burstRatio !== undefined ||")],
    caughtBy: ["limit-no-false-rejections", "escalation", "fallback"],
    ...NO_FAULTS,
  },
  {
    name: "an override scales the rounded burst of a limit from code",
    seed: 3_705,
    // The seed draws its rare world only from these faults.
    faults: FAULT_NAMES.filter((fault) => fault !== "refuse"),
    edits: [edit("protocol/limit.ts", "rule.burstRatio ?? ", "")],
    caughtBy: ["own-limit", "limit-no-false-rejections"],
    limits: "only",
    changes: "drawn",
  },
  {
    name: "an edit of the threshold resets the counter",
    seed: 14,
    edits: [
      edit(
        "owner/quota/request-limit.ts",
        APPLY,
        `  if (request.rule.threshold !== account.policy.threshold) account.usage = [];\n${APPLY}`,
      ),
    ],
    caughtBy: ["own-limit"],
    ...NO_FAULTS,
  },
  {
    name: "an edit of block_for ends an automatic ban",
    seed: 19,
    edits: [
      edit(
        "owner/quota/request-limit.ts",
        "if (autoBan.shadow === true && policy.shadow !== true) {",
        "if (policy.blockForMs !== account.policy.blockForMs) {\n    return true;\n  }\n  if (autoBan.shadow === true && policy.shadow !== true) {",
      ),
    ],
    caughtBy: ["bans", "escalation"],
    ...NO_FAULTS,
  },
  {
    name: "a lower limit resets the escalation",
    seed: 13,
    edits: [
      edit(
        "owner/quota/request-limit.ts",
        APPLY,
        `  if (request.rule.limit < account.policy.limit && (account.autoBan?.until ?? 0) <= now) account.autoBan = undefined;\n${APPLY}`,
      ),
    ],
    caughtBy: ["escalation"],
    ...NO_FAULTS,
  },
  {
    name: "an owner keeps an automatic ban for a request with a higher limit",
    seed: 8,
    edits: [
      edit(
        "owner/quota/request-limit.ts",
        "if (getRequestLimit({ policy, override }) > autoBan.limit) {\n    return true;\n  }",
        "if (getRequestLimit({ policy, override }) > autoBan.limit) {\n    return false;\n  }",
      ),
    ],
    caughtBy: ["limit-no-false-rejections"],
    ...NO_FAULTS,
  },
  {
    name: "an isolate keeps an automatic ban for a request with a higher limit",
    seed: 10,
    edits: [
      edit("isolate/bans/blocks.ts", "return codeLimit <= autoBan.limit ||", "return codeLimit >= 0 ||"),
    ],
    caughtBy: ["limit-no-false-rejections"],
    ...NO_FAULTS,
  },
  {
    name: "an automatic ban from shadow mode applies once the rule is enforced",
    seed: 270,
    edits: [
      edit(
        "owner/quota/request-limit.ts",
        "if (autoBan.shadow === true && policy.shadow !== true) {\n    return true;\n  }",
        "if (autoBan.shadow === true && policy.shadow !== true) {\n    return false;\n  }",
      ),
    ],
    caughtBy: ["limit-no-false-rejections"],
    ...NO_FAULTS,
  },
  {
    name: "an automatic ban records the mode of the latest request instead of the rejected one",
    seed: 3069,
    edits: [
      edit("owner/quota/request-limit.ts", "request.rule === account.policy && findChanges", "findChanges"),
    ],
    caughtBy: ["escalation", "limit-no-false-rejections"],
    ...NO_FAULTS,
  },
  {
    name: "another limit lifts a manual ban",
    seed: 14,
    edits: [
      edit(
        "owner/quota/request-limit.ts",
        "return { override };",
        "return { override, manualBan: undefined };",
      ),
    ],
    caughtBy: ["bans"],
    ...WITH_COMMANDS,
  },
  {
    name: "a usage report states the rule's limit, and lifts an automatic ban",
    seed: 33,
    edits: [edit("isolate/leases/sender.ts", "{ keepsLimit }", "{}")],
    caughtBy: ["escalation", "bans"],
    ...NO_FAULTS,
  },
  {
    name: "a refund gives nothing back",
    seed: 85,
    edits: [
      edit(
        "owner/commands/adjustments.ts",
        "refundUsage(account.usage, logged,",
        "refundUsage(account.usage, 0,",
      ),
    ],
    caughtBy: ["limit-no-false-rejections", "escalation"],
    ...NO_FAULTS,
  },
  {
    name: "a refund under a higher limit leaves a block in place",
    seed: 41_820,
    edits: [
      edit(
        "owner/commands/handlers.ts",
        "later(account.costDeniedUntil, sentOverLimitUntil)",
        "account.costDeniedUntil",
      ),
    ],
    caughtBy: ["limit-no-false-rejections"],
    limits: "only",
    faults: ["reorder", "sleep", "hub", "idle", "command"],
    changes: "all",
  },
  {
    name: "a refund gives back twice the cost",
    seed: 8,
    edits: [
      edit(
        "owner/commands/adjustments.ts",
        "refundUsage(account.usage, logged,",
        "refundUsage(account.usage, 2 * logged,",
      ),
    ],
    caughtBy: ["own-limit"],
    ...NO_FAULTS,
  },
];
