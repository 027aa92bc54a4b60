/** Measures the utilization of the machine, and the CPU time and memory of the workerd process. */
import { readFileSync } from "node:fs";
import { type CpuInfo, cpus } from "node:os";
import { median } from "../../../simulation/tools/statistics.ts";
import { readNanosecondsByThread } from "../../bench/cpu.ts";

const SAMPLE_MS = 500;

type CpuTimes = readonly Pick<CpuInfo, "times">[];

/** Returns the utilization of all cores between two samples, from 0 to 1. */
function getMachineUtilization(before: CpuTimes, after: CpuTimes): number {
  const sum = (cores: CpuTimes, getTime: (times: CpuInfo["times"]) => number): number =>
    cores.reduce((total, { times }) => total + getTime(times), 0);
  const all = ({ user, nice, sys, irq, idle }: CpuInfo["times"]): number => user + nice + sys + irq + idle;
  const passed = sum(after, all) - sum(before, all);
  const idle = sum(after, (times) => times.idle) - sum(before, (times) => times.idle);
  return passed > 0 ? 1 - idle / passed : 0;
}

/** The CPU time of each of a process's threads, in nanoseconds. */
type Threads = ReadonlyMap<string, number>;

/** Returns the utilization of the busiest thread between two samples, from 0 to 1. */
function getThreadUtilization(before: Threads, after: Threads, passedMs: number): number {
  let highest = 0;
  for (const [thread, spent] of after) {
    highest = Math.max(highest, spent - (before.get(thread) ?? spent));
  }
  return passedMs > 0 ? Math.min(1, highest / (1e6 * passedMs)) : 0;
}

/** Empty on a system without `/proc`. */
function readThreads(pid: number): Threads {
  try {
    return readNanosecondsByThread(pid);
  } catch {
    return new Map();
  }
}

const takeSample = (pid: number) => ({ cores: cpus(), threads: readThreads(pid), atMs: performance.now() });

/**
 * Returns the result of `work`, and the median utilization during it. That is the machine's utilization, or the busiest
 * thread's if it is higher. The cluster runs all JavaScript on one thread, which can be saturated while other cores are
 * idle.
 */
export async function measureUtilization<T>(
  pid: number,
  work: () => Promise<T>,
): Promise<{ result: T; share: number }> {
  const shares: number[] = [];
  let before = takeSample(pid);
  const timer = setInterval(() => {
    const after = takeSample(pid);
    const busiest = getThreadUtilization(before.threads, after.threads, after.atMs - before.atMs);
    shares.push(Math.max(busiest, getMachineUtilization(before.cores, after.cores)));
    before = after;
  }, SAMPLE_MS);
  try {
    const result = await work();
    // The median ignores the startup and the shutdown.
    return { result, share: shares.length === 0 ? 0 : median(shares) };
  } finally {
    clearInterval(timer);
  }
}

/** Returns a process's resident memory, or undefined on a system without `/proc`. */
export function readResidentBytes(pid: number): number | undefined {
  try {
    const [, kib] = /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, "utf8")) ?? [];
    return kib === undefined ? undefined : 1_024 * Number(kib);
  } catch {
    return undefined;
  }
}
