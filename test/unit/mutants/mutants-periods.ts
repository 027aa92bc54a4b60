/** Mutants of the code for calendar periods, anchors and large limits. The period worlds have to catch them. */
import { edit, type Mutant } from "./mutant.ts";

const NO_FAULTS = { limits: "periods", faults: [] } as const;

export const PERIOD_MUTANTS: readonly Mutant[] = [
  {
    name: "a window does not start with the first request",
    seed: 7,
    edits: [
      edit("owner/quota/first-request-window.ts", "if (!isOpen) {\n    startWindow(account, now);\n  }", ""),
    ],
    caughtBy: ["period-end", "period-limit"],
    ...NO_FAULTS,
  },
  {
    name: "an anchor on the 31st runs into the month after a shorter one",
    seed: 50,
    edits: [edit("calendar.ts", "date.getUTCDate()), lastDay)", "date.getUTCDate()), lastDay + 3 * DAY)")],
    caughtBy: ["period-end", "period-no-false-rejections"],
    ...NO_FAULTS,
  },
  {
    name: "a changed anchor applies in the middle of a period",
    edits: [edit("owner/quota/anchor.ts", " && !hasUsage", "")],
    caughtBy: ["period-end", "period-limit"],
    ...NO_FAULTS,
  },
  {
    name: "grants of the previous period hold back a changed anchor",
    edits: [edit("owner/quota/anchor.ts", "record.seenAt >= start && ", "record.charges.length > 0 || ")],
    caughtBy: ["period-end"],
    ...NO_FAULTS,
  },
  {
    name: "usage under the previous anchor counts again",
    edits: [edit("owner/quota/anchor.ts", "since: start, ", "")],
    caughtBy: ["period-no-false-rejections"],
    ...NO_FAULTS,
  },
  {
    name: "a request with an anchor uses the local allowance",
    seed: 113,
    edits: [
      edit("isolate/clients/local-limits.ts", "this.anchored !== undefined || ", ""),
      edit("isolate/leases/lease-balance.ts", "this.#blocks.calendar?.anchor !== undefined", "false"),
    ],
    caughtBy: ["period-limit", "period-end"],
    ...NO_FAULTS,
  },
  {
    name: "large usage is summed in 32 bits",
    seed: 2,
    edits: [
      edit(
        "spending.ts",
        "cost: earlier.cost + later.cost,",
        "cost: (earlier.cost + later.cost) >>> 0 || 1,",
      ),
    ],
    caughtBy: ["period-limit"],
    ...NO_FAULTS,
  },
];
