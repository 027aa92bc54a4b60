/** A commit in a folder of its own, whose tests run with mistakes planted. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { globSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { ROOT } from "../../scripts/entries.ts";
import { type Mistake, planted, type Sources } from "./draw.ts";
import type { Run, Suite } from "./notice.ts";

const FOLDERS = "{shared,worker,coordinator,platform,plugins,presets,cli,client,scripts,loadtest}";
const PROJECTS = ["unit", "workerd", "cluster", "package", "browser"];
const NEAR_MAX = 3;
/** A run in which no file ends for so long hangs. */
const SILENCE_MS = 150_000;

export class Clone implements Suite {
  readonly sources: Sources;
  readonly groups: readonly (readonly string[])[];
  readonly #folder: string;
  readonly #unitTests: Sources;
  readonly #signal: AbortSignal;

  /** @param signal ends the run that is under way */
  constructor(folder: string, commit: string, signal: AbortSignal) {
    execFileSync("git", ["clone", "--quiet", "--shared", "--no-checkout", ROOT, folder]);
    execFileSync("git", ["checkout", "--quiet", commit], { cwd: folder });
    execFileSync("npm", ["ci", "--silent"], { cwd: folder });
    const files = (pattern: string): string[] => globSync(pattern, { cwd: folder }).sort();
    const read = (pattern: string): Sources =>
      new Map(files(pattern).map((file) => [file, readFileSync(join(folder, file), "utf8")]));
    this.sources = read(`${FOLDERS}/**/*.ts`);
    this.groups = PROJECTS.map((project) => files(`test/${project}/**/*.test.ts`));
    this.#unitTests = read("test/unit/**/*.test.ts");
    this.#folder = folder;
    this.#signal = signal;
  }

  /** Unit tests that import the file, first one of its name. */
  near({ file }: Mistake): readonly string[] {
    const rank = (test: string): number => (basename(test, ".test.ts") === basename(file, ".ts") ? 0 : 1);
    const importing = [...this.#unitTests].filter(([, text]) => text.includes(`/${file}"`));
    return importing
      .map(([test]) => test)
      .sort((a, b) => rank(a) - rank(b))
      .slice(0, NEAR_MAX);
  }

  async run(tests: readonly string[], mistakes: readonly Mistake[]): Promise<Run> {
    if (tests.length === 0) return { passed: [], failed: [] };
    const textOf = ({ file }: Mistake): string => this.sources.get(file) ?? "";
    for (const one of mistakes) writeFileSync(join(this.#folder, one.file), planted(textOf(one), one));
    const { isGreen, printed } = await this.#vitest(tests);
    for (const one of mistakes) writeFileSync(join(this.#folder, one.file), textOf(one));
    if (isGreen) return { passed: tests, failed: [] };
    // The tests that a failure elsewhere cut short are shown as skipped.
    const passed = Array.from(printed.matchAll(/✓ \S+ (\S+) \(\d+ tests?\)/g), ([, test = ""]) => test);
    const [, first = ""] = /(?:❯|FAIL) +\|\S+ (\S+)/.exec(printed) ?? [];
    if (tests.includes(first)) return { passed, failed: [first] };
    const others = tests.filter((test) => !passed.includes(test));
    // An error that nobody caught fails a run whose tests all pass.
    return others.length > 0 ? { passed, failed: others } : { passed: [], failed: tests };
  }

  async #vitest(tests: readonly string[]): Promise<{ readonly isGreen: boolean; readonly printed: string }> {
    this.#signal.throwIfAborted();
    const child = spawn("npm", ["test", "--", "--bail=1", "--reporter=default", ...tests], {
      cwd: this.#folder,
      env: { ...process.env, NO_COLOR: "1", TEST_LENGTH: "full" },
      stdio: ["ignore", "pipe", "pipe"],
      // A group of its own, so that a worker in an endless loop ends with the run.
      detached: true,
    });
    const end = (): void => {
      try {
        if (child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
      } catch {
        // All of the group have ended.
      }
    };
    const silence = setTimeout(end, SILENCE_MS);
    this.#signal.addEventListener("abort", end);
    let printed = "";
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding("utf8").on("data", (text: string) => {
        printed += text;
        silence.refresh();
      });
    child.once("exit", end);
    const [code] = await once(child, "close");
    clearTimeout(silence);
    this.#signal.removeEventListener("abort", end);
    this.#signal.throwIfAborted();
    // The exit code alone is no proof that the run came to its end.
    return { isGreen: code === 0 && /Test Files +\d+ (passed|skipped)/.test(printed), printed };
  }
}
