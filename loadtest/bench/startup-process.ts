/** Measures cold starts: one workerd process loads many copies of a Worker, and each copy gets its first request. */

import { copyFile, mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { buildWorkerdConfig, socket, storage, variables, worker } from "../cluster/config.ts";
import { HOST } from "../cluster/ports.ts";
import { startWorkerd } from "../cluster/workerd-process.ts";
import { readCpuNanoseconds } from "./cpu.ts";
import { HttpClient } from "./http-client.ts";
import { withScope } from "./scope.ts";
import { fillHub, HUB_FILLER } from "./startup-full-hub.ts";
import { FIRST_PATH, REDIS_STAND_IN, type StartupSetup, type StartupWorker } from "./startup-workers.ts";

/** The isolates in one process. */
const COPIES = 20;
/** The first requests of these copies are not measured, because they also warm up the process and the shared hub. */
const WARM_UP_COPIES = 4;
/** A process that has used no CPU for this long has finished its background work. */
const IDLE_MS = 40;

/** The cost of one isolate. It includes a share of the process, which is the same for every Worker. */
export interface StartupSample {
  readonly loadMs: number;
  /** Includes the request's background work, such as connecting to the hub. */
  readonly firstRequestMs: number;
  readonly memoryMb: number;
  /** A request of a new client to an isolate that is warm. NaN without `laterRequests`. */
  readonly laterRequestMs: number;
}

interface MeasuredWorker extends Omit<StartupWorker, "name" | "gzipKib"> {
  readonly name: string;
  /** The code of an application that gets the requests, and has this Worker as its service binding LIMITER. */
  readonly caller?: string | undefined;
}

const declareOwner = (uniqueKey: string): string =>
  `durableObjectNamespaces = [(className = "KeyOwner", uniqueKey = "${uniqueKey}", enableSql = true)],
   durableObjectStorage = (localDisk = "storage"),`;

const SHARED_OWNER =
  '(name = "KEY_OWNER", durableObjectNamespace = (className = "KeyOwner", serviceName = "objects"))';

/** Returns the CPU time of a process in ms, once the process is idle. */
async function readIdleCpuMs(pid: number): Promise<number> {
  for (let before = readCpuNanoseconds(pid); ;) {
    await sleep(IDLE_MS);
    const now = readCpuNanoseconds(pid);
    if (now === before) {
      return now / 1e6;
    }
    before = now;
  }
}

const readMemoryMb = async (pid: number): Promise<number> =>
  Number(/RssAnon:\s*(\d+)/.exec(await readFile(`/proc/${pid}/status`, "utf8"))?.[1]) / 1_024;

/** Throws if the Worker logs anything, because it may then have skipped work that is to be measured. */
export const measureStartup = (
  setup: Omit<StartupSetup, "workers">,
  measured: MeasuredWorker,
  { copies: copyCount = COPIES, laterRequests = 0 } = {},
): Promise<StartupSample> =>
  withScope(async (scope) => {
    const folder = await scope.folder();
    const [configFile, stored] = [join(folder, "config.capnp"), join(folder, "storage")];
    await mkdir(stored);
    await copyFile(measured.file, join(folder, "index.js"));
    await copyFile(setup.objectsFile, join(folder, "objects.js"));
    await writeFile(join(folder, "redis.js"), REDIS_STAND_IN);
    await writeFile(join(folder, "filler.js"), HUB_FILLER);
    if (measured.caller) {
      await writeFile(join(folder, "caller.js"), measured.caller);
    }
    const names = Array.from({ length: copyCount }, (_, index) => `copy-${index}`);
    const bindings = [...variables(measured.vars), ...(measured.objects === "shared" ? [SHARED_OWNER] : [])];
    const services = [
      worker("objects", "objects.js", setup, [], declareOwner("objects")),
      ...names.flatMap((name) => {
        const objects = measured.objects === "own" ? declareOwner(name) : "";
        if (!measured.caller) {
          return worker(name, "index.js", setup, bindings, objects);
        }
        const limiter = `(name = "LIMITER", service = (name = "${name}-limiter", entrypoint = "RateLimiter"))`;
        return [
          worker(name, "caller.js", setup, [limiter]),
          worker(`${name}-limiter`, "index.js", setup, bindings, objects),
        ];
      }),
      worker("filler", "filler.js", setup, [SHARED_OWNER]),
      storage(stored),
      worker("internet", "redis.js", setup, []),
    ];
    const listeners = [...names, "filler"];
    const sockets = listeners.map((name) => socket(name, `${HOST}:0`, name));
    await writeFile(configFile, buildWorkerdConfig(services, sockets));
    const logs: string[] = [];
    const onOutput = (line: string): void => void logs.push(line);
    const { pid, ports } = scope.keep(
      await startWorkerd({ configFile, folder, sockets: listeners, onOutput, signal: scope.signal }),
    );
    const sendFirstRequests = async (copies: readonly string[]): Promise<number> => {
      for (const name of copies) {
        const { status } = await scope
          .keep(new HttpClient(`http://${HOST}:${ports.get(name)}`))
          .get(FIRST_PATH, `192.0.2.${measured.hasOneClient ? 1 : 1 + names.indexOf(name)}`);
        if (status !== 200) {
          throw new Error(`${measured.name} responded with ${status}: ${logs.join("\n")}`);
        }
      }
      return readIdleCpuMs(pid);
    };
    const loaded = await readIdleCpuMs(pid);
    if (measured.floodedRule !== undefined) {
      await fillHub(`http://${HOST}:${ports.get("filler")}`, measured.floodedRule);
      // The hub writes its rows a second later, and logs that the rule sheds load.
      await sleep(1_500);
      logs.length = 0;
    }
    const warm = await sendFirstRequests(names.slice(0, WARM_UP_COPIES));
    const done = await sendFirstRequests(names.slice(WARM_UP_COPIES));
    const memoryMb = await readMemoryMb(pid);
    const client = scope.keep(new HttpClient(`http://${HOST}:${ports.get("copy-0")}`));
    const sendLaterRequests = async (network: string): Promise<number> => {
      for (let index = 0; index < laterRequests; index++) {
        const { status } = await client.get(FIRST_PATH, `${network}.${index >> 8}.${index & 255}`);
        if (status !== 200) {
          throw new Error(`${measured.name} responded with ${status}: ${logs.join("\n")}`);
        }
      }
      return laterRequests > 0 ? readIdleCpuMs(pid) : done;
    };
    const compiled = await sendLaterRequests("198.18");
    const laterMs = (await sendLaterRequests("198.19")) - compiled;
    if (logs.length > 0) {
      throw new Error(`${measured.name} logged: ${logs.join("\n")}`);
    }
    return {
      loadMs: loaded / copyCount,
      firstRequestMs: (done - warm) / (copyCount - WARM_UP_COPIES),
      memoryMb: memoryMb / copyCount,
      laterRequestMs: laterMs / laterRequests,
    };
  });
