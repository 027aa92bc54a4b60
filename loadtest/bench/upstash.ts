/** Upstash's HTTP interface in front of a local Redis: a command is a JSON array, its answer `{ result }` or `{ error }`. */
import { hash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { getErrorMessage } from "../../cli/terminal/run.ts";
import { HOST } from "../cluster/ports.ts";
import { connectRedis, startRedis } from "./redis-server.ts";
import type { Scope } from "./scope.ts";

/** Resolves to its `host:port`. @param program Redis's */
export async function startUpstash(scope: Scope, program: string): Promise<string> {
  const redis = await connectRedis(scope, { path: await startRedis(scope, program) });
  const hashes = new Map<string, string>();
  const server = createServer(async (request, response) => {
    try {
      const [command, first, ...rest] = (await json(request)) as [string, string, ...string[]];
      // Scripts begin with a flag that only Upstash knows. Without it they have another hash than the client asks for.
      const script = first.replace(" flags=allow-key-locking", "");
      if (script !== first) hashes.set(hash("sha1", first), hash("sha1", script));
      const args = [hashes.get(first) ?? script, ...rest];
      response.end(JSON.stringify({ result: await redis.call(command, ...args) }));
    } catch (error) {
      response.writeHead(400).end(JSON.stringify({ error: getErrorMessage(error) }));
    }
  });
  // A Worker must not find a connection closed that it has kept.
  server.keepAliveTimeout = 0;
  await once(server.listen(0, HOST), "listening");
  scope.keep({ stop: () => server.close().closeAllConnections() });
  return `${HOST}:${(server.address() as AddressInfo).port}`;
}
