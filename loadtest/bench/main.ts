/** `npm run bench`: measures Onecount and other limiters on this machine. */
import { execFileSync } from "node:child_process";
import { cpus } from "node:os";
import { formatJson } from "../../cli/terminal/json.ts";
import { withProgress } from "../../cli/terminal/progress.ts";
import { runCli } from "../../cli/terminal/run.ts";
import type { Context, Outcome } from "./benchmark.ts";
import { readOptions } from "./options.ts";

/** The benchmarks by their names for `--only`, in the order in which they run. Each is loaded only when needed. */
const BENCHMARKS: Readonly<Record<string, () => Promise<{ bench(context: Context): Promise<Outcome> }>>> = {
  memory: () => import("./memory.ts"),
  startup: () => import("./startup.ts"),
  service: () => import("./service.ts"),
  "lone-request": () => import("./lone-request.ts"),
  bill: () => import("./bill.ts"),
  "large-site": () => import("./large-site.ts"),
  "crowded-hub": () => import("./crowded-hub.ts"),
  botnet: () => import("./botnet.ts"),
  "network-bans": () => import("./network-bans.ts"),
  "earlier-groups": () => import("./earlier-groups.ts"),
  collector: () => import("./collector.ts"),
  "quota-calls": () => import("./quota-calls.ts"),
  waits: () => import("./waits.ts"),
  latency: () => import("./latency.ts"),
  processes: () => import("./processes.ts"),
  throughput: () => import("./throughput.ts"),
};

void runCli(async () => {
  const { only, json, ...options } = readOptions(Object.keys(BENCHMARKS));
  const machine = {
    cpu: cpus()[0]?.model.trim() ?? "unknown processor",
    cores: cpus().length,
    node: process.versions.node,
    date: new Date().toISOString(),
    commit: describeCommit(),
  };
  const { cpu, cores, node, date, commit } = machine;
  if (!json) {
    console.log(`${cpu}, ${cores} cores, Node ${node}, ${date}${commit ? `, commit ${commit}` : ""}`);
  }
  const all: Record<string, object> = {};
  for (const [name, load] of Object.entries(BENCHMARKS)) {
    if (!only.includes(name)) {
      continue;
    }
    const { figures, text } = await withProgress(
      (share) => `${name}: ${Math.floor(100 * share)} %`,
      async (progress) => (await load()).bench({ ...options, progress }),
    );
    all[name] = figures;
    if (!json) {
      console.log(`\n${text}`);
    }
  }
  if (json) {
    process.stdout.write(formatJson({ machine, ...all }));
  }
});

/** Returns the current commit, followed by `+` if there are uncommitted changes. */
function describeCommit(): string | undefined {
  const git = (...args: string[]): string =>
    execFileSync("git", ["--no-optional-locks", ...args], {
      cwd: import.meta.dirname,
      encoding: "utf8",
      stdio: ["ignore", "pipe", "ignore"],
    }).trim();
  try {
    return `${git("rev-parse", "--short", "HEAD")}${git("status", "--porcelain") === "" ? "" : "+"}`;
  } catch {
    // Git is not installed, or this is not a repository.
    return undefined;
  }
}
