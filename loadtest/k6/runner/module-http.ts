/** Replaces "k6/http" with asynchronous requests and their metrics. */
import { Agent, request as httpRequest, type IncomingMessage } from "node:http";
import { getErrorMessage } from "../../../cli/terminal/run.ts";
import { RunnerError, rejectUnknownFields, restrictTo } from "./error.ts";
import { registry } from "./session.ts";

/** As in k6. */
const TIMEOUT_MS = 60_000;

type Expected = (status: number) => boolean;
/** k6's default for the expected statuses. */
let expected: Expected = (status) => status >= 200 && status <= 399;

interface Params {
  readonly headers?: Readonly<Record<string, string>>;
  readonly tags?: Readonly<Record<string, string>>;
}

interface Response {
  /** 0 if there was no response. */
  readonly status: number;
  readonly error: string;
  /** The names are in Go's canonical form, such as `X-Onecount`. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: null;
}

const agent = new Agent({ keepAlive: true });
/** Closes all connections at the end of a run. */
export const disconnect = (): void => agent.destroy();

async function asyncRequest(method: string, url: string, body: null, params: Params = {}): Promise<Response> {
  rejectUnknownFields("parameter", params, ["headers", "tags"]);
  if (body !== null) {
    throw new RunnerError("the built-in runner sends no bodies");
  }
  const started = performance.now();
  const response = await exchange(method, url, params.headers ?? {}).catch(
    (error: unknown): Response => ({ status: 0, error: getErrorMessage(error), headers: {}, body: null }),
  );
  const { tags } = params;
  registry.add("http_reqs", 1, tags);
  registry.add("http_req_failed", !expected(response.status), tags);
  registry.add("http_req_duration", performance.now() - started, tags);
  return response;
}

function exchange(method: string, url: string, headers: Readonly<Record<string, string>>): Promise<Response> {
  return new Promise((resolve, reject) => {
    const outgoing = httpRequest(url, { method, headers, agent, timeout: TIMEOUT_MS }, (incoming) => {
      // Bodies are discarded, as the scripts' options say.
      incoming.resume();
      incoming.on("error", reject);
      incoming.on("end", () => resolve(readResponse(incoming)));
    });
    outgoing.on("timeout", () => outgoing.destroy(new Error("request timeout")));
    outgoing.on("error", (error: NodeJS.ErrnoException) => {
      // The server closed an idle connection before it read the request. k6 retries in that case too.
      if (outgoing.reusedSocket && error.code === "ECONNRESET") {
        exchange(method, url, headers).then(resolve, reject);
      } else {
        reject(error);
      }
    });
    outgoing.end();
  });
}

const readResponse = ({ statusCode = 0, headers }: IncomingMessage): Response => ({
  status: statusCode,
  error: "",
  headers: Object.fromEntries(
    Object.entries(headers).map(([name, value]) => [
      name.replace(/(^|-)[a-z]/g, (start) => start.toUpperCase()),
      Array.isArray(value) ? value.join(", ") : (value ?? ""),
    ]),
  ),
  body: null,
});

const expectedStatuses =
  (...statuses: readonly number[]): Expected =>
  (status) =>
    statuses.includes(status);

const setResponseCallback = (callback: Expected): void => {
  expected = callback;
};

export default restrictTo("http", { asyncRequest, expectedStatuses, setResponseCallback });
