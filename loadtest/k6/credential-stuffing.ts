/** A botnet attacks the login. Each of its many clients tries a few passwords, and alternates between two POPs. */
import exec from "k6/execution";
import { Counter, Trend } from "k6/metrics";
import type { Options } from "k6/options";
import {
  formatSeconds,
  getClientAddress,
  getPop,
  getVuCount,
  type Run,
  readPlan,
  send,
  setup,
  withCommonThresholds,
} from "./lib.ts";

export { setup };

const { limit, bound, windows, rate, seconds } = readPlan("credential-stuffing");
/** Each client tries more often than the guaranteed maximum allows. */
const ATTEMPTS = bound + 2;
/** An attempt that waits for an owner on another continent takes about a third of a second. */
const SECONDS_EACH = ATTEMPTS / 2;

const admittedPerClient = new Trend("admitted_per_client");
/** The requests that were allowed beyond the limit, summed over all clients. */
const excess = new Counter("excess");

export const options: Options = {
  discardResponseBodies: true,
  scenarios: {
    botnet: {
      executor: "constant-arrival-rate",
      rate,
      duration: formatSeconds(seconds),
      preAllocatedVUs: getVuCount(rate, SECONDS_EACH),
    },
  },
  thresholds: withCommonThresholds({
    admitted_per_client: [`max<=${bound * windows}`, `min>=${limit}`],
    // k6 may start one extra iteration at the end.
    admitted: [`count<=${bound * windows * Math.ceil(rate * seconds + 1)}`],
  }),
};

export default async function (run: Run): Promise<void> {
  const client = exec.scenario.iterationInTest;
  let admitted = 0;
  for (let attempt = 0; attempt < ATTEMPTS; attempt += 1) {
    const pop = getPop(client + (attempt % 2));
    const { status } = await send("credential-stuffing", pop, getClientAddress(run, client));
    if (status === 200) {
      admitted += 1;
    }
  }
  admittedPerClient.add(admitted);
  excess.add(Math.max(0, admitted - limit * windows));
}
