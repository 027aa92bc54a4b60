/** A Redis server of one's own, which keeps nothing and is reached by this machine alone. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { Redis, type RedisOptions } from "ioredis";
import { ClusterError } from "../cluster/error.ts";
import { startGuard } from "../cluster/workerd-process.ts";
import { findProgram } from "../tools/programs.ts";
import type { Scope } from "./scope.ts";

const START_MS_MAX = 10_000;
export const NO_REDIS = "there is no redis-server on the PATH or in /usr/bin";

/** The server's program; `undefined` where there is none. */
export const findRedis = (): string | undefined => findProgram("redis-server", process.env, ["/usr/bin"]);

/** Resolves to its Unix socket when it takes connections; rejects with its last words when it does not come up. */
export async function startRedis(scope: Scope, program: string): Promise<string> {
  const folder = await scope.folder();
  // A socket in a folder that is ours alone: no port that another program may take first, or connect to.
  const socket = join(folder, "redis.sock");
  const args = ["--port", "0", "--unixsocket", socket, "--save", "", "--appendonly", "no", "--dir", folder];
  // A group of its own: Ctrl-C in a terminal reaches this process alone, which then stops the server.
  const child = spawn(program, args, { stdio: ["ignore", "pipe", "ignore"], detached: true });
  const ended = new Promise((resolve) => child.once("error", resolve).once("close", resolve));
  const guard = child.pid === undefined ? undefined : startGuard(child.pid, folder);
  scope.keep({ stop: () => Promise.all([child.kill("SIGKILL"), ended, guard?.dismiss()]) });
  const signal = AbortSignal.any([scope.signal, AbortSignal.timeout(START_MS_MAX)]);
  let last = "it says nothing";
  for await (last of createInterface({ input: child.stdout, signal }))
    if (/ready to accept connections/i.test(last)) return socket;
  throw new ClusterError(`redis-server does not start: ${last}`);
}

export async function connectRedis(
  scope: Scope,
  where: Pick<RedisOptions, "host" | "port" | "path">,
): Promise<Redis> {
  const client = new Redis({ ...where, lazyConnect: true, retryStrategy: () => null });
  scope.keep({ stop: () => client.disconnect() });
  // Without a listener it prints errors; a command that fails says so by itself.
  await client.on("error", () => undefined).connect();
  return client;
}
