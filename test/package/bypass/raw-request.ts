/** Sends requests to a local Worker byte for byte, because HTTP clients normalize targets and headers. */
import { connect, type Socket } from "node:net";

export type Header = readonly [name: string, value: string];

/** Each character of a text is one byte. */
export interface RawRequest {
  readonly method: string;
  readonly target: string;
  readonly host: string;
  readonly headers: readonly Header[];
  readonly body: string;
  readonly isChunked?: boolean;
  /** If true, the body's framing announces more bytes, and the client closes its side of the connection instead. */
  readonly isTruncated?: boolean;
  /** When the client resets its connection. By default, it waits for the response. */
  readonly disconnects?: "after-sending" | "during-work";
}

export const WEBSOCKET_HEADERS: Readonly<Record<string, string>> = {
  Upgrade: "websocket",
  Connection: "Upgrade",
  "Sec-WebSocket-Version": "13",
  "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
};

function serialize({ method, target, host, headers, body, isChunked, isTruncated }: RawRequest): Buffer {
  const lines = [`${method} ${target} HTTP/1.1`, `Host: ${host}`, ...headers.map((pair) => pair.join(": "))];
  if (isChunked) {
    lines.push("Transfer-Encoding: chunked");
  } else if (body !== "") {
    lines.push(`Content-Length: ${body.length + (isTruncated ? 1 : 0)}`);
  }
  const chunks = [body.slice(0, 3), body.slice(3)].filter((chunk) => chunk !== "");
  if (!isTruncated) {
    chunks.push("");
  }
  const framed = isChunked
    ? chunks.map((chunk) => `${chunk.length.toString(16)}\r\n${chunk}\r\n`).join("")
    : body;
  return Buffer.from(`${lines.join("\r\n")}\r\n\r\n${framed}`, "latin1");
}

/** `status` is 0 if the connection ends without a response. An accepted WebSocket stays open until its Worker stops. */
export function sendRaw(port: number, request: RawRequest): { socket: Socket; status: Promise<number> } {
  const socket = connect(port, "127.0.0.1").setEncoding("latin1");
  socket.write(serialize(request), (error) => {
    if (error || socket.destroyed) {
      return;
    }
    if (request.disconnects === "after-sending") {
      socket.resetAndDestroy();
    } else if (request.isTruncated) {
      socket.end();
    }
  });
  const status = new Promise<number>((resolve) => {
    let received = "";
    socket.on("error", () => resolve(0)).on("close", () => resolve(0));
    socket.on("data", (text) => {
      received += text;
      const code = /^HTTP\/1\.1 (?!100)(\d{3})/m.exec(received)?.[1];
      if (code === undefined) {
        return;
      }
      if (socket.writableEnded) {
        socket.destroy();
      }
      // A reset frees the local port at once. A long run would otherwise use up all ports.
      else if (code !== "101") {
        socket.resetAndDestroy();
      }
      resolve(Number(code));
    });
  });
  return { socket, status };
}
