/**
 * `node loadtest/tools/replay-speed.ts LOG`: the replay's CPU time and peak memory, compared with the previous release and
 * GoAccess.
 */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import { formatTable } from "../../cli/terminal/columns.ts";
import { fail, parseOptions, runCli } from "../../cli/terminal/run.ts";
import { PREVIOUS_RELEASE, releasedSource } from "./released.ts";

const HELP = `node loadtest/tools/replay-speed.ts LOG

Replays a log, such as that of loadtest/tools/make-log.ts, with today's code and with that of ${PREVIOUS_RELEASE}.
If GoAccess is installed, it reads the log too, in the combined format. All run at the same time, so that a busy
machine slows them alike.
`;

const PRINT_USAGE = `data:text/javascript,process.on("exit", () => console.error(JSON.stringify(process.resourceUsage())))`;

async function measureReplay(
  source: string,
  log: string,
  cwd: string,
): Promise<readonly [seconds: number, megabytes: number]> {
  const main = join(source, "cli/main.ts");
  const args = ["--import", PRINT_USAGE, main, "replay", log];
  const { stderr } = await promisify(execFile)(process.execPath, args, { cwd });
  const used: NodeJS.ResourceUsage = JSON.parse(stderr.trimEnd().split("\n").at(-1) ?? "");
  return [(used.userCPUTime + used.systemCPUTime) / 1e6, used.maxRSS / 1_024];
}

/** Returns GoAccess's CPU seconds, or `undefined` if it is not installed or cannot read the log. */
async function measureGoAccess(log: string, cwd: string): Promise<number | undefined> {
  const script = 'goaccess "$0" --log-format=COMBINED --no-progress -o report.json >/dev/null && times';
  const result = await promisify(execFile)("sh", ["-c", script, log], { cwd }).catch(() => undefined);
  // `times` prints the user and system time of the shell, and then those of its children.
  const times = [...(result?.stdout ?? "").matchAll(/(\d+)m([\d.]+)s/g)].slice(2);
  return (
    result && times.reduce((sum, [, minutes, seconds]) => sum + 60 * Number(minutes) + Number(seconds), 0)
  );
}

void runCli(async () => {
  const [log = fail("no log file given (see --help)")] = parseOptions({}, HELP, 1).positionals;
  const sources = [
    releasedSource(PREVIOUS_RELEASE) ?? fail(`the Git history does not contain ${PREVIOUS_RELEASE}`),
    resolve(import.meta.dirname, "../.."),
  ];
  // Without a configuration, both versions count clients by IP address.
  const empty = mkdtempSync(join(tmpdir(), "onecount-speed-"));
  try {
    const goAccess = measureGoAccess(resolve(log), empty);
    const used = await Promise.all(sources.map((source) => measureReplay(source, resolve(log), empty)));
    const rows = used.map(([seconds, megabytes], at) => [
      at === 0 ? PREVIOUS_RELEASE : "today",
      seconds.toFixed(1),
      megabytes.toFixed(0),
    ]);
    rows.push(["GoAccess", (await goAccess)?.toFixed(1) ?? "not available", ""]);
    console.log(formatTable([["code", "CPU seconds", "peak MB"], ...rows], 1));
  } finally {
    rmSync(empty, { recursive: true });
  }
});
