/** Measures how the CPU time for adding network bans grows with their number, in a hub and in an isolate. */
import { serialize } from "node:v8";
import { formatNumber } from "../../cli/terminal/columns.ts";
import { fail } from "../../cli/terminal/run.ts";
import { NetworkStore } from "../../coordinator/hub/bans/network-store.ts";
import type { Kv } from "../../coordinator/kv.ts";
import { BannedNetworks } from "../../shared/isolate/bans/banned-networks.ts";
import {
  listChangedBans,
  NETWORK_BANS_MAX,
  type NetworkCommand,
  type NetworkList,
} from "../../shared/protocol/network-bans.ts";
import { ClientAddress } from "../../shared/request/address.ts";
import { epochMs } from "../../shared/time.ts";
import { percentile } from "../../simulation/tools/statistics.ts";
import { atMost, type Context, createOutcome, type Outcome, tabulate } from "./benchmark.ts";

const VERSION = "0123456789abcdef";
const START = Date.UTC(2027, 0, 1);
const DAY_MS = 86_400_000;

/** Ten times as many bans may take this many times as long. */
const GROWTH_MAX = 15;

/** The number of bans that share one call and one write. */
const BATCH_SIZES = { import: 100, "one at a time": 1 } as const;

const SIDES = ["hub", "isolate"] as const;

type Times = Readonly<Record<(typeof SIDES)[number], number>>;

/** The networks are in no order. */
function getAddress(index: number): string {
  const number = (index * 40_503) % 65_536;
  return `10.${number >> 8}.${number & 0xff}.0`;
}

const createBan = (index: number, now: number): NetworkCommand => ({
  kind: "ban",
  ruleVersion: VERSION,
  rule: "site",
  key: index.toString(16).padStart(32, "0"),
  network: `${getAddress(index)}/24`,
  until: now + DAY_MS,
  stamp: { by: "ADMIN_TOKEN", at: now, hashId: VERSION, owners: 1 },
});

function measureCpuMs(run: () => void): number {
  const start = process.cpuUsage();
  run();
  const { user, system } = process.cpuUsage(start);
  return (user + system) / 1_000;
}

/** The hub stores each batch, and again when the other hubs have it. The isolate looks up a banned client after each. */
function addBans(count: number, batchSize: number): Times {
  const kv: Kv = {
    get: () => undefined,
    list: () => [],
    put: (_, row) => serialize(row),
    delete: () => true,
  };
  const store = new NetworkStore({ kv });
  const frames: NetworkList[] = [];
  const hub = measureCpuMs(() => {
    for (let start = 0; start < count; start += batchSize) {
      const now = epochMs(START + start);
      const id = store.listId;
      const commands = Array.from({ length: batchSize }, (_, index) => createBan(start + index, now));
      const { results } = store.execute(commands, String(start), now);
      store.evictSurplus(now);
      store.save(now);
      frames.push(store.getChanges(id));
      store.markSent(listChangedBans(commands, results));
      store.save(now);
    }
  });

  const networks = new BannedNetworks([]);
  const isolate = measureCpuMs(() => {
    for (const [index, frame] of frames.entries()) {
      networks.receive(frame, epochMs(START));
      const client = new ClientAddress().read(getAddress(index * batchSize));
      if (networks.findByVersion(VERSION, client, START).length !== 1) {
        fail(`the isolate lacks the ban of ${getAddress(index * batchSize)}`);
      }
    }
  });
  return { hub, isolate };
}

export async function bench({ rounds, progress }: Context): Promise<Outcome> {
  const tenth = NETWORK_BANS_MAX / 10;
  const rows = Object.entries(BATCH_SIZES).flatMap(([name, batchSize], index, all) => {
    // This run warms up the compiler.
    addBans(tenth, batchSize);
    const runs = Array.from({ length: rounds }, (_, round) => {
      progress((index + round / rounds) / all.length);
      return {
        // Ten short lists take as many garbage collections as a long one.
        few: Array.from({ length: 10 }, () => addBans(tenth, batchSize)),
        many: addBans(NETWORK_BANS_MAX, batchSize),
      };
    });

    return SIDES.map((side) => {
      const getMedian = (read: (run: (typeof runs)[number]) => number): number =>
        percentile(runs.map(read), 0.5);
      const fewMs = getMedian(({ few }) => few.reduce((total, times) => total + times[side], 0) / few.length);
      const manyMs = getMedian(({ many }) => many[side]);
      return { name: `${name}, ${side}`, fewMs, manyMs, growth: manyMs / fewMs };
    });
  });

  const table = tabulate(rows, {
    "network bans": ({ name }) => name,
    [`ms for ${formatNumber(tenth)}`]: ({ fewMs }) => fewMs.toFixed(1),
    [`ms for ${formatNumber(NETWORK_BANS_MAX)}`]: ({ manyMs }) => manyMs.toFixed(1),
    growth: ({ growth }) => `${growth.toFixed(1)}×`,
  });
  const goals = rows.map(({ name, growth }) =>
    atMost(`${name}: ten times the bans take at most ${GROWTH_MAX} times as long`, growth, GROWTH_MAX),
  );
  return createOutcome(["The CPU time for adding bans to an empty list, in Node", table], { rows }, goals);
}
