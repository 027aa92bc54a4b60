/**
 * Emulates Upstash's HTTP interface for a local Redis. A command is a JSON array, and its reply is `{ result }` or `{
 * error }`.
 */
import { hash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { getErrorMessage } from "../../cli/terminal/run.ts";
import { HOST } from "../cluster/ports.ts";
import { connectRedis, startRedis } from "./redis-server.ts";
import type { Scope } from "./scope.ts";

/** Returns the server's `host:port`. @param program the path of `redis-server` */
export async function startUpstash(scope: Scope, program: string): Promise<string> {
  const redis = await connectRedis(scope, { path: await startRedis(scope, program) });
  const hashes = new Map<string, string>();
  const server = createServer(async (request, response) => {
    try {
      const [command, first, ...rest] = (await json(request)) as [string, string, ...string[]];
      // Scripts start with a flag that only Upstash supports. Removing it changes the hash by which the client calls
      // them.
      const script = first.replace(" flags=allow-key-locking", "");
      if (script !== first) {
        hashes.set(hash("sha1", first), hash("sha1", script));
      }
      const args = [hashes.get(first) ?? script, ...rest];
      response.end(JSON.stringify({ result: await redis.call(command, ...args) }));
    } catch (error) {
      response.writeHead(400).end(JSON.stringify({ error: getErrorMessage(error) }));
    }
  });
  // Never close a connection that the Worker may reuse.
  server.keepAliveTimeout = 0;
  await once(server.listen(0, HOST), "listening");
  scope.keep({ stop: () => server.close().closeAllConnections() });
  return `${HOST}:${(server.address() as AddressInfo).port}`;
}
