/** Reads a process's CPU time. Unlike elapsed time, it does not include the work of other processes. */
import { readdirSync, readFileSync } from "node:fs";
import { fail, getErrorMessage } from "../../cli/terminal/run.ts";
import { sum } from "../../simulation/tools/statistics.ts";

/** Returns the user and kernel time of all threads in nanoseconds. `/proc/PID/stat` counts it in ticks of 10 ms. */
function parseStatNanoseconds(text: string): number {
  // The command's name is in parentheses, and may contain parentheses and spaces. utime is field 14, and stime 15.
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
  return 1e7 * (Number(fields[11]) + Number(fields[12]));
}

/** Returns the CPU time of a process's running threads. workerd's threads run until the process exits. */
export function readCpuNanoseconds(pid: number): number {
  try {
    const exact = sum([...readNanosecondsByThread(pid).values()]);
    return exact > 0 ? exact : parseStatNanoseconds(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch (error) {
    return fail(`cannot read a process's CPU time: ${getErrorMessage(error)}`);
  }
}

/** Returns each thread's CPU time by its ID, or 0 without scheduler statistics. Throws without `/proc`. */
export function readNanosecondsByThread(pid: number): ReadonlyMap<string, number> {
  const readThread = (thread: string): number => {
    try {
      return Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8"), 10) || 0;
    } catch {
      // The thread has exited, or the kernel does not provide this file.
      return 0;
    }
  };
  return new Map(readdirSync(`/proc/${pid}/task`).map((thread) => [thread, readThread(thread)]));
}
