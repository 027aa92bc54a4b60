/** A local proxy that delays all data by a fixed time in each direction, to simulate a distant server. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { setImmediate, setTimeout } from "node:timers/promises";
import { HOST } from "../cluster/ports.ts";
import type { Scope } from "./scope.ts";

/** Node's timers can fire this much early or late, so the last part of a delay is spent polling. */
const TIMER_SLACK_MS = 1;

/** Returns the proxy's port on 127.0.0.1. @param path the server's Unix socket */
export async function startDelayProxy(scope: Scope, path: string, oneWayMs: number): Promise<number> {
  // Turn off Nagle's algorithm, which would delay small messages.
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
  let previous: Promise<unknown> = Promise.resolve();
  from.on("data", (chunk) => {
    const due = performance.now() + oneWayMs;
    previous = previous.then(async () => {
      const leftMs = Math.floor(due - performance.now() - TIMER_SLACK_MS);
      if (leftMs >= 1) {
        await setTimeout(leftMs);
      }
      while (performance.now() < due) {
        await setImmediate();
      }
      to.write(chunk);
    });
  });
  from.on("error", () => undefined).on("close", () => to.destroy());
}
