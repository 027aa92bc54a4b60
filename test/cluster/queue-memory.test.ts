/** The heaps of real isolates, while a client floods the queue of `over: "wait"`. */
import { expect, it } from "vitest";
import { Heaps } from "../../loadtest/cluster/heap.ts";
import { cases } from "../length.ts";
import { newAddress } from "./client.ts";
import { ownCluster } from "./clusters.ts";
import { getStatus } from "./wire.ts";

const rule = {
  match: { path: "/flood" },
  limit: 5,
  window: "1s",
  over: "wait",
  wait_max: "3s",
  deadline: "10s",
};
const cluster = await ownCluster({ rules: { flood: rule }, distance: 0.1, inspector: true });
const sendAt = (index: number, ip: string) =>
  getStatus(`${cluster.pops[index % 4]?.url}/flood`, { "CF-Connecting-IP": ip });

const FLOOD = cases(10_000);

it(`memory stays flat while one client floods a queue with ${FLOOD} requests, and other clients are still allowed`, async () => {
  const heaps = await Heaps.open(cluster.inspectorUrl ?? "");
  const [ip, statuses, otherStatuses] = [newAddress(), new Set<number>(), new Set<number>()];
  const flood = async (requests: number) => {
    let remaining = requests;
    const connection = async (_: unknown, index: number): Promise<void> => {
      while (remaining > 0) {
        remaining -= 1;
        if (remaining % 100 === 0) {
          otherStatuses.add(await sendAt(index, newAddress()));
        }
        statuses.add(await sendAt(index, ip));
      }
    };
    await Promise.all(Array.from({ length: 200 }, connection));
    return heaps.read();
  };
  // The first requests warm up the compiler.
  const [before, after] = [await flood(400), await flood(FLOOD)];
  heaps.close();
  const growth = after.map(({ bytes }, index) => bytes - (before[index]?.bytes ?? 0));
  // Leaked requests would take 5 KB each. Code that is compiled later adds up to 1 MB.
  expect(Math.max(...growth)).toBeLessThan(3_000_000);
  expect(statuses).toEqual(new Set([200, 429]));
  expect([...otherStatuses]).toEqual([200]);
}, 180_000);
