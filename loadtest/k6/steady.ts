/** Normal traffic: many clients below the limit, each at one POP, under a rule with default settings. None may be rejected. */
import exec from "k6/execution";
import { Counter } from "k6/metrics";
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

const { limit, rate, seconds } = readPlan("steady");
/** With this many clients, each uses half of its limit during the run. */
const CLIENTS = Math.ceil((2 * rate * seconds) / limit);

/** The report needs their number to calculate the overshoot. */
const clients = new Counter("clients");

export const options: Options = {
  discardResponseBodies: true,
  scenarios: {
    steady: {
      executor: "constant-arrival-rate",
      rate,
      duration: formatSeconds(seconds),
      preAllocatedVUs: getVuCount(rate),
    },
  },
  thresholds: withCommonThresholds({ denied: ["count==0"], admitted: ["count>0"] }),
};

export default async function (run: Run): Promise<void> {
  const client = exec.scenario.iterationInTest % CLIENTS;
  clients.add(Number(client === exec.scenario.iterationInTest));
  await send("steady", getPop(client), getClientAddress(run, client));
}
