/** How the import and the export of overrides grow with their number, in workerd. */
import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { promisify } from "node:util";
import { RateLimiterClient } from "../../client/index.ts";
import { LOCAL_TOKEN, startCluster } from "../cluster/cluster.ts";
import { Heaps } from "../cluster/heap.ts";
import { atMost, type Context, type Outcome, outcome, tabulate } from "./part.ts";

const SIZES = [1_000, 10_000] as const;

/** Linear growth gives a ratio of 10, and quadratic growth one of 100. */
const RATIO_MAX = 15;

/** A local runtime keeps files open for each object, so the overrides share owners. */
const RULES = [{ name: "api", match: false, limit: 20, window: "1h", owners: 64 }];

interface Measurement {
  readonly overrides: number;
  readonly importMs: number;
  readonly exportMs: number;
  /** What the objects store, including their empty databases. */
  readonly storedBytes: number;
}

interface MemoryUse {
  /** The growth of the heaps of the Worker and all objects, after garbage collection. */
  readonly workerBytes: number;
  /** The CLI's peak resident memory, above that of an export without entries. */
  readonly cliImportBytes: number;
  readonly cliExportBytes: number;
}

const create = (length: number) =>
  Array.from({ length }, (_, index) => ({ rule: "api", key: `user-${index}`, limit: 100, until: "forever" }));

const CLI = join(import.meta.dirname, "../../cli/main.ts");
const PRINT_PEAK_MEMORY =
  'data:text/javascript,process.on("exit", () => console.error(1024 * process.resourceUsage().maxRSS))';

async function runCli(url: string, ...args: string[]): Promise<{ stdout: string; peakBytes: number }> {
  const { stdout, stderr } = await promisify(execFile)(
    process.execPath,
    ["--import", PRINT_PEAK_MEMORY, CLI, ...args],
    { env: { ONECOUNT_URL: url, ONECOUNT_TOKEN: LOCAL_TOKEN }, maxBuffer: 2 ** 26, cwd: tmpdir() },
  );
  return { stdout, peakBytes: Number(stderr.trim().split("\n").at(-1)) };
}

async function measureHeaps(inspectorUrl = ""): Promise<number> {
  const heaps = await Heaps.open(inspectorUrl);
  const readings = await heaps.read().finally(() => heaps.close());
  return readings.reduce((sum, { bytes }) => sum + bytes, 0);
}

async function exportAll(client: RateLimiterClient): Promise<number> {
  let [count, cursor] = [0, null as string | null];
  do {
    const page = await client.listOverrides({ cursor, limit: 1_000 });
    if (page.kind === "failed") throw new Error(page.message);
    count += page.overrides.length;
    cursor = page.cursor;
  } while (cursor !== null);
  return count;
}

/** A database file lacks the pages that are still in its write-ahead log, so this asks SQLite for the size. */
function measureDatabase(file: string): number {
  const database = new DatabaseSync(file);
  const query = "SELECT page_count * page_size AS bytes FROM pragma_page_count, pragma_page_size";
  const bytes = Number(database.prepare(query).get()?.bytes);
  database.close();
  return bytes;
}

const measureFolder = (folder: string): number =>
  readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".sqlite"))
    .reduce((bytes, name) => bytes + measureDatabase(join(folder, name)), 0);

async function measure(count: number): Promise<Measurement> {
  const storage = await mkdtemp(join(tmpdir(), "onecount-bench-lists-"));
  const cluster = await startCluster({ rules: RULES, pops: ["LHR"], distance: 0, storage });
  try {
    const client = new RateLimiterClient({ url: cluster.url, token: LOCAL_TOKEN, timeoutMs: 60_000 });
    // This creates the objects, which would otherwise be most of the smaller import's time.
    await client.importEntries({ overrides: create(300).map((entry) => ({ ...entry, limit: 1 })) });
    await exportAll(client);
    const start = performance.now();
    const result = await client.importEntries({ overrides: create(count) });
    const imported = performance.now();
    const exported = await exportAll(client);
    const exportMs = performance.now() - imported;
    if (exported !== count)
      throw new Error(`${exported} of ${count} overrides were exported: ${JSON.stringify(result)}`);
    await cluster.stop();
    return { overrides: count, importMs: imported - start, exportMs, storedBytes: measureFolder(storage) };
  } finally {
    await cluster.stop();
    await rm(storage, { recursive: true, force: true });
  }
}

/** Uses a cluster of its own, so that the inspector cannot affect the other measurements. */
async function measureMemory(count: number): Promise<MemoryUse> {
  const cluster = await startCluster({ rules: RULES, pops: ["LHR"], distance: 0, inspector: true });
  const folder = await mkdtemp(join(tmpdir(), "onecount-bench-lists-"));
  try {
    const file = join(folder, "overrides.json");
    await writeFile(file, JSON.stringify({ overrides: create(count) }));
    const idleCli = await runCli(cluster.url, "export");
    const idleHeapBytes = await measureHeaps(cluster.inspectorUrl);
    const imported = await runCli(cluster.url, "import", file);
    const heapBytes = await measureHeaps(cluster.inspectorUrl);
    const exported = await runCli(cluster.url, "export");
    const { length } = JSON.parse(exported.stdout).overrides;
    if (length !== count) throw new Error(`the CLI exported ${length} of ${count} overrides`);
    return {
      workerBytes: Math.max(heapBytes, await measureHeaps(cluster.inspectorUrl)) - idleHeapBytes,
      cliImportBytes: imported.peakBytes - idleCli.peakBytes,
      cliExportBytes: exported.peakBytes - idleCli.peakBytes,
    };
  } finally {
    await cluster.stop();
    await rm(folder, { recursive: true, force: true });
  }
}

export async function bench({ progress }: Context): Promise<Outcome> {
  const small = { ...(await measure(SIZES[0])), ...(await measureMemory(SIZES[0])) };
  progress(0.2);
  const large = { ...(await measure(SIZES[1])), ...(await measureMemory(SIZES[1])) };
  const table = tabulate([small, large], {
    overrides: ({ overrides }) => overrides.toLocaleString("en-US"),
    "import, ms": ({ importMs }) => importMs.toFixed(0),
    "export, ms": ({ exportMs }) => exportMs.toFixed(0),
    "stored, MB": ({ storedBytes }) => (storedBytes / 1e6).toFixed(1),
    "Worker and objects, MB": ({ workerBytes }) => (workerBytes / 1e6).toFixed(1),
    "CLI import, MB": ({ cliImportBytes }) => (cliImportBytes / 1e6).toFixed(1),
    "CLI export, MB": ({ cliExportBytes }) => (cliExportBytes / 1e6).toFixed(1),
  });
  const compare = (what: string, field: keyof (Measurement & MemoryUse)) =>
    atMost(
      `${what} of 10,000 overrides, at most ${RATIO_MAX} times that of 1,000`,
      large[field] / small[field],
      RATIO_MAX,
    );
  return outcome([table], { measurements: [small, large] }, [
    compare("import time", "importMs"),
    compare("export time", "exportMs"),
    compare("storage", "storedBytes"),
    compare("Worker memory", "workerBytes"),
    compare("CLI import memory", "cliImportBytes"),
    compare("CLI export memory", "cliExportBytes"),
  ]);
}
