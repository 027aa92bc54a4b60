/** The tools of a Worker's project, run as its people run them. */

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { inject } from "vitest";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));

const ENVIRONMENT = {
  // The tools are large, and started again and again.
  NODE_COMPILE_CACHE: join(tmpdir(), "node-compile-cache"),
  ...process.env,
  CLOUDFLARE_CF_FETCH_ENABLED: "false",
  // What the tools would tell their makers.
  WRANGLER_SEND_METRICS: "false",
  CREATE_CLOUDFLARE_TELEMETRY_DISABLED: "1",
  ASTRO_TELEMETRY_DISABLED: "1",
  DO_NOT_TRACK: "1",
  // Nobody is there to be asked.
  CI: "1",
  NO_COLOR: "1",
};

export const bin = (name: string): string => join(ROOT, "node_modules/.bin", name);

export interface Ran {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a command to its end; five minutes end what hangs. */
export const run = (cwd: string, command: string, ...args: string[]): Promise<Ran> =>
  new Promise((resolve) => {
    const options = { cwd, env: ENVIRONMENT, timeout: 300_000 };
    execFile(command, args, options, (error, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === "number" ? error.code : 1;
      resolve({ code, stdout, stderr });
    });
  });

/** Runs the installed command. `npx` would find the same, and take longer than the command does. */
export const onecount = (cwd: string, ...args: string[]): Promise<Ran> =>
  run(cwd, join(inject("projects"), "node_modules/.bin/onecount"), ...args);

/** A copy of one of the examples, where the package is installed. */
export function exampleOf(name: string, copy: string = name, projects = inject("projects")): string {
  const folder = join(projects, copy);
  cpSync(join(ROOT, "examples", name), folder, { recursive: true });
  return folder;
}

/** Changes a text of a file that has to be there. */
export function changed(file: string, from: string, to: string): void {
  const text = readFileSync(file, "utf8");
  if (!text.includes(from)) throw new Error(`${file} does not have ${JSON.stringify(from)}`);
  writeFileSync(file, text.replaceAll(from, to));
}

/** Of a checkout, what is no part of the repository and large. */
const LOCAL = ["node_modules", ".git", ".wrangler", "dist", "website/node_modules", "website/dist"];

/** A copy of the repository, as somebody has it who has just cloned it. */
export function cloneInto(folder: string): void {
  cpSync(ROOT, folder, { recursive: true, filter: (path) => !LOCAL.includes(relative(ROOT, path)) });
}

/** Such a copy after `npm ci`, which would install what is here already. */
export function installedCloneInto(folder: string): void {
  cloneInto(folder);
  symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
}

/** A project of these files. */
export function projectOf(name: string, files: Readonly<Record<string, string>>): string {
  const folder = join(inject("projects"), name);
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, file)), { recursive: true });
    writeFileSync(join(folder, file), text);
  }
  return folder;
}

/** The `wrangler.jsonc` of a small project whose one class is not bound. */
export const configOf = (name: string, more: object): string =>
  JSON.stringify({
    name,
    main: "src/index.ts",
    compatibility_date: "2026-01-01",
    exports: { KeyOwner: { type: "durable-object", storage: "sqlite" } },
    ...more,
  });

/** The statuses of so many requests, one after the other. */
export async function statusesOf(count: number, url: string, init?: RequestInit): Promise<number[]> {
  const statuses: number[] = [];
  while (statuses.length < count) {
    const { status, body } = await fetch(url, init);
    await body?.cancel();
    statuses.push(status);
  }
  return statuses;
}

/** A server that runs until it is stopped. */
export interface Dev {
  readonly url: string;
  /** What it has printed so far. */
  readonly printed: () => string;
  stop(): Promise<void>;
  /** Ends it without a word. */
  kill(): Promise<void>;
}

/** Starts `wrangler dev` on a free port, by a command that ends in its options. */
export const dev = (cwd: string, command: string, ...args: string[]): Promise<Dev> =>
  serve(cwd, command, ...args, "--port", "0", "--inspector-port", "0", "--ip", "127.0.0.1");

/** Starts a command that says at which URL it is ready. */
export async function serve(cwd: string, command: string, ...args: string[]): Promise<Dev> {
  // A group of its own, so that what it starts ends with it.
  const child = spawn(command, args, { cwd, env: ENVIRONMENT, detached: true });
  let printed = "";
  const ended = new Promise<void>((resolve) => child.once("close", () => resolve()));
  const url = await new Promise<string>((resolve, reject) => {
    const look = (chunk: Buffer): void => {
      printed += chunk;
      const ready = /(?:ready (?:on )?|\bLocal:? +)(http:\/\/\S+)/i.exec(printed)?.[1];
      if (ready !== undefined) resolve(ready);
    };
    child.stdout.on("data", look);
    child.stderr.on("data", look);
    child.once("error", reject);
    const giveUp = setTimeout(() => reject(new Error(`not ready: ${printed}`)), 60_000);
    void ended.then(() => {
      clearTimeout(giveUp);
      reject(new Error(`ended: ${printed}`));
    });
  }).catch(async (error: unknown) => {
    await end(child, ended);
    throw error;
  });
  return {
    url,
    printed: () => printed,
    stop: () => end(child, ended),
    kill: () => end(child, ended, "SIGKILL"),
  };
}

/** Ends a process and all it has started. */
async function end(
  child: ChildProcess,
  ended: Promise<void>,
  first: NodeJS.Signals = "SIGTERM",
): Promise<void> {
  const signal = (name: NodeJS.Signals): void => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, name);
    } catch {
      // It has ended.
    }
  };
  signal(first);
  const timer = setTimeout(() => signal("SIGKILL"), 5_000);
  await ended;
  clearTimeout(timer);
}
