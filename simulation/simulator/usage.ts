/**
 * Isolates deliver usage records to two collectors. Deliveries are lost, duplicated and delayed, collectors restart,
 * and one is unreachable for a while. After recovery, both must report exactly what the isolates counted, for each
 * client and hour.
 */
import { Collector } from "../../plugins/usage/collector.ts";
import { type AckedSeqs, HOUR_MS, toEpochHour, type UsagePart } from "../../plugins/usage/logic/parts.ts";
import { UsageBuffer } from "../../plugins/usage/logic/usage-buffer.ts";
import type { UsageResultRow } from "../../plugins/usage/logic/usage-query.ts";
import { runAtOnce } from "../../plugins/usage/steps.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";
import { drawBelow, type Random } from "../tools/random.ts";
import { MemoryDatabase } from "./database.ts";
import { runHeldUsage } from "./held-usage.ts";

const ISOLATES = 4;
const ROUNDS = 30;
/** The maximum length of a round. It is long enough for a run to span several hours. */
const ROUND_MS = 10 * 60_000;
const FAULT_RATE = 0.2;

class CollectorHost {
  readonly database = new MemoryDatabase();
  collector = new Collector(this.database);
  /** The number of rounds for which it stays unreachable. */
  cutOff = 0;

  die(): void {
    this.collector = new Collector(this.database);
  }

  close(): void {
    this.database.close();
  }
}

export interface Load {
  readonly clients: number;
  /** The maximum number of requests in a round. */
  readonly requests: number;
}

/** Returns a description of the violation, if there is one. */
export function runUsageCollection(
  random: Random,
  crowd: Load = { clients: 6, requests: 12 },
): string | undefined {
  const hosts = [new CollectorHost(), new CollectorHost()] as const;
  try {
    return (
      play(random, hosts, crowd) ??
      runHeldUsage(
        random,
        hosts.map(({ database }) => database),
      )
    );
  } finally {
    for (const host of hosts) {
      host.close();
    }
  }
}

function play(
  random: Random,
  hosts: readonly [CollectorHost, CollectorHost],
  crowd: Load,
): string | undefined {
  const buffers = Array.from({ length: ISOLATES }, (_, index) => new UsageBuffer(`isolate-${index}`));
  const exact = new Map<string, [admitted: number, denied: number]>();
  const late: (readonly UsagePart[])[] = [];
  let now: EpochMs = epochMs(475_000 * HOUR_MS);

  const use = (): void => {
    const client = drawBelow(random, crowd.clients);
    const isAdmitted = random() < 0.8;
    const cost = 1 + drawBelow(random, 9);
    const buffer = buffers[drawBelow(random, ISOLATES)] as UsageBuffer;
    const found = buffer.find(1, client, now);
    buffer.add(found < 0 ? buffer.insert(1, client, { key: `client-${client}` }) : found, cost, isAdmitted);
    const name = `${toEpochHour(now)} client-${client}`;
    const [admitted, denied] = exact.get(name) ?? [0, 0];
    exact.set(name, isAdmitted ? [admitted + cost, denied] : [admitted, denied + cost]);
  };

  /** @param isReliable true to inject no faults */
  const deliver = (parts: readonly UsagePart[], isReliable: boolean): void => {
    const replies = hosts.map(({ collector, cutOff }): AckedSeqs => {
      if (!isReliable && (cutOff > 0 || random() < FAULT_RATE)) {
        return {};
      }
      const through = collector.ingest(parts, toEpochHour(now));
      return !isReliable && random() < FAULT_RATE ? {} : through;
    });
    for (const buffer of buffers) {
      buffer.acknowledge(Math.max(...replies.map((through) => through[buffer.source] ?? 0)));
    }
  };

  const fetchMissed = (isReliable: boolean): void => {
    for (const [one, other] of [hosts, [hosts[1], hosts[0]]] as const) {
      if (!isReliable && (one.cutOff + other.cutOff > 0 || random() < FAULT_RATE)) {
        continue;
      }
      // A reply has a maximum length. An unreliable sync is interrupted after the first one.
      let parts: readonly UsagePart[];
      do {
        parts = other.collector.getMissingParts(one.collector.ackedSeqs, toEpochHour(now));
        const { ackedSeqs } = other.collector;
        one.collector.ingest(parts, toEpochHour(now));
        runAtOnce(one.collector.recordPeerProgress(ackedSeqs, toEpochHour(now)));
      } while (isReliable && parts.length > 0);
    }
  };

  for (let round = 0; round < ROUNDS; round += 1) {
    for (let request = drawBelow(random, crowd.requests); request > 0; request -= 1) {
      use();
    }
    const parts = buffers.filter(() => random() > FAULT_RATE).flatMap((buffer) => buffer.takePartsToSend());
    deliver(parts, false);
    if (random() < FAULT_RATE) {
      late.push(parts);
    }
    if (random() < FAULT_RATE) {
      deliver(late.shift() ?? parts, false);
    }
    if (random() < 0.3) {
      fetchMissed(false);
    }
    for (const host of hosts) {
      if (random() < 0.1) {
        host.die();
      }
      if (random() < 0.05) {
        host.cutOff = 6;
      } else {
        host.cutOff = Math.max(0, host.cutOff - 1);
      }
    }
    now = epochMs(now + ROUND_MS * random());
  }
  for (let times = 0; times < 2; times += 1) {
    deliver(
      buffers.flatMap((buffer) => buffer.takePartsToSend()),
      true,
    );
    fetchMissed(true);
  }
  const wanted = joinSorted(Array.from(exact, ([name, counts]) => `${name} ${counts.join(" ")}`));
  const from = 475_000;
  for (const [index, { collector }] of hosts.entries()) {
    if (random() < 0.5) {
      collector.flush(toEpochHour(now));
    }
    const found = collector.read({ from, to: from + 24, by: "hour" });
    const text = joinSorted(found.map(([key, at, admitted, denied]) => `${at} ${key} ${admitted} ${denied}`));
    // Longer periods are the sum of their hours, even if the range starts in the middle of a day.
    const part = { from: from + drawBelow(random, 5), to: from + 20 + drawBelow(random, 60) } as const;
    for (const by of ["day", "month"] as const) {
      if (
        sumByClient(collector.read({ ...part, by })) !== sumByClient(collector.read({ ...part, by: "hour" }))
      ) {
        return `collector ${index + 1} has a different total by ${by}`;
      }
    }
    if (text !== wanted) {
      return `collector ${index + 1} has\n${text}\nand isolates counted\n${wanted}`;
    }
  }
  return undefined;
}

function sumByClient(used: readonly UsageResultRow[]): string {
  const sums = new Map<string, number>();
  for (const [key, , admitted, denied] of used) {
    sums.set(key, (sums.get(key) ?? 0) + 1_000_000 * admitted + denied);
  }
  return joinSorted(Array.from(sums, ([key, sum]) => `${key} ${sum}`));
}

const joinSorted = (lines: readonly string[]): string => [...lines].sort().join("\n");
