/** Creates test projects, and runs Wrangler, npm and the CLI in them as a user would. */

import { type ChildProcess, type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { inject } from "vitest";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));

const ENVIRONMENT = {
  // The tools are large, and the tests start them many times.
  NODE_COMPILE_CACHE: join(tmpdir(), "node-compile-cache"),
  ...process.env,
  // Vitest sets this variable, and Wrangler and Vite would put its value into their bundles.
  NODE_ENV: undefined,
  CLOUDFLARE_CF_FETCH_ENABLED: "false",
  // Turn off telemetry.
  WRANGLER_SEND_METRICS: "false",
  CREATE_CLOUDFLARE_TELEMETRY_DISABLED: "1",
  ASTRO_TELEMETRY_DISABLED: "1",
  NEXT_TELEMETRY_DISABLED: "1",
  NUXT_TELEMETRY_DISABLED: "1",
  DO_NOT_TRACK: "1",
  // Turn off interactive prompts.
  CI: "1",
  NO_COLOR: "1",
};

export const bin = (name: string): string => join(ROOT, "node_modules/.bin", name);

/** Lists the files that `exports` of package.json names, under all conditions. */
export const listTargets = (target: unknown): string[] =>
  typeof target === "string" ? [target] : Object.values(Object(target)).flatMap(listTargets);

export interface CommandResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
  /** Set if the command was stopped before it exited. */
  readonly isKilled?: true;
}

/** The commands and servers that are still running. Each leads its own process group. */
const running = new Set<ChildProcess>();

process.on("exit", () => {
  for (const child of running) {
    signalProcessGroup(child, "SIGKILL");
  }
});

function signalProcessGroup({ pid }: ChildProcess, signal: NodeJS.Signals): void {
  try {
    if (pid !== undefined) {
      process.kill(-pid, signal);
    }
  } catch {
    // The process group has already exited.
  }
}

/** Starts a program whose child processes end with it. The build of SvelteKit 2, for example, does not stop its workerd. */
function spawnProcessGroup(cwd: string, command: string, args: string[]): ChildProcessWithoutNullStreams {
  const child = spawn(command, args, { cwd, env: ENVIRONMENT, detached: true });
  running.add(child);
  child.once("close", () => {
    signalProcessGroup(child, "SIGKILL");
    running.delete(child);
  });
  return child;
}

/** Runs a command until it exits, with a timeout of five minutes. */
export function run(cwd: string, command: string, ...args: string[]): Promise<CommandResult> {
  const child = spawnProcessGroup(cwd, command, args);

  const output = { stdout: "", stderr: "" };
  for (const stream of ["stdout", "stderr"] as const) {
    child[stream].setEncoding("utf8").on("data", (text: string) => {
      output[stream] += text;
    });
  }
  child.once("error", ({ message }) => {
    output.stderr += message;
  });

  let isKilled = false;
  const timeout = setTimeout(() => {
    isKilled = true;
    signalProcessGroup(child, "SIGKILL");
  }, 300_000);

  return new Promise((resolve) => {
    child.once("close", (code) => {
      clearTimeout(timeout);
      // A program that cannot be started has a negative code.
      const hasExited = code !== null && code >= 0 && !isKilled;
      resolve({ code: hasExited ? code : 1, ...output, ...(isKilled && { isKilled: true }) });
    });
  });
}

/** Runs the installed CLI directly, because starting `npx` takes longer than the command itself. */
export const onecount = (cwd: string, ...args: string[]): Promise<CommandResult> =>
  run(cwd, join(inject("projects"), "node_modules/.bin/onecount"), ...args);

/** Copies an example into the folder where the package is installed. Returns the copy's path. */
export function copyExample(name: string, copy: string = name, projects = inject("projects")): string {
  const folder = join(projects, copy);
  cpSync(join(ROOT, "examples", name), folder, { recursive: true });
  return folder;
}

/** Replaces every occurrence of a text in a file. Throws if there is none. */
export function replaceInFile(file: string, from: string, to: string): void {
  const text = readFileSync(file, "utf8");
  if (!text.includes(from)) {
    throw new Error(`${file} does not have ${JSON.stringify(from)}`);
  }
  writeFileSync(file, text.replaceAll(from, to));
}

