/**
 * The HTTP/1.1 client of all benchmarks: bare sockets to 127.0.0.1 that stay open, each with one request under way.
 * It shares the machine with the server that is measured, and Node's own client takes several times as much.
 */
import { connect, type Socket } from "node:net";
import { ClusterError } from "../cluster/error.ts";
import { HOST } from "../cluster/ports.ts";
import { type HttpAnswer, readAnswer } from "./http-answer.ts";

/** A connection idle for longer is not used again: workerd closes one after 5 s. */
const IDLE_MS_MAX = 2_000;
/** Longer than any deadline: a request that takes it is lost, and the figures with it. */
const ANSWER_MS_MAX = 60_000;
/** At 1,000 requests a second some 80 are in use to the farthest POP; the rest is for a slow moment. */
const CONNECTIONS_MAX = 256;

export class HttpClient {
  readonly #port: number;
  readonly #sockets = new Set<Socket>();
  /** The one that was used last is at the end. */
  readonly #free: { readonly socket: Socket; readonly usedAt: number }[] = [];

  constructor(url: string) {
    this.#port = Number(new URL(url).port);
  }

  /** Sends a request of the client with this address. Rejects if no whole answer comes. */
  get(path: string, address = "192.0.2.1"): Promise<HttpAnswer> {
    return new Promise((resolve, reject) => {
      const socket = this.#socket();
      let text = "";
      const closed = (): void =>
        reject(new ClusterError("the server closed a connection before it answered"));
      const read = (chunk: string): void => {
        text += chunk;
        try {
          const answer = readAnswer(text);
          if (answer === undefined) return;
          socket.off("data", read).off("close", closed);
          this.#free.push({ socket, usedAt: performance.now() });
          resolve(answer);
        } catch (error) {
          reject(error);
          socket.destroy();
        }
      };
      socket.on("data", read).on("close", closed);
      const client = `User-Agent: onecount-bench\r\nAccept: */*\r\nCF-Connecting-IP: ${address}`;
      socket.write(`GET ${path} HTTP/1.1\r\nHost: ${HOST}:${this.#port}\r\n${client}\r\n\r\n`, "latin1");
    });
  }

  stop(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #socket(): Socket {
    for (let free = this.#free.pop(); free !== undefined; free = this.#free.pop()) {
      if (free.socket.readyState === "open" && performance.now() - free.usedAt < IDLE_MS_MAX)
        return free.socket;
      this.#sockets.delete(free.socket.destroy());
    }
    if (this.#sockets.size >= CONNECTIONS_MAX) throw new ClusterError("no connection is free");
    const socket = connect({ host: HOST, port: this.#port, noDelay: true, timeout: ANSWER_MS_MAX });
    this.#sockets.add(socket);
    // A failure shows as the end of the connection.
    socket.setEncoding("latin1").on("error", () => undefined);
    return socket.on("timeout", () => socket.destroy()).on("close", () => this.#sockets.delete(socket));
  }
}

/** Keeps `width` calls of `send` under way for as long as `goesOn` says, and stops at the first that fails. */
export async function inFlight(
  width: number,
  goesOn: () => boolean,
  send: () => Promise<unknown>,
): Promise<void> {
  let hasFailed = false;
  const chain = async (): Promise<void> => {
    while (!hasFailed && goesOn()) await send();
  };
  await Promise.all(Array.from({ length: width }, chain)).finally(() => {
    hasFailed = true;
  });
}
