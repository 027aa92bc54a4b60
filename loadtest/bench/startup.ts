/**
 * What an isolate spends on the Worker's code before its first request: it is compiled, and its modules run. Measured in Node, which
 * has the same V8, in a process of its own each time: nothing is compiled there yet, and Node's own garbage is gone. The Worker is
 * bundled as `wrangler.toml` has it.
 */
import { execFile } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { ms } from "../../package/cli/columns.ts";
import { bundle } from "../cluster/bundle.ts";
import { median, summary } from "./interleave.ts";
import { atMost, type Context, type Outcome, outcome, range } from "./part.ts";
import { scoped } from "./scope.ts";
import { SOURCE } from "./servers.ts";

/** Of a second that the platform allows. */
const START_MAX = 10;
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

export const bench = ({ rounds, progress }: Context): Promise<Outcome> =>
  scoped(async (scope) => {
    const folder = await scope.folder();
    const alias = { "cloudflare:workers": join(folder, "platform.js") };
    await writeFile(alias["cloudflare:workers"], PLATFORM);
    await bundle({ worker: join(SOURCE, "worker/index.ts") }, folder, {
      alias,
      minify: true,
      keepNames: false,
    });
    const took: { readonly compiling: number; readonly running: number }[] = [];
    while (took.length < rounds) {
      const args = [...FLAGS, "-e", SCRIPT, join(folder, "worker.js")];
      took.push(JSON.parse((await promisify(execFile)(process.execPath, args, scope)).stdout));
      progress(took.length / rounds);
    }
    const { median: all, spread } = summary(took.map(({ compiling, running }) => compiling + running));
    const compilingMs = median(took.map(({ compiling }) => compiling));
    const text = [
      "A start of the Worker's code in an isolate, without its first request",
      `${ms(all)} ms (${range(spread, ms)}), of which it is compiled for ${ms(compilingMs)} ms`,
    ];
    const goal = atMost("a start of the Worker's code in ms", all, START_MAX);
    return outcome(text, { ms: all, spread, compilingMs }, [goal]);
  });
