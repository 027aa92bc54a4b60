/** Measures the memory of one isolate's counters in workerd, with many quiet clients and with many busy ones. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { LATEST_FEATURES } from "../../cli/config/wrangler-version.ts";
import { formatNumber } from "../../cli/terminal/columns.ts";
import { bundle } from "../cluster/bundle.ts";
import { buildWorkerdConfig, NO_INTERNET, socket, worker } from "../cluster/config.ts";
import { Heaps } from "../cluster/heap.ts";
import { HOST } from "../cluster/ports.ts";
import { startWorkerd } from "../cluster/workerd-process.ts";
import { atMost, createOutcome, fixed, type Outcome, tabulate } from "./benchmark.ts";
import { type Scope, withScope } from "./scope.ts";

/** Quiet clients send one request. Busy clients send `requests`, which takes them above their threshold. */
interface Traffic {
  readonly quiet: number;
  readonly busy: number;
  readonly requests: number;
}

/** This compiles the code, and its reading is subtracted from the others. */
const WARM_UP: Traffic = { quiet: 1_000, busy: 100, requests: 20 };

const CASES = {
  quiet: { quiet: 1_000_000, busy: 0, requests: 0 },
  moreQuiet: { quiet: 10_000_000, busy: 0, requests: 0 },
  both: { quiet: 1_000_000, busy: 30_000, requests: 20 },
  fullHistories: { quiet: 1_000_000, busy: 30_000, requests: 70 },
} satisfies Record<string, Traffic>;

type Case = keyof typeof CASES;

const COMPATIBILITY = { compatibilityDate: LATEST_FEATURES.compatibilityDate, compatibilityFlags: [] };
const WAKE_INTERVAL_MS = 100;

/** Starts the Worker, and returns a function that reads its megabytes after some traffic. */
async function startWorker(scope: Scope): Promise<(traffic: Traffic) => Promise<number>> {
  const folder = await scope.folder();
  const configFile = join(folder, "config.capnp");
  await bundle({ main: join(import.meta.dirname, "workerd/memory.ts") }, folder);
  const services = [worker("main", "main.js", COMPATIBILITY, []), NO_INTERNET];
  await writeFile(configFile, buildWorkerdConfig(services, [socket("main", `${HOST}:0`, "main")]));

  const options = { configFile, folder, sockets: ["main"], inspector: true, signal: scope.signal };
  const { ports, inspectorUrl = "" } = scope.keep(
    await startWorkerd({ ...options, onOutput: console.error }),
  );
  const url = `http://${HOST}:${ports.get("main")}`;
  const heaps = await Heaps.open(inspectorUrl);
  scope.keep({ stop: () => heaps.close() });

  return async (traffic) => {
    const { status } = await fetch(url, { method: "POST", body: JSON.stringify(traffic) });
    if (status !== 204) {
      throw new Error(`the Worker responded with ${status}`);
    }

    // An isolate replies to the inspector only when it next runs.
    const reading = heaps.read();
    for (;;) {
      await fetch(url);
      const [heap] = (await Promise.race([reading, sleep(WAKE_INTERVAL_MS)])) ?? [];
      if (heap !== undefined) {
        return heap.bytes / 1e6;
      }
    }
  };
}

export const bench = (): Promise<Outcome> =>
  withScope(async (scope) => {
    const measure = await startWorker(scope);
    const before = await measure(WARM_UP);
    const names = Object.keys(CASES) as Case[];
    const megabytes = {} as Record<Case, number>;
    for (const name of names) {
      megabytes[name] = (await measure(CASES[name])) - before;
    }

    // The client table alone is larger, so a smaller reading is wrong, and must not meet the goals.
    if (megabytes.quiet < 1) {
      throw new Error(`implausible reading: ${megabytes.quiet} MB`);
    }

    const table = tabulate(names, {
      "quiet clients": (name) => formatNumber(CASES[name].quiet),
      "busy clients": (name) => formatNumber(CASES[name].busy),
      "requests of a busy client": (name) => formatNumber(CASES[name].requests),
      MB: (name) => fixed(megabytes[name]),
    });
    return createOutcome(["Memory of one isolate's counters", table], { megabytes }, [
      atMost("at most 16 MB after 10 million quiet clients", megabytes.moreQuiet, 16),
      atMost(
        "10 million quiet clients take at most 1.05 times as much as 1 million",
        megabytes.moreQuiet / megabytes.quiet,
        1.05,
      ),
      atMost("30,000 clients above their threshold add at most 16 MB", megabytes.both - megabytes.quiet, 16),
    ]);
  });
