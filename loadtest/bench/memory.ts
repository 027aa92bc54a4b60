/** Measures the memory of one isolate's counters after millions of clients. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { formatNumber } from "../../cli/terminal/columns.ts";
import { ClientStore } from "../../shared/isolate/clients/clients.ts";
import { RequestDecider } from "../../shared/isolate/request-decider.ts";
import { KeyHasher } from "../../shared/keys/key.ts";
import type { RequestAttributes } from "../../shared/request/attributes.ts";
import { ParsedRequest } from "../../shared/rules/keys/parsed-request.ts";
import { KeyExtractor } from "../../shared/rules/keys/request-key.ts";
import { RuleSet } from "../../shared/rules/rule-set.ts";
import { epochMs } from "../../shared/time.ts";
import { readRules } from "../../simulation/tools/read-rules.ts";
import { getClientAddress, LIMIT, WINDOW_S } from "./addresses.ts";
import { atMost, createOutcome, fixed, type Outcome, tabulate } from "./benchmark.ts";

const CLIENT_COUNTS = [1_000_000, 10_000_000];
/** Another isolate handles this many clients first, so that compiled code is not counted. */
const WARM_UP_CLIENTS = 2_000;

interface Reading {
  readonly clients: number;
  readonly megabytes: number;
}

/** Runs this file in a child process, which can force garbage collection. */
export async function bench(): Promise<Outcome> {
  const { stdout } = await promisify(execFile)(process.execPath, ["--expose-gc", import.meta.filename]);
  const [few, many] = JSON.parse(stdout) as [Reading, Reading];
  // The client table alone is larger, so a smaller reading is wrong, and must not meet the goals.
  if (few.megabytes < 1) {
    throw new Error(`implausible reading: ${few.megabytes} MB`);
  }
  const table = tabulate([few, many], {
    clients: ({ clients }) => formatNumber(clients),
    MB: ({ megabytes }) => fixed(megabytes),
  });
  return createOutcome(["Memory of one isolate's counters", table], { readings: [few, many] }, [
    atMost("at most 16 MB after 10 million clients", many.megabytes, 16),
    atMost(
      "10 million clients take at most 1.05 times as much as 1 million",
      many.megabytes / few.megabytes,
      1.05,
    ),
  ]);
}

const REQUEST: Omit<RequestAttributes, "client"> = {
  method: "GET",
  hostname: "example.com",
  pathname: "/",
  country: undefined,
  asn: undefined,
  header: () => undefined,
  cookie: () => [],
  query: () => [],
};

/** Returns a function that decides one request of the client with the given index. */
function createIsolate(): (client: number) => void {
  const rules = readRules([
    { match: { path: "/**" }, limit: LIMIT, threshold: LIMIT, window: `${WINDOW_S}s` },
  ]);
  const secret = new Uint32Array([1, 2, 3, 4, 5, 6, 7, 8]);
  const hashers = rules.map(({ version }) => new KeyHasher(secret, version));
  const clients = new ClientStore({ isolate: "0123456789abcdef", seed: 1, pop: "LHR", rules, hashers });
  const decider = new RequestDecider(clients, { enforce: true });
  const extractors = rules.map((rule) => new KeyExtractor(rule));
  const matching = RuleSet.empty(rules).withRule(0);
  const now = epochMs(Date.now());
  return (client) =>
    decider.decide(
      matching,
      new ParsedRequest(extractors, { client: getClientAddress(client), ...REQUEST }),
      now,
    );
}

async function readMegabytes(): Promise<number> {
  // Buffers and weakly held objects are freed only by a later collection.
  for (let pass = 0; pass < 3; pass++) {
    globalThis.gc?.();
    await new Promise(setImmediate);
  }
  const { heapUsed, external } = process.memoryUsage();
  return (heapUsed + external) / 1e6;
}

/** Keeps the isolates reachable, so that none is collected between two readings. */
const isolates: ReturnType<typeof createIsolate>[] = [];

if (import.meta.main) {
  const warmUp = createIsolate();
  isolates.push(warmUp);
  for (let client = 0; client < WARM_UP_CLIENTS; client++) {
    warmUp(client);
  }
  const before = await readMegabytes();
  const decide = createIsolate();
  isolates.push(decide);
  const readings: Reading[] = [];
  for (const clients of CLIENT_COUNTS) {
    for (let client = readings.at(-1)?.clients ?? 0; client < clients; client++) {
      decide(client);
    }
    readings.push({ clients, megabytes: (await readMegabytes()) - before });
  }
  process.stdout.write(JSON.stringify(readings));
}
