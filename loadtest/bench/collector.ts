/** The CPU time of a rule's collectors in workerd, with up to a million clients a day. */
import { spawn } from "node:child_process";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { isTooLarge } from "../../plugins/usage/logic/too-large.ts";
import type { UsageReport } from "../../plugins/usage/report-types.ts";
import { ROOT } from "../../scripts/entries.ts";
import { bundle } from "../cluster/bundle.ts";
import { buildWorkerdConfig, NO_INTERNET, socket, storage, variables, worker } from "../cluster/config.ts";
import { HOST } from "../cluster/ports.ts";
import { startWorkerd } from "../cluster/workerd-process.ts";
import { atMost, type Context, createOutcome, fixed, type Outcome, tabulate } from "./benchmark.ts";
import { readNanosecondsByThread } from "./cpu.ts";
import { HttpClient } from "./http-client.ts";
import { type Scope, withScope } from "./scope.ts";

const SIZES = [100_000, 1_000_000];
/** The reports cover this many days, up to today. */
const DAYS = 4;
/** Each client is active in this many hours of a day. */
const HOURS = 8;
const DAY_MS = 86_400_000;
const FILL_BATCH = 25_000;
/** These deliveries are enough for two early flushes. */
const DELIVERED = 100_000;
const DELIVERY_BATCH = 5_000;
const TOKEN = "the token of a benchmark, of a usual length";

/** The longest step of this job is that of the Worker, which merges 100,000 rows. The next job leaves it out. */
const MONTH_REPORT = "report by month";

const STEP_SECONDS_MAX = 2;
/** Ten times the clients may take this many times as long. */
const GROWTH_MAX = 15;

interface Timing {
  readonly clients: number;
  readonly job: string;
  readonly result: string;
  /** The CPU time of workerd's main thread, which runs the Worker and both collectors. */
  readonly seconds: number;
  /** The most CPU time between two pings. It can span several steps. */
  readonly stepSeconds: number;
}

interface Site {
  readonly url: string;
  readonly pid: number;
  readonly logs: readonly string[];
}

async function startSite(scope: Scope): Promise<Site> {
  const folder = await scope.folder();
  const [configFile, stored] = [join(folder, "config.capnp"), join(folder, "storage")];
  await mkdir(stored);
  await bundle({ index: join(import.meta.dirname, "workerd/collector.ts") }, folder);

  const bindings = [
    ...variables({ ADMIN_TOKEN: TOKEN, KEY_SECRET: `${TOKEN}, reused`, KEY_DISPLAY: "plain" }),
    '(name = "KEY_OWNER", durableObjectNamespace = "FilledOwner")',
  ];
  const objects = `durableObjectNamespaces = [(className = "FilledOwner", uniqueKey = "KeyOwner", enableSql = true)],
    durableObjectStorage = (localDisk = "storage"),`;
  const compatibility = { compatibilityDate: "2026-12-01", compatibilityFlags: [] };
  const services = [
    worker("site", "index.js", compatibility, bindings, objects),
    storage(stored),
    NO_INTERNET,
  ];
  await writeFile(configFile, buildWorkerdConfig(services, [socket("site", `${HOST}:0`, "site")]));

  const logs: string[] = [];
  const onOutput = (line: string): void => void logs.push(line);
  const { pid, ports } = scope.keep(
    await startWorkerd({ configFile, folder, sockets: ["site"], onOutput, signal: scope.signal }),
  );
  return { url: `http://${HOST}:${ports.get("site")}`, pid, logs };
}

async function post({ url, logs }: Site, path: string, body: object): Promise<readonly unknown[]> {
  const response = await fetch(url + path, { method: "POST", body: JSON.stringify(body) });
  if (!response.ok) {
    throw new Error(`${path} responded with ${response.status}: ${logs.join("\n")}`);
  }
  return (await response.json()) as readonly unknown[];
}

/** A ping waits for the synchronous step that is running, so the CPU time between two pings bounds that step. */
async function time(
  { url, pid }: Site,
  job: () => Promise<string>,
): Promise<Omit<Timing, "clients" | "job">> {
  const readSeconds = (): number => (readNanosecondsByThread(pid).get(String(pid)) ?? Number.NaN) / 1e9;
  const client = new HttpClient(url);
  const start = readSeconds();
  let isRunning = true;
  const result = job().finally(() => {
    isRunning = false;
  });
  result.catch(() => undefined);

  let stepSeconds = 0;
  for (let before = start; isRunning;) {
    await sleep(20);
    await client.get("/ping");
    const now = readSeconds();
    stepSeconds = Math.max(stepSeconds, now - before);
    before = now;
  }
  client.stop();
  return { result: await result, seconds: readSeconds() - start, stepSeconds };
}

