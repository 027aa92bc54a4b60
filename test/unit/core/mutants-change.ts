/** Bugs to plant into the way of a change of a rule, from hubs over isolates to owners. */
import { edit, type Mutant } from "./mutant.ts";

const CHANGED = { faults: [], changes: "all" } as const;

export const CHANGE_MUTANTS: readonly Mutant[] = [
  {
    name: "a change is heard late: with an isolate's next connection",
    edits: [
      {
        file: "loadtest/simulator/hub.ts",
        find: "this.#deliver(this.#connections, [{ ...this.#feed.here, changes }]);",
        replace: "",
      },
    ],
    caughtBy: ["changed"],
    ...CHANGED,
  },
  {
    name: "a change is heard late: an isolate uses up its loan first",
    seed: 141,
    edits: [edit("isolate/client.ts", "if (this.#credit <= most) return;", "if (now > 0) return;")],
    caughtBy: ["bound"],
    ...CHANGED,
  },
  {
    name: "a change is heard late: an isolate believes the blocks from before",
    seed: 8,
    edits: [edit("isolate/client.ts", "this.blocks.doubt(now);\n    this.#isOutdated", "this.#isOutdated")],
    caughtBy: ["room"],
    ...CHANGED,
  },
  {
    name: "a change is heard twice: its late copy undoes the next one",
    edits: [edit("protocol/change.ts", "(one.id > known.id ? one : known)", "one")],
    caughtBy: ["changed", "bound", "room"],
    ...CHANGED,
  },
  {
    name: "a change is heard twice: an owner takes the older one from an isolate that is behind",
    seed: 7,
    edits: [edit("owner/change.ts", "change.id <= (account", "change.id === (account")],
    caughtBy: ["changed"],
    ...CHANGED,
  },
  {
    name: "a change begins the counts anew",
    edits: [
      edit(
        "owner/change.ts",
        "  account.change = change;",
        "  account.change = change;\n  account.slots.length = 0;",
      ),
    ],
    caughtBy: ["bound"],
    ...CHANGED,
  },
];
