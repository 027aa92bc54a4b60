/** A TCP proxy on 127.0.0.1 that stands for a network link. It can delay data, hold it back, or break connections. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { HOST } from "../cluster/ports.ts";
import { until } from "../tools/until.ts";

/** A link that is `silent` delivers its data once it works again, as TCP does after packet loss. */
export type LinkState =
  | { readonly kind: "up"; readonly delayMs: number }
  | { readonly kind: "silent" }
  | { readonly kind: "refusing" };

export const HEALTHY: LinkState = { kind: "up", delayMs: 0 };

export interface Link {
  readonly port: number;
  set(state: LinkState): void;
  stop(): void;
}

/** Node fails to reset a socket that is already closing. It then leaks the handle, and the process never exits. */
function abort(socket: Socket): void {
  if (socket.writable && !socket.connecting) {
    socket.resetAndDestroy();
  } else {
    socket.destroy();
  }
}

/**
 * @param abortsTarget resets the connection to the target when its client is gone, instead of closing it. SeaweedFS 4.18
 *   stores an empty object if an upload is closed right after its headers, and workerd cannot open such a Durable Object again.
 */
export async function startLink(targetPort: number, abortsTarget: boolean): Promise<Link> {
  let state = HEALTHY;
  let silence: Promise<void> | undefined;
  let endSilence = (): void => undefined;
  const sockets = new Set<Socket>();

  function forward(from: Socket, to: Socket, aborts: boolean): void {
    let previous: Promise<unknown> = Promise.resolve();
    const enqueue = (deliver: () => void): void => {
      const due = performance.now() + (state.kind === "up" ? state.delayMs : 0);
      previous = previous.then(async () => {
        await until(due);
        await silence;
        deliver();
      });
    };
    sockets.add(from);
    from.on("data", (chunk) => enqueue(() => to.write(chunk)));
    from.on("error", () => undefined);
    from.on("close", () => {
      sockets.delete(from);
      enqueue(() => (aborts ? abort(to) : to.destroySoon()));
    });
  }

  const server = createServer({ noDelay: true }, (client) => {
    if (state.kind === "refusing") {
      return void client.resetAndDestroy();
    }
    const target = connect({ host: HOST, port: targetPort, noDelay: true });
    forward(client, target, abortsTarget);
    forward(target, client, false);
  });
  await once(server.listen(0, HOST), "listening");

  function set(next: LinkState): void {
    state = next;
    endSilence();
    silence = next.kind === "silent" ? new Promise((resolve) => (endSilence = resolve)) : undefined;
    if (next.kind === "refusing") {
      for (const socket of sockets) {
        abort(socket);
      }
    }
  }
  return {
    port: (server.address() as AddressInfo).port,
    set,
    stop() {
      set({ kind: "refusing" });
      server.close();
    },
  };
}
