/** `npm start`: runs a cluster of POPs on this machine until it is interrupted. */
import { fail, parseOptions, runCli } from "../../cli/terminal/run.ts";
import { DEFAULT_POPS } from "../../simulation/tools/pops.ts";
import { type Cluster, type ClusterOptions, startCluster } from "./cluster.ts";
import { ClusterError } from "./error.ts";
import { PORT_MAX } from "./ports.ts";

const DEFAULT_PORT = 8787;
const HELP = `npm start -- [options]

Starts a local cluster. Each POP is a separate Worker, with the network latency of its city.
The dashboard and the API are on --port, and the POPs on the following ports. Press Ctrl-C to stop.

  --rules FILE      a rules.json or wrangler.toml with the rules (default: the repository's, and the demo's at /demo and /usage)
  --pops CODES      comma-separated IATA codes (default: ${DEFAULT_POPS.join(",")})
                    or the city codes CHI, LON, NYC, PAR, TYO
  --port PORT       port of the dashboard (default: ${DEFAULT_PORT})
  --distance FACTOR multiplies the simulated latencies; 0 turns them off (default: 1)
  --idle            no heartbeat: a POP without requests receives no announcements
  --quiet           print only the line \`ready URL\` and errors
  --help            show this help

The dashboard opens on a demo, and can send requests and inject faults. Its API does the same:
POST /api/send {"pop":"LHR","ip":"203.0.113.9","path":"/login","method":"POST","count":20,"perSecond":10}
GET /api/state shows every POP and owner. GET /api/traffic counts the calls to owners.
GET /api/collectors?rule=usage shows the usage that each collector has stored. POST /api/fault injects a fault:
  {"kill":"owner","rule":"…","key":"ip=203.0.113.9"}   drops an owner's memory
  {"cut":["LHR","owner"]}   {"cut":["LHR","hub"]}      cuts a POP off from the owners, or from its hub
  {"delayMs":800,"link":["TYO","owner"]}               adds 800 ms to each direction of a link
  {"stopCollector":"b","rule":"usage"}                 stops one of a rule's two collectors of usage records
  {"heal":true}                                        restores every link and collector, and removes all delays
The admin API is under /v1 on the same port. Its token is "local", unless the environment sets ADMIN_TOKEN:
  curl -H 'Authorization: Bearer local' http://127.0.0.1:8787/v1/rules
`;

void runCli(async () => {
  const { values } = parseOptions(
    {
      rules: { type: "string" },
      pops: { type: "string" },
      port: { type: "string" },
      distance: { type: "string" },
      idle: { type: "boolean" },
      quiet: { type: "boolean" },
    },
    HELP,
  );
  const quiet = values.quiet === true;
  const stopped = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    process.on(signal, () => stopped.abort());
  }
  const cluster = await start({
    ...(values.rules === undefined ? { demo: true } : { rules: values.rules }),
    pops: values.pops?.split(",") ?? DEFAULT_POPS,
    port: readNumber(
      "port",
      values.port,
      DEFAULT_PORT,
      (port) => Number.isInteger(port) && port >= 1 && port <= PORT_MAX,
      `a whole number from 1 to ${PORT_MAX}`,
    ),
    distance: readNumber("distance", values.distance, 1, (factor) => factor >= 0, "0 or a positive number"),
    idle: values.idle === true,
    signal: stopped.signal,
    ...(process.env.ADMIN_TOKEN ? { vars: { ADMIN_TOKEN: process.env.ADMIN_TOKEN } } : {}),
    ...(quiet ? {} : { onOutput: printLog }),
  });
  if (cluster === undefined) {
    return 0;
  }
  console.log(`ready ${cluster.url}`);
  if (!quiet) {
    console.log(formatWelcome(cluster));
  }
  await Promise.race([waitForAbort(stopped.signal), cluster.ended]);
  await cluster.stop();
  if (!stopped.signal.aborted) {
    fail(`workerd exited unexpectedly: ${await cluster.ended}`);
  }
  // Open connections to the stopped cluster must not keep the process alive.
  process.exit(0);
});

/** Returns the cluster, or `undefined` if the start was interrupted. */
async function start(options: ClusterOptions): Promise<Cluster | undefined> {
  try {
    return await startCluster(options);
  } catch (error) {
    if (options.signal?.aborted) {
      return undefined;
    }
    if (error instanceof ClusterError) {
      return fail(error.message);
    }
    throw error;
  }
}

function readNumber(
  option: string,
  text: string | undefined,
  fallback: number,
  isValid: (value: number) => boolean,
  expected: string,
): number {
  if (text === undefined) {
    return fallback;
  }
  const value = /^\d+(\.\d+)?$/.test(text) ? Number(text) : Number.NaN;
  if (!isValid(value)) {
    fail(`--${option}: expected ${expected}, got ${JSON.stringify(text)}`);
  }
  return value;
}

function formatWelcome({ url, pops }: Cluster): string {
  const width = Math.max(...pops.map((pop) => pop.name.length));
  const lines = pops.map((pop) => `  ${pop.name.padEnd(width)}  ${pop.url}  ${pop.city.name}`);
  const [first] = pops;
  return [
    "",
    ...lines,
    "",
    `  demo:   ${url}`,
    `  try:    curl -i -H 'CF-Connecting-IP: 203.0.113.9' ${first?.url ?? url}/`,
    "",
  ].join("\n");
}

const waitForAbort = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) {
      resolve();
    } else {
      signal.addEventListener("abort", () => resolve(), { once: true });
    }
  });

/** Prints a log line of the Workers. The warning about weak secrets is omitted, because the cluster is local. */
function printLog(line: string): void {
  if (!line.includes('"weak-secret"')) {
    console.error(line);
  }
}
