/**
 * The benchmarks' HTTP/1.1 client. It keeps raw sockets to 127.0.0.1 open, each with one request in flight. Node's own
 * client needs several times as much CPU time, which the measured server would lack.
 */
import { connect, type Socket } from "node:net";
import { ClusterError } from "../cluster/error.ts";
import { HOST } from "../cluster/ports.ts";
import { type HttpResponse, parseResponse } from "./http-response.ts";

/** A connection that has been idle for longer is not reused, because workerd closes it after 5 s. */
const IDLE_MS_MAX = 2_000;
/** Longer than any rule's timeout. A request that takes this long fails the benchmark. */
const RESPONSE_TIMEOUT_MS = 60_000;
/** 1,000 requests per second to the farthest POP need about 80 connections. The rest absorb delays. */
const CONNECTIONS_MAX = 256;

export class HttpClient {
  readonly url: string;
  readonly #port: number;
  readonly #sockets = new Set<Socket>();
  /** The most recently used socket comes last. */
  readonly #free: { readonly socket: Socket; readonly usedAt: number }[] = [];

  constructor(url: string) {
    this.url = url;
    this.#port = Number(new URL(url).port);
  }

  /** Sends a request from this IP address. Rejects if no complete response arrives. */
  get(path: string, address = "192.0.2.1"): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      const socket = this.#takeSocket();
      let text = "";
      const onClose = (): void =>
        reject(new ClusterError("the server closed a connection before it responded"));
      const onData = (chunk: string): void => {
        text += chunk;
        try {
          const response = parseResponse(text);
          if (response === undefined) {
            return;
          }
          socket.off("data", onData).off("close", onClose);
          this.#free.push({ socket, usedAt: performance.now() });
          resolve(response);
        } catch (error) {
          reject(error);
          socket.destroy();
        }
      };
      socket.on("data", onData).on("close", onClose);
      const client = `User-Agent: onecount-bench\r\nAccept: */*\r\nCF-Connecting-IP: ${address}`;
      socket.write(`GET ${path} HTTP/1.1\r\nHost: ${HOST}:${this.#port}\r\n${client}\r\n\r\n`, "latin1");
    });
  }

  stop(): void {
    for (const socket of this.#sockets) {
      socket.destroy();
    }
  }

  #takeSocket(): Socket {
    for (let free = this.#free.pop(); free !== undefined; free = this.#free.pop()) {
      if (free.socket.readyState === "open" && performance.now() - free.usedAt < IDLE_MS_MAX) {
        return free.socket;
      }
      this.#sockets.delete(free.socket.destroy());
    }
    if (this.#sockets.size >= CONNECTIONS_MAX) {
      throw new ClusterError("no connection is free");
    }
    const socket = connect({ host: HOST, port: this.#port, noDelay: true, timeout: RESPONSE_TIMEOUT_MS });
    this.#sockets.add(socket);
    // An error also closes the connection, which rejects the request.
    socket.setEncoding("latin1").on("error", () => undefined);
    return socket.on("timeout", () => socket.destroy()).on("close", () => this.#sockets.delete(socket));
  }
}

/** Keeps `concurrency` calls of `send` in flight while `shouldContinue` returns true. Stops at the first failure. */
export async function keepInFlight(
  concurrency: number,
  shouldContinue: () => boolean,
  send: () => Promise<unknown>,
): Promise<void> {
  let hasFailed = false;
  const chain = async (): Promise<void> => {
    while (!hasFailed && shouldContinue()) {
      await send();
    }
  };
  await Promise.all(Array.from({ length: concurrency }, chain)).finally(() => {
    hasFailed = true;
  });
}
