/** A proxy on this machine that hands on every byte a fixed time later, each way: distance to a server that has none. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { setImmediate, setTimeout } from "node:timers/promises";
import { HOST } from "../cluster/ports.ts";
import type { Scope } from "./scope.ts";

/** Node's timers run up to this early or late; the rest is waited for turn by turn of the event loop. */
const TIMER_SLACK_MS = 1;

/** Resolves to the port to connect to, on 127.0.0.1. @param path the server's Unix socket */
export async function startDelayProxy(scope: Scope, path: string, oneWayMs: number): Promise<number> {
  // A small message must not wait for the next.
  const server = createServer({ noDelay: true }, (client) => {
    const upstream = connect(path);
    pump(client, upstream, oneWayMs);
    pump(upstream, client, oneWayMs);
  });
  await once(server.listen(0, HOST), "listening");
  scope.keep({ stop: () => server.close() });
  return (server.address() as AddressInfo).port;
}

function pump(from: Socket, to: Socket, oneWayMs: number): void {
  let before: Promise<unknown> = Promise.resolve();
  from.on("data", (chunk) => {
    const due = performance.now() + oneWayMs;
    before = before.then(async () => {
      const leftMs = Math.floor(due - performance.now() - TIMER_SLACK_MS);
      if (leftMs >= 1) await setTimeout(leftMs);
      while (performance.now() < due) await setImmediate();
      to.write(chunk);
    });
  });
  from.on("error", () => undefined).on("close", () => to.destroy());
}
