/**
 * What an isolate spends on the Worker's code before its first request: it is compiled, and its modules run. Measured in Node, which
 * has the same V8, in a process of its own each time: nothing is compiled there yet, and Node's own garbage is gone. The Worker is
 * bundled as `wrangler.toml` has it.
 */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { gzipSync } from "node:zlib";
import { formatMs } from "../../cli/terminal/columns.ts";
import { bundle } from "../cluster/bundle.ts";
import { median, summary } from "./interleave.ts";
import { atMost, type Context, fixed, type Goal, type Outcome, outcome, range, tabulate } from "./part.ts";
import { scoped } from "./scope.ts";
import { SOURCE } from "./servers.ts";

/** Of a second that the platform allows. */
const START_MAX = 10;
/** Starts of each Worker in a round: one is short beside what a machine's load changes. */
const STARTS = 3;
/** What the platform brings along. */
const PLATFORM = "export class DurableObject {} export class WorkerEntrypoint {} export const env = {};";
const FLAGS = ["--experimental-vm-modules", "--expose-gc", "--no-warnings", "--input-type=module"];

/** Reads its module from a file, and says what processor time it takes to compile and to run it. */
const SCRIPT = `
  import { readFileSync } from "node:fs";
  import { SourceTextModule } from "node:vm";
  const since = (before) => {
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 1_000;
  };
  const start = async (text) => {
    const before = process.cpuUsage();
    const module = new SourceTextModule(text);
    const compiling = since(before);
    await module.link(() => {});
    await module.evaluate();
    return { compiling, running: since(before) - compiling };
  };
  await start("export const first = true;");
  const text = readFileSync(process.argv[1], "utf8");
  gc();
  process.stdout.write(JSON.stringify(await start(text)));
`;

export const bench = ({ rounds, progress, beside }: Context): Promise<Outcome> =>
  scoped(async (scope) => {
    const folder = await scope.folder();
    const alias = { "cloudflare:workers": join(folder, "platform.js") };
    await writeFile(alias["cloudflare:workers"], PLATFORM);
    const workers = [{ name: "today", source: SOURCE }, ...(beside ? [beside] : [])].map((worker, at) => ({
      ...{ ...worker, file: join(folder, `${at}.js`), took: [] as { compiling: number; running: number }[] },
    }));
    const entries = workers.map(({ source }, at) => [at, join(source, "worker/index.ts")]);
    await bundle(Object.fromEntries(entries), folder, { alias, minify: true, keepNames: false });
    for (let start = 1; start <= STARTS * rounds; start++) {
      for (const { file, took } of workers)
        took.push(
          JSON.parse(
            (await promisify(execFile)(process.execPath, [...FLAGS, "-e", SCRIPT, file], scope)).stdout,
          ),
        );
      progress(start / (STARTS * rounds));
    }
    const all = workers.map(({ name, file, took }) => {
      const { median: ms, spread } = summary(took.map(({ compiling, running }) => compiling + running));
      const compilingMs = median(took.map(({ compiling }) => compiling));
      return { name, ms, spread, compilingMs, gzipKib: gzipSync(readFileSync(file)).length / 1_024 };
    });
    const table = tabulate(all, {
      "": ({ name }) => name,
      ms: (one) => formatMs(one.ms),
      starts: ({ spread }) => range(spread, formatMs),
      "of which compiling": ({ compilingMs }) => formatMs(compilingMs),
      "KiB compressed": ({ gzipKib }) => fixed(gzipKib),
    });
    const [today, before] = all as [(typeof all)[number], (typeof all)[number]?];
    const ratio = (text: string, of: "ms" | "gzipKib"): readonly Goal[] =>
      before ? [atMost(`${text} than that of ${before.name}, as a ratio`, today[of] / before[of], 1)] : [];
    return outcome(
      ["A start of the Worker's code in an isolate, without its first request", table],
      { ...today, before },
      [
        atMost(`a start of the Worker's code takes at most ${START_MAX} ms`, today.ms, START_MAX),
        ...ratio("the start is no slower", "ms"),
        ...ratio("the bundle is no larger", "gzipKib"),
      ],
    );
  });
