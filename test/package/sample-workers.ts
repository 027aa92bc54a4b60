/** Runs the code samples of the documentation as Workers, and calls their routes. */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { runWorkers, type WorkerSpec, type Workers } from "../cluster/workers.ts";
import type { Sample } from "./samples.ts";

type Route = readonly [method: string, path: string];

/** For the samples that read their rules from the Wrangler configuration. */
const WRANGLER_RULES = { configured: { match: { path: "/configured" }, limit: 100, window: "1m" } };

const nameWorker = ({ location }: Sample): string => location.toLowerCase().replace(/\W+/g, "-");

/** A module without a `fetch` handler is still loaded, which validates its rules and options. */
function createWorker(project: string, { file, code }: Sample): WorkerSpec {
  const path = JSON.stringify(join(project, file));
  const isWorker = /^export (default|\{ default)/m.test(code);
  const hasOwnRules = /createLimiter\(\{\s*rules\b|from "\.\/limiter"/.test(code);
  return {
    code: `
      import * as sample from ${path};
      import * as onecount from ${JSON.stringify(join(project, "main.ts"))};
      ${isWorker ? `export * from ${path};` : ""}
      const { default: handler, KeyOwner = onecount.KeyOwner } = { ...sample };
      export { KeyOwner };
      export default typeof handler === "function" || handler?.fetch ? handler : onecount.default;
    `,
    variables: { KEY_SECRET: "0123456789abcdef".repeat(4), ...(!hasOwnRules && { RULES: WRANGLER_RULES }) },
    compatibilityDate: "2026-01-01",
    classes: ["KeyOwner"],
    isBound: false,
  };
}

/** Runs each sample of a project in its own Worker. */
export async function runSamples(
  project: string,
  samples: readonly Sample[],
  onOutput: (line: string) => void,
): Promise<Workers> {
  // This is the only server that the samples can reach. It stands in for their origins and third-party APIs.
  const mockServer = createServer((_request, response) => response.end("{}"));
  await once(mockServer.listen(0, "127.0.0.1").unref(), "listening");

  const workers = await runWorkers(
    Object.fromEntries(samples.map((sample) => [nameWorker(sample), createWorker(project, sample)])),
    { externalAddress: `127.0.0.1:${(mockServer.address() as AddressInfo).port}`, onOutput },
  );
  return { ...workers, stop: () => workers.stop().then(() => void mockServer.close()) };
}

/** Returns `GET /`, and each route that the sample adds to a router. */
export const listRoutes = ({ code }: Sample): readonly Route[] => [
  ["GET", "/"],
  ...Array.from(
    code.matchAll(/\.(get|post|put|delete)\(\s*"(\/[^"]*)"/g),
    ([, method = "", path = ""]): Route => [method.toUpperCase(), path.replace(/\*|:\w+/g, "x")],
  ),
];

export const requestRoute = ({ urls }: Workers, sample: Sample, [method, path]: Route): Promise<Response> =>
  fetch(`${urls[nameWorker(sample)]}${path}`, {
    method,
    headers: { "CF-Connecting-IP": "192.0.2.1", "Content-Type": "application/json" },
    body: method === "GET" ? null : "{}",
  });
