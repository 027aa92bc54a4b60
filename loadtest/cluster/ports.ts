/** Finds and checks free ports on 127.0.0.1. */
import { randomInt } from "node:crypto";
import { createServer, type Server } from "node:net";
import { ClusterError } from "./error.ts";

export const HOST = "127.0.0.1";
export const PORT_MAX = 65_535;

/** Throws a `ClusterError` that names the first unavailable port and its purpose. */
export async function requireFree(ports: readonly { port: number; use: string }[]): Promise<void> {
  for (const { port, use } of ports) {
    if (port > PORT_MAX) {
      throw new ClusterError(`no port ${port} for ${use}: ports end at ${PORT_MAX}; choose a lower --port`);
    }
    await listen(port).then(close, (error: NodeJS.ErrnoException) => {
      const why = error.code === "EADDRINUSE" ? "is in use" : `cannot be used (${error.code})`;
      throw new ClusterError(`port ${port} (${use}) ${why}; choose another with --port`);
    });
  }
}

/** Below the ephemeral range, where an outgoing connection could take a port before the cluster listens on it. */
const CHOSEN_MIN = 20_000;
const CHOSEN_MAX = 32_000;
const TRIES_MAX = 100;
/** The port chosen last. The search continues from there, so two clusters of this process never get the same port. */
let last = randomInt(CHOSEN_MIN, CHOSEN_MAX);

/** Returns `count` ports that are free now, and that another process is unlikely to take. */
export async function chooseFree(count: number): Promise<readonly number[]> {
  const found = await Promise.all(Array.from({ length: count }, listenOnNextPort));
  await Promise.all(found.map(({ server }) => close(server)));
  return found.map(({ port }) => port);
}

async function listenOnNextPort(): Promise<{ readonly port: number; readonly server: Server }> {
  for (let tries = 1; ; tries += 1) {
    last = last + 1 < CHOSEN_MAX ? last + 1 : CHOSEN_MIN;
    const port = last;
    try {
      return { port, server: await listen(port) };
    } catch (error) {
      if (tries === TRIES_MAX) {
        throw error;
      }
    }
  }
}

const listen = (port: number): Promise<Server> =>
  new Promise((resolve, reject) => {
    const server = createServer();
    server.once("error", reject);
    server.listen({ host: HOST, port, exclusive: true }, () => resolve(server));
  });

const close = (server: Server): Promise<void> => new Promise((resolve) => server.close(() => resolve()));
