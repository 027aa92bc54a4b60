/** Mutants of load shedding. The main worlds with small hubs have to catch them. */
import { edit, type Mutant } from "./mutant.ts";

const SMALL_HUBS = { claims: "drawn", faults: [], caughtBy: ["claims-covered"] } as const;
const CLAIM_STORE = "../coordinator/hub/claims/claim-store.ts";
const FIRST_WRITE = "owner/leases/first-write.ts";

export const SHEDDING_MUTANTS: readonly Mutant[] = [
  {
    name: "a hub forgets a withheld claim when its cutoff ends",
    seed: 5,
    edits: [edit(CLAIM_STORE, "cutoff.forMs + cutoff.claimMs", "cutoff.forMs")],
    ...SMALL_HUBS,
  },
  {
    name: "a hub forgets the claims that are withheld under another hub's cutoff",
    seed: 62,
    edits: [edit(CLAIM_STORE, "this.#coverCutoff(item.ruleVersion, item.cutoff, now);", "")],
    ...SMALL_HUBS,
  },
  {
    name: "an owner withholds a claim without a cutoff",
    seed: 5,
    edits: [
      edit(
        "owner/claims/shedding.ts",
        "if (!isCutOff(key, cutoff)) {\n    return false;",
        "if (!cutoff) {\n    return before.claimedUntil <= now;",
      ),
    ],
    ...SMALL_HUBS,
  },
  {
    name: "a full hub forgets a dropped claim",
    seed: 17,
    edits: [edit("claim-set.ts", "rule.shedsUntil = later(rule.shedsUntil, end);", "")],
    ...SMALL_HUBS,
  },
  {
    name: "a restarted hub forgets that a rule sheds",
    seed: 80,
    edits: [edit("../coordinator/hub/claims/claim-rows.ts", "claims.shed(ruleVersion, epochMs(-end));", "")],
    ...SMALL_HUBS,
    faults: ["hub"],
  },
  {
    name: "an isolate keeps the local allowance while a rule sheds",
    seed: 6,
    edits: [edit("isolate/clients/clients.ts", "this.knownClaims.isShedding(rule.ruleId, now)", "false")],
    ...SMALL_HUBS,
  },
  {
    name: "a refused isolate does not report the cutoff that it has assumed",
    edits: [edit("isolate/claims/shedding.ts", "return until > now ?", "return false ?")],
    ...SMALL_HUBS,
    faults: ["refuse"],
  },
  {
    name: "an isolate keeps an unreported cutoff after the refusals have stopped",
    edits: [edit("protocol/shedding.ts", " && this.suspendedAt > now", "")],
    ...SMALL_HUBS,
    faults: ["refuse"],
  },
  {
    name: "while a rule sheds, an owner writes no row for a lease, or beyond the local allowance",
    edits: [edit(FIRST_WRITE, "!holdsQuota && sumCosts(account.usage) <= allowance", "true")],
    ...SMALL_HUBS,
    caughtBy: ["write-ahead"],
  },
  {
    name: "while a rule sheds, an owner writes no row in a long window",
    edits: [edit(FIRST_WRITE, "!storesLoneSamples(limit, threshold, grid.lengthMs)", "true")],
    ...SMALL_HUBS,
    caughtBy: ["write-ahead"],
  },
  {
    name: "an owner keeps an account in memory after deleting its row, if it began while the rule shed",
    edits: [
      edit(
        FIRST_WRITE,
        "const holdsQuota =",
        "Object.assign(account.leases, { isKept: true });\n  const holdsQuota =",
      ),
      edit(
        "owner/accounts.ts",
        "expired.push(name);\n        this.#accounts.delete(name);",
        "expired.push(name);",
      ),
      edit(
        "owner/accounts.ts",
        "if (!this.#withPending.has(name)) {",
        "if (!this.#withPending.has(name) && !this.#accounts.get(name).leases.isKept) {",
      ),
    ],
    ...SMALL_HUBS,
    caughtBy: ["idle-state-deleted"],
  },
];
