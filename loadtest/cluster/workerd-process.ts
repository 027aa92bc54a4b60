/** Starts and supervises one workerd process, and makes sure that it never outlives this process. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { ClusterError } from "./error.ts";
import { HOST } from "./ports.ts";
import { recordViolation } from "./production-rules.ts";

/** How long workerd may take to exit. A request that hangs on a cut link would otherwise keep it running. */
const STOP_GRACE_MS = 1_000;
/** How long workerd may take to listen on all sockets. It first compiles every Worker, and there may be dozens. */
const START_TIMEOUT_MS = 120_000;
/** The number of output lines that are kept for the exit message. */
const OUTPUT_LINES_KEPT = 20;

export interface WorkerdOptions {
  readonly configFile: string;
  /** Removed by the guard when this process dies without stopping workerd. */
  readonly folder: string;
  readonly sockets: readonly string[];
  /** Further arguments of `workerd serve`. */
  readonly args?: readonly string[];
  /** The whole environment of the process. The default is that of this process. */
  readonly env?: NodeJS.ProcessEnv;
  /** Serves the DevTools protocol for every isolate, on a free port. */
  readonly inspector?: boolean;
  /** Called with each line that workerd or a Worker prints. */
  readonly onOutput: (line: string) => void;
  readonly signal?: AbortSignal | undefined;
}

export interface WorkerdProcess {
  readonly pid: number;
  /** The port of each socket, by its name. A socket with port 0 gets a free one. */
  readonly ports: ReadonlyMap<string, number>;
  /** The URL of the DevTools protocol, if `inspector` is set. */
  readonly inspectorUrl: string | undefined;
  /** Resolves when the process has exited, with the exit status and the most relevant line of output. */
  readonly ended: Promise<string>;
  /** Stops the process, and resolves when it has exited. */
  stop(): Promise<void>;
}

/** Starts workerd, and resolves once every socket listens. Rejects with `ClusterError` if it fails to start. */
export async function startWorkerd(options: WorkerdOptions): Promise<WorkerdProcess> {
  const { default: binary } = createRequire(import.meta.url)("workerd") as { default: string };
  const inspector = options.inspector === true ? [`--inspector-addr=${HOST}:0`] : [];
  const args = ["--control-fd=3", ...inspector, ...(options.args ?? [])];
  const child = spawn(binary, ["serve", options.configFile, ...args], {
    stdio: ["ignore", "pipe", "pipe", "pipe"],
    env: options.env,
    // In its own process group, workerd does not receive Ctrl-C. The launcher does, and then stops workerd.
    // Windows ends a child process with its parent, unless it is detached.
    detached: process.platform !== "win32",
    windowsHide: true,
  });
  const lastLines = captureOutput(child, options.onOutput);
  const ended = waitForExit(child, lastLines);
  const { pid } = child;
  if (pid === undefined) {
    throw new ClusterError(`workerd does not start: ${await ended}`);
  }
  const guard = startGuard(pid, options.folder);
  const stop = async (): Promise<void> => {
    const timer = setTimeout(() => child.kill("SIGKILL"), STOP_GRACE_MS);
    child.kill("SIGTERM");
    await ended;
    clearTimeout(timer);
    await guard.dismiss();
  };
  try {
    const ports = await waitUntilListening(child, options, ended);
    const inspectorUrl = ports.has(INSPECTOR) ? `http://${HOST}:${ports.get(INSPECTOR)}` : undefined;
    return { pid, ports, inspectorUrl, ended, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

function captureOutput(child: ChildProcess, onOutput: (line: string) => void): readonly string[] {
  const lines: string[] = [];
  for (const stream of [child.stdout, child.stderr]) {
    if (stream === null) {
      continue;
    }
    createInterface({ input: stream }).on("line", (line) => {
      lines.push(line);
      if (lines.length > OUTPUT_LINES_KEPT) {
        lines.shift();
      }
      recordViolation(line);
      onOutput(line);
    });
  }
  return lines;
}

function waitForExit(child: ChildProcess, lastLines: readonly string[]): Promise<string> {
  return new Promise((resolve) => {
    child.once("error", (error) => resolve(error.message));
    // Unlike `exit`, `close` fires only after all output has been read.
    child.once("close", (code, signal) => {
      const reason = signal === null ? `exit ${code}` : signal;
      const lastLine = lastLines.find((line) => /error|exception|failed/i.test(line)) ?? lastLines.at(-1);
      resolve(lastLine === undefined ? reason : `${reason}: ${lastLine.trim()}`);
    });
  });
}

/** The name that workerd reports for its DevTools socket. */
const INSPECTOR = "inspector";

/** Resolves to the ports of the sockets, including that of the inspector if it is enabled. */
async function waitUntilListening(
  child: ChildProcess,
  options: WorkerdOptions,
  ended: Promise<string>,
): Promise<ReadonlyMap<string, number>> {
  const waiting = new Set([...options.sockets, ...(options.inspector ? [INSPECTOR] : [])]);
  const listening = new Promise<ReadonlyMap<string, number>>((resolve) => {
    const ports = new Map<string, number>();
    createInterface({ input: child.stdio[3] as Readable }).on("line", (line) => {
      const {
        event,
        socket = "",
        port,
      }: { event?: string; socket?: string; port: number } = JSON.parse(line);
      const name = event === `listen-${INSPECTOR}` ? INSPECTOR : socket;
      if (waiting.delete(name)) {
        ports.set(name, port);
      }
      if (waiting.size === 0) {
        resolve(ports);
      }
    });
  });
  const died = ended.then((reason) => Promise.reject(new ClusterError(`workerd does not start: ${reason}`)));
  const giveUp = AbortSignal.any([
    AbortSignal.timeout(START_TIMEOUT_MS),
    ...(options.signal ? [options.signal] : []),
  ]);
  const gaveUp = rejectOnAbort(giveUp, () => `workerd does not listen: ${[...waiting].join(", ")}`);
  return await Promise.race([listening, died, gaveUp]);
}

function rejectOnAbort(signal: AbortSignal, message: () => string): Promise<never> {
  return new Promise((_, reject) => {
    const stop = () => reject(new ClusterError(message()));
    if (signal.aborted) {
      stop();
    } else {
      signal.addEventListener("abort", stop, { once: true });
    }
  });
}

/**
 * Starts a shell that kills process `pid` and removes its folder if this process dies, for any reason. The shell
 * waits on a pipe from this process, which the operating system then closes.
 */
export function startGuard(pid: number, folder: string): { dismiss(): Promise<void> } {
  // Windows needs no guard, and Git's shell there has other process ids.
  if (process.platform === "win32") {
    return { dismiss: () => Promise.resolve() };
  }
  const script = 'read -r word || { kill -9 "$1"; rm -rf -- "$2"; }';
  const guard = spawn("sh", ["-c", script, "sh", String(pid), folder], {
    stdio: ["pipe", "ignore", "ignore"],
    detached: true,
  });
  // Without a shell there is no guard. The cluster still works, and only SIGKILL leaves it running.
  guard.on("error", () => undefined);
  guard.stdin.on("error", () => undefined);
  const exited = guard.pid === undefined ? Promise.resolve() : once(guard, "exit");
  return {
    async dismiss() {
      guard.stdin.end("done\n");
      await exited;
    },
  };
}
