/**
 * Mixed traffic for minutes or hours. Each iteration sends requests of these clients:
 *
 *   heavy clients  ten clients that stay over their limit at all POPs
 *   visitors       new clients that stay below the threshold, and never return
 *   attackers      occasional new clients that guess passwords at two POPs, and share their owners
 *   busy visitors  occasional new clients that pass the threshold, and get their own owner
 */
import exec from "k6/execution";
import { Trend } from "k6/metrics";
import type { Options } from "k6/options";
import {
  formatSeconds,
  getClientAddress,
  getPop,
  getVuCount,
  POPS,
  type Run,
  readPlan,
  send,
  setup,
  withCommonThresholds,
} from "./lib.ts";
import { SOAK_LOGIN } from "./plans.ts";

export { setup };

const { limit, threshold, bound, windows, rate, seconds } = readPlan("soak");
const HEAVY_CLIENTS = 10;
/** The sequential requests of a heavy client at each POP. */
const HEAVY_REQUESTS = 3;
/** The requests of each heavy client during the run, at the least. */
const HEAVY_TOTAL = Math.floor((rate * seconds) / HEAVY_CLIENTS) * HEAVY_REQUESTS * POPS.length;
/** The new clients in each iteration. */
const NEW_CLIENTS = 6;
/** One in this many new clients is an attacker, and one in `BUSY_VISITOR_EVERY` is a busy visitor. */
const ATTACKER_EVERY = 200;
const BUSY_VISITOR_EVERY = 1_000;
/** The guaranteed maximum for an attacker at two POPs in one window. */
const ATTACKER_BOUND = SOAK_LOGIN.limit + SOAK_LOGIN.threshold - 1;
/** More than two windows allow, because an attack can span a window boundary. */
const GUESSES = 2 * ATTACKER_BOUND + 2;
/**
 * Most responses are immediate. But an attacker waits repeatedly for a distant owner, and all requests wait while
 * memory is measured.
 */
const SECONDS_EACH = 5;

/** Tags the requests of the clients that stay below their limit. */
const VISITOR = { visitor: "yes" };

const admittedPerAttacker = new Trend("admitted_per_attacker");

export const options: Options = {
  discardResponseBodies: true,
  scenarios: {
    soak: {
      executor: "constant-arrival-rate",
      rate,
      duration: formatSeconds(seconds),
      preAllocatedVUs: getVuCount(rate, SECONDS_EACH),
    },
  },
  thresholds: withCommonThresholds({
    ...Object.fromEntries(
      Array.from({ length: HEAVY_CLIENTS }, (_, client) => [
        `admitted{client:${client}}`,
        [`count<=${bound * windows}`, `count>=${Math.min(limit, HEAVY_TOTAL)}`],
      ]),
    ),
    "denied{visitor:yes}": ["count==0"],
    admitted_per_attacker: [`max<=${2 * ATTACKER_BOUND}`, "min>=1"],
  }),
};

export default async function (run: Run): Promise<void> {
  const number = exec.scenario.iterationInTest;
  const newClients = Array.from({ length: NEW_CLIENTS }, (_, index) => NEW_CLIENTS * number + index);
  await Promise.all([
    runHeavyClient(run, number % HEAVY_CLIENTS),
    ...newClients.map((newClient) =>
      runNewClient(getClientAddress(run, HEAVY_CLIENTS + newClient), newClient),
    ),
  ]);
}

/** A heavy client sends to all POPs at once. */
async function runHeavyClient(run: Run, client: number): Promise<void> {
  const address = getClientAddress(run, client);
  for (let request = 1; request <= HEAVY_REQUESTS; request += 1) {
    await Promise.all(POPS.map((pop) => send("soak", pop, address, { client: String(client) })));
  }
}

function runNewClient(address: string, number: number): Promise<void> {
  if (number % ATTACKER_EVERY === 0) {
    return runAttacker(address, number);
  }
  return number % BUSY_VISITOR_EVERY === 1 ? runBusyVisitor(address, number) : runVisitor(address, number);
}

async function runVisitor(address: string, number: number): Promise<void> {
  const pop = getPop(number);
  for (let page = 1; page < threshold; page += 1) {
    await send("soak", pop, address, VISITOR);
  }
}

async function runBusyVisitor(address: string, number: number): Promise<void> {
  const pop = getPop(number);
  for (let page = 1; page <= threshold + 1; page += 1) {
    await send("soak", pop, address, VISITOR);
  }
}

async function runAttacker(address: string, number: number): Promise<void> {
  let admitted = 0;
  for (let attempt = 0; attempt < GUESSES; attempt += 1) {
    const { status } = await send("soak", getPop(number + (attempt % 2)), address, {}, SOAK_LOGIN);
    if (status === 200) {
      admitted += 1;
    }
  }
  admittedPerAttacker.add(admitted);
}
