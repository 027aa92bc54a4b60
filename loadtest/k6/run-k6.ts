/** Finds and runs k6. */
import { execFile, spawn } from "node:child_process";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { findProgram } from "../tools/programs.ts";

/** The first major version that runs TypeScript by default, and supports `--summary-mode`. */
const MAJOR_MIN = 1;
const INSTALL_PAGE = "https://grafana.com/docs/k6/latest/set-up/install-k6/";

export interface K6 {
  readonly path: string;
  /** Such as `v1.8.1`. */
  readonly version: string;
}

/** Returns `$K6` or the k6 on the PATH. If neither is usable, returns the reason. */
export async function findK6(env: NodeJS.ProcessEnv): Promise<K6 | string> {
  const path = env.K6 || "k6";
  const where = env.K6 ? `at $K6 (${env.K6})` : "on the PATH";
  try {
    const { stdout } = await promisify(execFile)(path, ["version"]);
    const [, version, major] = /\b(v(\d+)\.\d+\.\d+)\b/.exec(stdout) ?? [];
    if (version === undefined) {
      return `the program ${where} reports no k6 version`;
    }
    if (Number(major) < MAJOR_MIN) {
      return `the k6 ${where} is ${version}, and 1.0 or newer is needed`;
    }
    return { path, version };
  } catch {
    return `there is no k6 ${where}`;
  }
}

/** Returns one line on how to install k6 on this machine. */
export function getInstallHint(platform: NodeJS.Platform, env: NodeJS.ProcessEnv): string {
  if (findProgram("go", env) !== undefined) {
    return "go install go.k6.io/k6@v1.8.1";
  }
  if (platform === "darwin") {
    return "brew install k6";
  }
  if (platform === "win32") {
    return "winget install k6 --source winget";
  }
  return `apt or dnf, from k6's own repository: ${INSTALL_PAGE}`;
}

export interface K6Outcome {
  readonly exitCode: number;
  /** The counters by name. Empty if k6 wrote no summary. */
  readonly counters: ReadonlyMap<string, number>;
}

/** Where a runner prints. It uses stderr if stdout is reserved for JSON. */
export type Output = "stdout" | "stderr" | "nowhere";
const STDIO = { stdout: [1, 2], stderr: [2, 2], nowhere: ["ignore", "ignore"] } as const;

/** Runs the script with k6. */
export async function runK6(
  k6: K6,
  script: URL,
  env: Readonly<Record<string, string>>,
  { signal, output }: { signal: AbortSignal; output: Output },
): Promise<K6Outcome> {
  const folder = await mkdtemp(join(tmpdir(), "onecount-k6-"));
  try {
    const summary = join(folder, "summary.json");
    const settings = Object.entries(env).flatMap(([name, value]) => ["-e", `${name}=${value}`]);
    const args = [
      "run",
      "--summary-mode=full",
      `--summary-export=${summary}`,
      ...settings,
      fileURLToPath(script),
    ];
    const exitCode = await spawnAndWait(k6.path, args, output, signal);
    return { exitCode, counters: parseCounters(await readFile(summary, "utf8").catch(() => "{}")) };
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

function spawnAndWait(
  path: string,
  args: readonly string[],
  output: Output,
  signal: AbortSignal,
): Promise<number> {
  return new Promise((resolve, reject) => {
    const child = spawn(path, args, {
      stdio: ["ignore", ...STDIO[output]],
      // k6 exits abruptly on a second signal. In its own process group, it gets only the one from `stop`.
      detached: true,
      env: { ...process.env, K6_NO_USAGE_REPORT: "true" },
    });
    const stop = (): void => void child.kill("SIGINT");
    signal.addEventListener("abort", stop, { once: true });
    child.on("error", reject);
    child.on("exit", (code) => {
      signal.removeEventListener("abort", stop);
      // There is no exit code if a signal ended the process.
      resolve(code ?? 1);
    });
  });
}

/** Parses the counters in the output of `--summary-export`. */
function parseCounters(text: string): ReadonlyMap<string, number> {
  const { metrics = {} } = JSON.parse(text) as { metrics?: Record<string, { count?: unknown }> };
  return new Map(
    Object.entries(metrics).flatMap(([name, { count }]) =>
      typeof count === "number" ? [[name, count]] : [],
    ),
  );
}