/** Large folders of a checkout that are not tracked. */
const UNTRACKED = ["node_modules", ".git", ".wrangler", "dist", "website/node_modules", "website/dist"];

/** Copies the repository without dependencies, build output or history. */
export function copyRepository(folder: string): void {
  cpSync(ROOT, folder, { recursive: true, filter: (path) => !UNTRACKED.includes(relative(ROOT, path)) });
}

/** Copies the repository, and links `node_modules` instead of running `npm ci`. */
export function copyInstalledRepository(folder: string): void {
  copyRepository(folder);
  symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
}

/** Creates a project with these files. Returns its path. */
export function createProject(name: string, files: Readonly<Record<string, string>>): string {
  const folder = join(inject("projects"), name);
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, file)), { recursive: true });
    writeFileSync(join(folder, file), text);
  }
  return folder;
}

/** Returns the `wrangler.jsonc` of a small project that declares `KeyOwner` without a binding. */
export const buildConfig = (name: string, settings: object): string =>
  JSON.stringify({
    name,
    main: "src/index.ts",
    compatibility_date: "2026-01-01",
    exports: { KeyOwner: { type: "durable-object", storage: "sqlite" } },
    ...settings,
  });

/** Sends `count` requests sequentially, and returns their statuses. */
export async function getStatuses(count: number, url: string, init?: RequestInit): Promise<number[]> {
  const statuses: number[] = [];
  while (statuses.length < count) {
    const { status, body } = await fetch(url, init);
    await body?.cancel();
    statuses.push(status);
  }
  return statuses;
}

/** A server that runs until it is stopped. */
export interface DevServer {
  readonly url: string;
  /** Returns the server's output so far. */
  readonly printed: () => string;
  stop(): Promise<void>;
}

/** Starts `wrangler dev` on a free port. The command must accept Wrangler's options at its end. */
export const startDevServer = (cwd: string, command: string, ...args: string[]): Promise<DevServer> =>
  startServer(cwd, command, ...args, "--port", "0", "--inspector-port", "0", "--ip", "127.0.0.1");

interface ServerProcess extends DevServer {
  /** Resolves once the standard output contains a text. Rejects after a minute. */
  waitForOutput(text: string): Promise<void>;
}

/** Starts a server, and waits until it prints its URL. */
export async function startServer(cwd: string, command: string, ...args: string[]): Promise<ServerProcess> {
  const child = spawnProcessGroup(cwd, command, args);
  let printed = "";
  const exited = new Promise<void>((resolve) => child.once("close", () => resolve()));
  const url = await new Promise<string>((resolve, reject) => {
    const onOutput = (chunk: Buffer): void => {
      printed += chunk;
      const ready = /(?:ready (?:on )?|\bLocal:? +)(http:\/\/\S+)/i.exec(printed)?.[1];
      if (ready !== undefined) {
        resolve(ready);
      }
    };
    child.stdout.on("data", onOutput);
    child.stderr.on("data", onOutput);
    child.once("error", reject);
    const timeout = setTimeout(
      () => reject(new Error(`the server did not start in time: ${printed}`)),
      60_000,
    );
    void exited.then(() => {
      clearTimeout(timeout);
      reject(new Error(`the server exited: ${printed}`));
    });
  }).catch(async (error: unknown) => {
    await stopProcessGroup(child, exited);
    throw error;
  });
  return {
    url,
    printed: () => printed,
    async waitForOutput(text) {
      const signal = AbortSignal.timeout(60_000);
      while (!printed.includes(text)) {
        await once(child.stdout, "data", { signal });
      }
    },
    stop: () => stopProcessGroup(child, exited),
  };
}

/** Stops a process and its child processes. */
async function stopProcessGroup(child: ChildProcess, exited: Promise<void>): Promise<void> {
  if (!running.has(child)) {
    return;
  }
  signalProcessGroup(child, "SIGTERM");
  const timer = setTimeout(() => signalProcessGroup(child, "SIGKILL"), 5_000);
  await exited;
  clearTimeout(timer);
}
