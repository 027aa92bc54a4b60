/** Starts a private Redis server, without persistence or a network port. */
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

/** Returns the path of `redis-server`, or `undefined` if it is not installed. */
export const findRedis = (): string | undefined => findProgram("redis-server", process.env, ["/usr/bin"]);

/** Returns the server's Unix socket once it accepts connections. Rejects with its last output if it fails to start. */
export async function startRedis(scope: Scope, program: string): Promise<string> {
  const folder = await scope.folder();
  // Unlike a port, a socket in a private folder cannot be taken or used by another program.
  const socket = join(folder, "redis.sock");
  const args = ["--port", "0", "--unixsocket", socket, "--save", "", "--appendonly", "no", "--dir", folder];
  // In its own process group, the server does not receive Ctrl-C. This process stops it instead.
  const child = spawn(program, args, { stdio: ["ignore", "pipe", "ignore"], detached: true });
  const ended = new Promise((resolve) => child.once("error", resolve).once("close", resolve));
  const guard = child.pid === undefined ? undefined : startGuard(child.pid, folder);
  scope.keep({ stop: () => Promise.all([child.kill("SIGKILL"), ended, guard?.dismiss()]) });
  const signal = AbortSignal.any([scope.signal, AbortSignal.timeout(START_MS_MAX)]);
  let last = "no output";
  for await (last of createInterface({ input: child.stdout, signal })) {
    if (/ready to accept connections/i.test(last)) {
      return socket;
    }
  }
  throw new ClusterError(`redis-server failed to start: ${last}`);
}

export async function connectRedis(
  scope: Scope,
  where: Pick<RedisOptions, "host" | "port" | "path">,
): Promise<Redis> {
  const client = new Redis({ ...where, lazyConnect: true, retryStrategy: () => null });
  scope.keep({ stop: () => client.disconnect() });
  // Without a listener, the client prints its errors. A failed command rejects anyway.
  await client.on("error", () => undefined).connect();
  return client;
}
