/** Sends requests as raw bytes, including those that `fetch` would normalize or refuse. */
import { connect } from "node:net";
import type { Cluster } from "../../loadtest/cluster/cluster.ts";

export interface RawRequest {
  readonly method?: string;
  readonly target?: string;
  /** `null` omits the header. */
  readonly host?: string | null;
  readonly ip?: string | null;
  readonly headers?: readonly (readonly [name: string, value: string])[];
  readonly version?: string;
}

/** The longest wait for a response. */
const TIMEOUT_MS = 20_000;

/** Returns the bytes of a request. The caller must encode characters above U+00FF. */
function serialize({
  method = "GET",
  target = "/",
  host = "example.com",
  ip,
  headers = [],
  version,
}: RawRequest) {
  const lines = [`${method} ${target} ${version ?? "HTTP/1.1"}`];
  if (host !== null) {
    lines.push(`Host: ${host}`);
  }
  if (ip !== null) {
    lines.push(`CF-Connecting-IP: ${ip ?? "192.0.2.1"}`);
  }
  for (const [name, value] of headers) {
    lines.push(`${name}: ${value}`);
  }
  return Buffer.from(`${lines.join("\r\n")}\r\nConnection: close\r\n\r\n`, "latin1");
}

/**
 * Sends a request to a POP. Resolves to its status, decision and rule, as in `200 credit site`. A missing part is
 * `-`.
 */
export function sendRaw(cluster: Cluster, pop: string, request: RawRequest): Promise<string> {
  const url = cluster.pops.find(({ name }) => name === pop)?.url ?? "";
  return new Promise((resolve, reject) => {
    const socket = connect(Number(new URL(url).port), "127.0.0.1");
    const chunks: Buffer[] = [];
    socket.setTimeout(TIMEOUT_MS, () =>
      socket.destroy(new Error(`no response to ${JSON.stringify(request)}`)),
    );
    socket.on("error", reject);
    socket.on("data", (chunk: Buffer) => chunks.push(chunk));
    socket.on("close", () => resolve(summarize(Buffer.concat(chunks).toString("latin1"))));
    socket.write(serialize(request));
  });
}

function summarize(response: string): string {
  const status = /^HTTP\/1\.[01] (\d{3}) /.exec(response)?.[1] ?? "nothing";
  const match = /^x-onecount: decision=(\w+); pop=\w+(?:; rule=(\S+))?\r$/im.exec(response);
  return `${status} ${match?.[1] ?? "-"} ${match?.[2] ?? "-"}`;
}
