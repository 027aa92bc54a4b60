import { expect, it } from "vitest";
import type { ActiveManualChange } from "../../../../../../plugins/dashboard/logic/global-view.ts";
import { type BanRow, buildBanRows } from "../../../../../../plugins/dashboard/page/bans/ban-list.ts";
import type { State } from "../../../../../../plugins/dashboard/page/stream/state.ts";
import { FOREVER } from "../../../../../../shared/forever.ts";

const NOW = Date.UTC(2027, 0, 1);
const UNTIL = NOW + 3_600_000;

const createRow = (hash: string, until: number): BanRow => ({
  id: `api ${hash}`,
  rule: "api",
  target: { client: { rule: "api", hash, key: hash } },
  limit: undefined,
  until,
  at: NOW - 1,
  author: undefined,
});

it("keeps a client with a longer ban out of its group's row", () => {
  const state = {
    everywhere: {
      getTotals: () => ({ groups: [] }),
      listSimilarHashes: () => ["a", "b"],
      listChanges: () => [group],
    },
  } as unknown as State;
  const group: ActiveManualChange = {
    what: "block",
    rule: "api",
    key: "{}",
    hash: "{}",
    by: "you",
    at: NOW,
    seconds: 3_600,
    clients: 1,
    until: UNTIL,
    common: {},
  };

  expect(buildBanRows(state, [createRow("a", UNTIL), createRow("b", FOREVER)], [group], NOW)).toMatchObject([
    { target: { hashes: ["a"] }, until: UNTIL },
    { target: { client: { hash: "b" } }, until: FOREVER },
  ]);
});
