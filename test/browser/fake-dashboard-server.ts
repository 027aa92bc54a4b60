/** Serves the dashboard as a Worker would, with a generated stream. */
import { readFile } from "node:fs/promises";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { extname, join } from "node:path";
import { HOST } from "../../loadtest/cluster/ports.ts";
import type { LiveMessage } from "../../plugins/api/logic/dashboard-stream.ts";
import { API_HEADERS, PREFLIGHT_HEADERS } from "../../plugins/dashboard/page-headers.ts";
import { Feed, type FeedOptions } from "./fake-stream.ts";

/** The token that the dashboard must send. */
export const PAGE_TOKEN = "made-up";
const PREFIX = "/_onecount";
const TYPES: Readonly<Record<string, string>> = {
  ".html": "text/html; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".js": "text/javascript; charset=utf-8",
  ".svg": "image/svg+xml",
  ".json": "application/json",
};

export interface PageServer {
  /** The dashboard's URL. */
  readonly url: string;
  /** Closes all streams, and refuses new ones until `resume` is called. */
  pause(): void;
  resume(): void;
  /** Adds a message to the start of every new stream. */
  addInitialMessage(message: LiveMessage): void;
  stop(): Promise<void>;
}

/**
 * Serves a built dashboard, and sends updates to each stream every `everyMs`.
 * @param headers the response headers of the dashboard's files
 */
export async function servePage(
  folder: string,
  options: FeedOptions,
  headers: Readonly<Record<string, string>>,
  everyMs: number,
): Promise<PageServer> {
  const feed = new Feed(options, Date.now());
  let paused = false;
  const extraMessages: LiveMessage[] = [];
  const readers = new Map<ServerResponse, URLSearchParams>();
  const write = (reader: ServerResponse, message: object): void =>
    void reader.write(`data: ${JSON.stringify(message)}\n\n`);
  const timer = setInterval(() => {
    const now = Date.now();
    const messages = feed.next(now);
    for (const [reader, selected] of readers) {
      for (const message of messages) {
        write(reader, message);
      }
      const [rule, key] = [selected.get("rule"), selected.get("key")];
      if (rule !== null && key !== null) {
        write(reader, feed.client(rule, key, now));
      }
    }
  }, everyMs);
  const server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? "/", `http://${HOST}`);
    if (paused) {
      return response.destroy();
    }
    if (request.method === "OPTIONS") {
      return response.writeHead(204, PREFLIGHT_HEADERS).end();
    }
    if (pathname === `${PREFIX}/v1/live` && request.headers.authorization === `Bearer ${PAGE_TOKEN}`) {
      response.writeHead(200, {
        ...API_HEADERS,
        "content-type": "text/event-stream",
        "cache-control": "no-store",
      });
      for (const message of [...feed.first(Date.now()), ...extraMessages]) {
        write(response, message);
      }
      readers.set(response, request.method === "POST" ? await readSelectedClient(request) : searchParams);
      response.on("close", () => readers.delete(response));
      return;
    }
    if (pathname === `${PREFIX}/v1/history`) {
      const cells = [["LHR", "login", 20_000, 5_000, 4_000, 0, 4_000]];
      const regionHistory = searchParams.has("at") ? cells : feed.history(Date.now());
      response.writeHead(200, { ...API_HEADERS, "content-type": "application/json" });
      return response.end(JSON.stringify({ regions: { weur: regionHistory } }));
    }
    if (pathname === `${PREFIX}/v1/status`) {
      return response.writeHead(200, API_HEADERS).end(JSON.stringify({ statuses: [] }));
    }
    const list = /\/v1\/(blocks|overrides)$/.exec(pathname)?.[1];
    if (list !== undefined) {
      return response.writeHead(200, API_HEADERS).end(JSON.stringify({ [list]: [], cursor: null }));
    }
    const name = /^\/_onecount\/live\/([\w.-]*)$/.exec(pathname)?.[1];
    const file = name === "" ? "index.html" : name;
    const body = file === undefined ? undefined : await readFile(join(folder, file)).catch(() => undefined);
    if (file === undefined || body === undefined) {
      return response.writeHead(404, API_HEADERS).end();
    }
    return response.writeHead(200, { ...headers, "content-type": TYPES[extname(file)] ?? "" }).end(body);
  });
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve));
  const address = server.address();
  if (address === null || typeof address === "string") {
    throw new Error("a listening server has a port");
  }
  return {
    url: `http://${HOST}:${address.port}${PREFIX}/live/`,
    pause() {
      paused = true;
      server.closeAllConnections();
    },
    resume() {
      paused = false;
    },
    addInitialMessage: (message) => void extraMessages.push(message),
    async stop() {
      clearInterval(timer);
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}

/** Reads the selected client from the request body. */
async function readSelectedClient(request: IncomingMessage): Promise<URLSearchParams> {
  let body = "";
  for await (const chunk of request) {
    body += chunk;
  }
  return new URLSearchParams(JSON.parse(body) as Record<string, string>);
}