async function fetchReport({ url }: Site, query: Record<string, string>): Promise<string> {
  const response = await fetch(
    `${url}/_onecount/v1/usage?${new URLSearchParams({ rule: "api", ...query })}`,
    {
      headers: { Authorization: `Bearer ${TOKEN}` },
    },
  );
  const text = await response.text();
  if (!response.ok) {
    return isTooLarge(text) ? "refused" : `status ${response.status}`;
  }
  return `${(JSON.parse(text) as UsageReport).usage.length} rows`;
}

/** Throws unless the export has every client and all usage. */
async function exportCsv({ url }: Site, from: string, rows: number, allowed: number): Promise<string> {
  const child = spawn(
    process.execPath,
    [join(ROOT, "cli/main.ts"), "usage", "api", "--csv", "--from", from],
    {
      env: { ...process.env, ONECOUNT_URL: `${url}/_onecount`, ONECOUNT_TOKEN: TOKEN },
      stdio: ["ignore", "pipe", "inherit"],
    },
  );

  const found = { rows: 0, allowed: 0 };
  for await (const line of createInterface(child.stdout)) {
    if (line.startsWith("key=")) {
      found.rows += 1;
      found.allowed += Number(line.split(",")[2]);
    }
  }
  if (found.rows !== rows || found.allowed !== allowed) {
    throw new Error(`the export has ${JSON.stringify(found)}, not ${JSON.stringify({ rows, allowed })}`);
  }
  return `${rows} rows`;
}

const measure = (clients: number): Promise<readonly Timing[]> =>
  withScope(async (scope) => {
    const site = await startSite(scope);
    const today = Math.floor(Date.now() / DAY_MS);
    const formatDay = (ago: number): string => new Date((today - ago) * DAY_MS).toISOString().slice(0, 10);
    // One more day fills the month's sums first, and another has expired.
    for (const ago of [401, ...Array.from({ length: DAYS + 1 }, (_, index) => DAYS - index)]) {
      for (let first = 0; first < clients; first += FILL_BATCH) {
        // Today has only its first hour, because a report ends now.
        const hours = ago === 0 ? 1 : HOURS;
        await post(site, "/fill", { day: today - ago, first, count: FILL_BATCH, clients, hours });
      }
    }
    const perHour = Array.from({ length: clients }, (_, client) => 1 + (client % 97)).reduce((a, b) => a + b);
    const allowed = perHour * (1 + HOURS * (DAYS - 1)) + DELIVERED;
    const from = formatDay(DAYS - 1);

    const jobs: Readonly<Record<string, () => Promise<string>>> = {
      async "record, expire a day, add two to their month"() {
        for (let first = 0; first < DELIVERED; first += DELIVERY_BATCH) {
          await post(site, "/deliver", { first, count: DELIVERY_BATCH, clients });
        }
        while ((await post(site, "/summed", {})).some((day) => Number(day) < today - 2)) {
          await sleep(500);
        }
        return "done";
      },
      "report by day": () => fetchReport(site, { from }),
      [MONTH_REPORT]: () => fetchReport(site, { by: "month" }),
      "that report, only the collectors": async () => String((await post(site, "/month", {}))[0]),
      "the dashboard's overview": () => fetchReport(site, { overview: formatDay(0).slice(0, 7) }),
      "the CLI's export": () => exportCsv(site, from, DAYS * clients, allowed),
    };
    const timings: Timing[] = [];
    for (const [job, run] of Object.entries(jobs)) {
      timings.push({ clients, job, ...(await time(site, run)) });
    }
    return timings;
  });

export async function bench({ workloads, progress }: Context): Promise<Outcome> {
  const sizes = SIZES.filter((size) => workloads?.test(String(size)) ?? true);
  const runs: (readonly Timing[])[] = [];
  for (const size of sizes) {
    runs.push(await measure(size));
    progress(runs.length / sizes.length);
  }

  const timings = runs.flat();
  const table = tabulate(timings, {
    job: ({ job }) => job,
    "clients a day": ({ clients }) => String(clients),
    result: ({ result }) => result,
    "CPU time (s)": ({ seconds }) => fixed(seconds),
    "longest step (s)": ({ stepSeconds }) => fixed(stepSeconds),
  });
  const [few = [], many = []] = runs;
  const growth = many.map(({ seconds }, job) => seconds / (few[job]?.seconds ?? Number.NaN));
  const longest = Math.max(
    0,
    ...timings.map(({ job, stepSeconds }) => (job === MONTH_REPORT ? 0 : stepSeconds)),
  );
  const failures = timings.filter(({ result }) => result.startsWith("status")).length;

  return createOutcome([table], { timings }, [
    atMost(`a collector's longest step takes at most ${STEP_SECONDS_MAX} s`, longest, STEP_SECONDS_MAX),
    atMost("no report fails, except by its refusal", failures, 0),
    ...(growth.length > 0
      ? [
          atMost(
            `ten times the clients take at most ${GROWTH_MAX} times as long`,
            Math.max(...growth),
            GROWTH_MAX,
          ),
        ]
      : []),
  ]);
}
